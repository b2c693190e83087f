// The contract of a StateStore, as a function that tests of each store call.
#ifndef GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_
#define GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_

#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>
#include <optional>
#include <string>

#include "grid/directory/state_store.h"
#include "tests/directory/parsed_name.h"

namespace grid {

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
}

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_STATE_CONTRACT_H_
