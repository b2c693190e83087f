#include "grid/directory/state_store.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <sstream>
#include <thread>
#include <vector>

#include "grid/directory/etcd_state_store.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/loop/io_strand.h"
#include "grid/node/io_thread.h"
#include "tests/directory/state_contract.h"
#include "tests/live/etcd_process.h"
#include "tests/temp_dir.h"

namespace grid {
namespace {

TEST(StateStoreTest, Memory) { TestStateStore(*MakeMemoryStateStore()); }

TEST(StateStoreTest, Folder_OutlivesTheProcess) {
  const test::TempDir folder;
  const auto store = MakeFolderStateStore(folder.File("states"));
  ASSERT_TRUE(store.ok()) << store.status();
  TestStateStore(**store);
  const auto again = MakeFolderStateStore(folder.File("states"));
  EXPECT_EQ((*again)->Load(N("r/k/a/below"), 1, asio::use_future).get().value(), "");
  EXPECT_EQ((*again)->Load(N("r/k/a"), 5, asio::use_future).get().status().code(),
            absl::StatusCode::kFailedPrecondition);
}

TEST(StateStoreTest, Folder_StoresThatOpenAtOnceMakeOneId) {
  const test::TempDir folder;
  std::filesystem::create_directory(folder.File("states"));
  std::vector<std::future<std::string>> ids;
  for (int i = 0; i < 8; ++i) {
    // Under another path, a store opens the folder as another process would.
    const std::string path = folder.File(std::to_string(i));
    std::filesystem::create_directory_symlink(folder.File("states"), path);
    ids.push_back(std::async(std::launch::async, [path] {
      EXPECT_TRUE(MakeFolderStateStore(path).ok());
      std::string id;
      std::ifstream(path + "/!id") >> id;
      return id;
    }));
  }
  std::set<std::string> distinct;
  for (auto& id : ids) distinct.insert(id.get());
  ASSERT_EQ(distinct.size(), 1u);
  EXPECT_EQ(distinct.begin()->size(), 16u);
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(folder.File("states")), {}), 1);
}

TEST(StateStoreTest, Folder_OpensWhereNoIdCanBeMade) {
  EXPECT_TRUE(MakeFolderStateStore("/proc/self/task").ok());
}

TEST(StateStoreTest, Folder_StoresShareTheirThreads_AndEachAwaitsItsOwnSaves) {
  const test::TempDir folder;
  const auto threads = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {});
  };
  std::vector<std::shared_ptr<StateStore>> stores = {*MakeFolderStateStore(folder.File("states"))};
  const auto before = threads();
  for (int i = 0; i < 20; ++i) stores.push_back(*MakeFolderStateStore(folder.File("./states/")));
  EXPECT_LE(threads(), before);
  for (int i = 1; i <= 20; ++i)
    stores.back()->Save(N("r/k/a"), 1, std::to_string(i), [](const absl::Status&) {});
  stores.pop_back();
  EXPECT_EQ(stores[0]->Load(N("r/k/a"), 1, asio::use_future).get().value(), "20");
}

// As two processes would: each has its own lock files open.
TEST(StateStoreTest, Folder_HoldersOfOneNameAtOnce_OnlyTheLastOneSaves) {
  const test::TempDir folder;
  std::vector<std::thread> holders;
  bool last_has_saved = false;
  for (uint64_t epoch = 1; epoch <= 8; ++epoch) {
    holders.emplace_back([&, epoch] {
      const auto store = *MakeFolderStateStore(folder.File("states"));
      if (!store->Load(N("r/k/a"), epoch, asio::use_future).get().ok()) return;
      for (int i = 0; i < 20; ++i) {
        if (!store->Save(N("r/k/a"), epoch, std::to_string(epoch), asio::use_future).get().ok()) {
          return;
        }
      }
      if (epoch == 8) last_has_saved = true;
    });
  }
  for (std::thread& holder : holders) holder.join();
  EXPECT_EQ((*MakeFolderStateStore(folder.File("states")))
                ->Load(N("r/k/a"), 9, asio::use_future)
                .get()
                .value(),
            "8");
  EXPECT_TRUE(last_has_saved);
}

