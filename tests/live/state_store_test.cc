#include "grid/directory/state_store.h"

#include <gtest/gtest.h>

#include <chrono>
#include <fstream>
#include <thread>
#include <vector>

#include "grid/directory/etcd_state_store.h"
#include "grid/internal/node/io_thread.h"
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
