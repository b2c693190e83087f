// The contract of a StateStore, as a function that tests of each store call.
#ifndef GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_
#define GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_

#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "grid/directory/state_store.h"
#include "tests/directory/parsed_name.h"

namespace grid {

// Starts three saves of each of `names` names at once, calls `meanwhile`, and expects that the next
// holder loads the last. It uses the epochs `epoch` and `epoch + 1`.
template <typename Function>
void TestBurstOfSaves(StateStore& store, int names, uint64_t epoch, Function meanwhile) {
  const auto name = [](int i) { return *Name::Parse("r/burst/" + std::to_string(i)); };
  const std::string last = std::to_string(epoch);
  std::vector<std::future<absl::Status>> saves;
  std::vector<std::future<StateStore::Loaded>> loads;
  for (int i = 0; i < names; ++i) {
    for (const char* state : {"first", "second", last.c_str()}) {
      saves.push_back(store.Save(name(i), epoch, state, asio::use_future));
    }
    loads.push_back(store.Load(name(i), epoch + 1, asio::use_future));
  }
  meanwhile();
  for (auto& saved : saves) EXPECT_EQ(saved.get(), absl::OkStatus());
  for (auto& loaded : loads) EXPECT_EQ(loaded.get().value_or("an error"), last);
}

// `store` has no states yet, and runs on threads of its own.
inline void TestStateStore(StateStore& store) {
  const auto load = [&](const char* name, uint64_t epoch) {
    return store.Load(N(name), epoch, asio::use_future).get();
  };
  const auto save = [&](const char* name, uint64_t epoch, std::string state) {
    return store.Save(N(name), epoch, std::move(state), asio::use_future).get();
  };
  const std::string binary("a\0\xff\n grid-state 1 7 -\n", 22);

  EXPECT_EQ(*load("r/k/a", 5), std::nullopt);
  EXPECT_TRUE(save("r/k/a", 5, "one").ok());
  EXPECT_TRUE(save("r/k/a", 5, binary).ok());
  EXPECT_EQ(*load("r/k/a", 5), binary);
  EXPECT_EQ(*load("r/k/a/below", 1), std::nullopt);
  EXPECT_TRUE(save("r/k/a/below", 1, "").ok());
  EXPECT_EQ(*load("r/k/a/below", 1), "");
  // The next holder.
  EXPECT_EQ(*load("r/k/a", 9), binary);
  const absl::Status refused = save("r/k/a", 5, "late");
  EXPECT_EQ(refused.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(refused.message(),
            "r/k/a: the holder with epoch 5 has lost the name; a later one has epoch 9");
  EXPECT_EQ(FenceOf(refused), std::nullopt);
  EXPECT_EQ(load("r/k/a", 8).status().code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(FenceOf(load("r/k/a", 8).status()), 9u);
  EXPECT_EQ(*load("r/k/a", 9), binary);
  // One epoch begins with the digits of the other.
  EXPECT_TRUE(save("r/k/digits", 50, "new").ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(save("r/k/digits", 5, "late")));
  EXPECT_TRUE(absl::IsFailedPrecondition(save("r/k/digits", 6, "late")));

  // An Erase is fenced, keeps its place among the saves, and leaves the fence and longer names.
  EXPECT_TRUE(absl::IsFailedPrecondition(store.Erase(N("r/k/a"), 8, asio::use_future).get()));
  EXPECT_EQ(*load("r/k/a", 9), binary);
  auto saved = store.Save(N("r/k/a"), 9, std::string(100'000, 'x'), asio::use_future);
  EXPECT_TRUE(store.Erase(N("r/k/a"), 9, asio::use_future).get().ok());
  EXPECT_TRUE(saved.get().ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(save("r/k/a", 8, "late")));
  EXPECT_EQ(*load("r/k/a", 10), std::nullopt);
  EXPECT_EQ(*load("r/k/a/below", 1), "");
  auto erased = store.Erase(N("r/k/new"), 1, asio::use_future);
  EXPECT_TRUE(save("r/k/new", 1, "again").ok());
  EXPECT_TRUE(erased.get().ok());
  EXPECT_EQ(*load("r/k/new", 1), "again");

  TestBurstOfSaves(store, 40, 1, [] {});
}

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_