// A draft is all that a holder leaves behind when it hangs in the middle of a Save.
TEST(StateStoreTest, Folder_AHolderThatHangs_BlocksNoLaterOne_AndCannotCommit) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  ASSERT_TRUE(store->Save(N("r/k/a"), 5, "saved", asio::use_future).get().ok());
  const std::string draft = folder.File("states/r/k/a/!drafts/7.1");
  std::ofstream(draft) << "grid-state 1 7 4\nlate";
  EXPECT_TRUE(absl::IsFailedPrecondition(store->Save(N("r/k/a"), 5, "x", asio::use_future).get()));
  EXPECT_EQ(store->Load(N("r/k/a"), 9, asio::use_future).get().value(), "saved");
  EXPECT_TRUE(std::filesystem::is_empty(folder.File("states/r/k/a/!drafts")));
}

TEST(StateStoreTest, Folder_ReadsTheFilesOfTheLastRelease_WhoeverHoldsTheirLock) {
  const test::TempDir folder;
  std::filesystem::create_directories(folder.File("states/r/k/a"));
  std::ofstream(folder.File("states/r/k/a/!state")) << "grid-state 1 5 3\nold";
  const int lock = open(folder.File("states/r/k/a/!lock").c_str(), O_RDWR | O_CREAT, 0600);
  ASSERT_EQ(flock(lock, LOCK_EX), 0);
  const auto store = *MakeFolderStateStore(folder.File("states"));
  EXPECT_EQ(store->Load(N("r/k/a"), 6, asio::use_future).get().value(), "old");
  close(lock);
  std::stringstream written;
  written << std::ifstream(folder.File("states/r/k/a/!state")).rdbuf();
  EXPECT_EQ(written.str(), "grid-state 1 6 3\nold");
}

// Each holder saves a counter until it is fenced off. Its successor must see every acknowledged save.
TEST(StateStoreTest, Folder_NoSaveSucceedsAfterALaterLoad) {
  const test::TempDir folder;
  const auto first = *MakeFolderStateStore(folder.File("states"));
  const auto second = *MakeFolderStateStore(folder.File("states"));
  for (uint64_t epoch = 2; epoch < 100; epoch += 2) {
    std::promise<void> saved;
    auto acknowledged = std::async(std::launch::async, [&] {
      int count = 0;
      while (
          first->Save(N("r/k/a"), epoch, std::to_string(count + 1), asio::use_future).get().ok()) {
        if (++count == 1) saved.set_value();
      }
      return count;
    });
    saved.get_future().wait();
    const StateStore::Loaded loaded = second->Load(N("r/k/a"), epoch + 1, asio::use_future).get();
    ASSERT_EQ(loaded.value(), std::to_string(acknowledged.get()));
  }
}

