// RunTimed: awaits one operation with WithTimeout, on the virtual clock.
#ifndef GRID_TESTS_SCENARIO_RUN_TIMED_H_
#define GRID_TESTS_SCENARIO_RUN_TIMED_H_

#include <gtest/gtest.h>

#include <boost/asio/co_spawn.hpp>
#include <chrono>
#include <exception>
#include <optional>
#include <utility>

#include "grid/testing/cluster.h"
#include "grid/with_timeout.h"

namespace grid {

// Runs the cluster until WithTimeout has returned.
template <typename Result>
Result RunTimed(testing::Cluster& cluster, Duration timeout, asio::awaitable<Result> operation) {
  std::optional<Result> result;
  std::exception_ptr thrown;
  asio::co_spawn(cluster.io(), grid::WithTimeout(timeout, std::move(operation)),
                 [&](std::exception_ptr error, Result value) {
                   thrown = std::move(error);
                   result.emplace(std::move(value));
                 });
  EXPECT_TRUE(cluster.RunUntil([&] { return result.has_value(); }, std::chrono::minutes(1)));
  if (thrown) std::rethrow_exception(thrown);
  return std::move(result).value();
}

}  // namespace grid

#endif  // GRID_TESTS_SCENARIO_RUN_TIMED_H_
