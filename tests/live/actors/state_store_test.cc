#include "grid/directory/state_store.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <sstream>
#include <thread>
#include <vector>

#include "grid/directory/etcd_state_store.h"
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

TEST(StateStoreTest, Etcd) {
  live::EtcdProcess etcd;
  internal::IoThread thread;
  const auto store = MakeEtcdStateStore({.endpoints = {etcd.url()}}, thread.io());
  ASSERT_TRUE(store.ok()) << store.status();
  const auto ready = [&] { return (*store)->Load(N("r/k/z"), 1, asio::use_future).get(); };
  for (int i = 0; i < 300 && !ready().ok(); ++i) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));  // etcd is starting
  }
  TestStateStore(**store);
}

}  // namespace
}  // namespace grid