TEST(StateStoreTest, Etcd_ThatIsFull_SaysWhatToDo) {
  live::EtcdProcess etcd({"--quota-backend-bytes", "1000000"});
  internal::IoThread thread;
  const auto store = *MakeEtcdStateStore({.endpoints = {etcd.url()}}, thread.io());
  absl::Status saved;
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(60);
  while (!absl::IsResourceExhausted(saved) && std::chrono::steady_clock::now() < end) {
    saved = store->Save(N("r/k/a"), 1, std::string(100'000, 'x'), asio::use_future).get();
  }
  EXPECT_TRUE(saved.message().find("etcd is full") == 0) << saved;
  EXPECT_NE(saved.message().find("--quota-backend-bytes"), std::string::npos);
}

TEST(StateStoreTest, Folder_ErrorsNameTheFile) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  ASSERT_TRUE(store->Save(N("r/k/a"), 1, "x", asio::use_future).get().ok());
  std::ofstream(folder.File("states/r/k/a/!state")) << "something else";
  const absl::Status damaged = store->Load(N("r/k/a"), 1, asio::use_future).get().status();
  EXPECT_EQ(damaged.code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(damaged.message(), folder.File("states/r/k/a/!state") + " is not a state, or damaged");
  std::ofstream(folder.File("file")) << "";
  EXPECT_NE(std::string(MakeFolderStateStore(folder.File("file/below")).status().message())
                .find(folder.File("file/below")),
            std::string::npos);
}

TEST(StateStoreTest, Folder_AFailedReadIsNotAnEmptyState) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  const std::string path = folder.File("states/r/k/a/!state");
  std::filesystem::create_directories(path);
  const absl::Status loaded = store->Load(N("r/k/a"), 1, asio::use_future).get().status();
  EXPECT_NE(loaded.message().find("read " + path + ": Is a directory"), std::string::npos)
      << loaded;
}

TEST(StateStoreTest, Etcd_InvalidOptionsAreAnError) {
  asio::io_context io;
  const absl::Status made = MakeEtcdStateStore({.endpoints = {}}, io).status();
  EXPECT_TRUE(absl::IsInvalidArgument(made)) << made;
  EXPECT_NE(made.message().find("endpoint"), std::string::npos) << made;
}

TEST(StateStoreTest, Folder_AFileThatCannotBeOpenedIsNotReplaced) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  const std::string file = folder.File("states/r/k/a/!state");
  std::filesystem::create_directories(folder.File("states/r/k/a"));
  std::filesystem::create_symlink("!state", file);  // a loop, which root can't open either
  const absl::Status loaded = store->Load(N("r/k/a"), 1, asio::use_future).get().status();
  EXPECT_TRUE(absl::IsUnavailable(loaded)) << loaded;
  EXPECT_TRUE(std::filesystem::is_symlink(file));
  EXPECT_TRUE(std::filesystem::is_empty(folder.File("states/r/k/a/!drafts")));
}

// The earlier holder could still commit that draft.
TEST(StateStoreTest, Folder_ALoadFailsWhileAnEarlierDraftCannotBeDeleted) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  ASSERT_TRUE(store->Save(N("r/k/a"), 5, "saved", asio::use_future).get().ok());
  const std::string draft = folder.File("states/r/k/a/!drafts/5.1");
  std::filesystem::create_directory(draft);  // which root can't unlink either
  const absl::Status loaded = store->Load(N("r/k/a"), 6, asio::use_future).get().status();
  EXPECT_TRUE(absl::IsUnavailable(loaded)) << loaded;
  std::filesystem::remove(draft);
  EXPECT_EQ(store->Load(N("r/k/a"), 6, asio::use_future).get().value(), "saved");
}

TEST(StateStoreTest, Folder_AnOversizedStateIsNeitherSavedNorLoaded) {
  const test::TempDir folder;
  const auto store = *MakeFolderStateStore(folder.File("states"));
  ASSERT_TRUE(store->Save(N("r/k/a"), 1, "saved", asio::use_future).get().ok());
  const absl::Status saved =
      store->Save(N("r/k/a"), 1, std::string(StateStore::kMaxBytes + 1, 'x'), asio::use_future)
          .get();
  ASSERT_TRUE(absl::IsResourceExhausted(saved)) << saved;
  EXPECT_EQ(store->Load(N("r/k/a"), 1, asio::use_future).get().value(), "saved");

  std::filesystem::resize_file(folder.File("states/r/k/a/!state"), 2 * StateStore::kMaxBytes);
  const absl::Status loaded = store->Load(N("r/k/a"), 1, asio::use_future).get().status();
  EXPECT_TRUE(absl::IsDataLoss(loaded)) << loaded;
  EXPECT_NE(loaded.message().find("it has more than"), std::string::npos) << loaded;
}

TEST(StateStoreTest, Etcd) {
  live::EtcdProcess etcd;
  internal::IoThread thread;
  const auto store = MakeEtcdStateStore({.endpoints = {etcd.url()}}, thread.io());
  ASSERT_TRUE(store.ok()) << store.status();
  TestStateStore(**store);  // its first Load waits until etcd has started
}

// One request, which must succeed.
boost::json::object AskEtcdServer(const live::EtcdProcess& etcd, const char* target,
                                  const boost::json::object& body, bool as_root = false) {
  asio::io_context io;
  const auto gateway = *internal::EtcdGateway::Make(
      {.endpoints = {etcd.url()}, .user = as_root ? "root" : "", .password = as_root ? "p" : ""},
      io, RealClock(), NullLog());
  absl::StatusOr<boost::json::object> result;
  PostTo(io, [&] {
    gateway->Run(gateway->Ask(target, body, gateway->Now() + std::chrono::seconds(30)),
                 [&](auto answer) { result = std::move(answer); });
  });
  io.run();
  EXPECT_TRUE(result.ok()) << target << ": " << result.status();
  return result.value_or(boost::json::object());
}

TEST(StateStoreTest, Etcd_ARestartAndAnInvalidToken_LoseNothing) {
  live::EtcdProcess etcd({"--bcrypt-cost", "4"});
  internal::IoThread thread;
  const auto store = *MakeEtcdStateStore(
      {.endpoints = {etcd.url()}, .user = "root", .password = "p"}, thread.io());
  TestBurstOfSaves(*store, 1, 1, [] {});
  etcd.Kill();
  TestBurstOfSaves(*store, 256, 3, [&] { etcd.Start(); });

  const boost::json::object root{{"name", "root"}, {"password", "p"}};
  AskEtcdServer(etcd, "/v3/auth/user/add", root);
  AskEtcdServer(etcd, "/v3/auth/role/add", {{"name", "root"}});
  AskEtcdServer(etcd, "/v3/auth/user/grant", {{"user", "root"}, {"role", "root"}});
  AskEtcdServer(etcd, "/v3/auth/enable", {});
  TestBurstOfSaves(*store, 40, 5, [] {});
  AskEtcdServer(etcd, "/v3/auth/user/changepw", root, /*as_root=*/true);  // ends the user's tokens
  TestBurstOfSaves(*store, 40, 7, [] {});
}

TEST(StateStoreTest, Etcd_ALeaderThatFallsSilent_LosesNothing) {
  const std::vector<uint16_t> ports = {live::FreePort(), live::FreePort(), live::FreePort()};
  live::EtcdProcess servers[] = {{0, ports}, {1, ports}, {2, ports}};
  internal::IoThread thread;
  size_t leader = 0;
  for (size_t i = 0; i < 3; ++i) {
    const auto probe = *MakeEtcdStateStore({.endpoints = {servers[i].url()}}, thread.io());
    ASSERT_TRUE(probe->Load(N("r/k/a"), 1, asio::use_future).get().ok());
    const boost::json::object status = AskEtcdServer(servers[i], "/v3/maintenance/status", {});
    const uint64_t id = internal::JsonNumber(internal::JsonObject(status, "header"), "member_id");
    if (internal::JsonNumber(status, "leader") == id) leader = i;
  }
  EtcdOptions options;
  for (size_t i = 0; i < 3; ++i) options.endpoints.push_back(servers[(leader + i) % 3].url());
  const auto store = *MakeEtcdStateStore(options, thread.io());
  TestBurstOfSaves(*store, 40, 1, [&] { ASSERT_TRUE(servers[leader].Pause()); });
  // The server now finds the requests that have timed out.
  TestBurstOfSaves(*store, 40, 3, [&] { servers[leader].Resume(); });
}

}  // namespace
}  // namespace grid
