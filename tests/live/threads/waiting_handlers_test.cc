// Coroutine handlers that wait for a time or for a worker, in the test kit. It is a live test because
// real time passes for an Asio timer too.
#include <gtest/gtest.h>

#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <optional>
#include <stdexcept>

#include "grid/run_on_worker.h"
#include "grid/sleep.h"
#include "grid/testing/cluster.h"
#include "handlers/single_handler.h"

namespace grid {
namespace {

using namespace std::chrono_literals;

class WaitingHandlersTest : public ::testing::Test {
 protected:
  using Result = asio::awaitable<absl::StatusOr<int>>;
  static constexpr SingleHandler<int, int> kSleeps{HandlerId{1}}, kUsesTimer{HandlerId{2}},
      kUsesWorker{HandlerId{3}};

  static void Register(int /*node*/, Manager& manager) {
    absl::Status status = kSleeps.Register(manager, [](const int& seconds) -> Result {
      const absl::Status slept = co_await Sleep(std::chrono::seconds(seconds));
      co_return slept.ok() ? absl::StatusOr<int>(seconds) : slept;
    });
    status.Update(kUsesTimer.Register(manager, [](const int& seconds) -> Result {
      asio::steady_timer timer(co_await asio::this_coro::executor, std::chrono::seconds(seconds));
      co_await timer.async_wait(asio::use_awaitable);
      co_return seconds;
    }));
    status.Update(kUsesWorker.Register(manager, [&manager](const int& number) -> Result {
      co_return co_await RunOnWorker(manager, [&] {
        if (number < 0) throw std::runtime_error("negative");
        return 2 * number;
      });
    }));
    EXPECT_TRUE(status.ok()) << status;
  }
  void SetUp() override { ASSERT_TRUE(cluster_.StartAll()); }
  // Sets `took_`.
  absl::StatusOr<int> Call(const SingleHandler<int, int>& handler, int argument) {
    std::optional<absl::StatusOr<int>> result;
    const TimePoint begun = cluster_.Now();
    handler.Call(cluster_.Peer(0, 1), argument, {.timeout = 1h},
                 [&](absl::StatusOr<int> reply) { result = std::move(reply); });
    EXPECT_TRUE(cluster_.RunUntil([&] { return result.has_value(); }, 2h));
    took_ = cluster_.Now() - begun;
    return result.value_or(absl::UnknownError("no result"));
  }

  testing::Cluster cluster_{{.setup = Register}};
  Duration took_{};
};

TEST_F(WaitingHandlersTest, SleepTakesVirtualTime) {
  EXPECT_EQ(Call(kSleeps, 3'000).value(), 3'000);
  EXPECT_GE(took_, 3'000s);
  EXPECT_LT(took_, 3'000s + 10ms);
  EXPECT_TRUE(absl::IsDeadlineExceeded(Call(kSleeps, 4'000).status()));
}

TEST_F(WaitingHandlersTest, AnAsioTimerFollowsTheVirtualClock) {
  EXPECT_EQ(Call(kUsesTimer, 3'000).value(), 3'000);
  // The real time of the test counts as well.
  EXPECT_GE(took_, 2'900s);
  EXPECT_LT(took_, 3'001s);
  EXPECT_TRUE(absl::IsDeadlineExceeded(Call(kUsesTimer, 4'000).status()));
}

TEST_F(WaitingHandlersTest, AWorkerReturnsTheValueOrTheException) {
  EXPECT_EQ(Call(kUsesWorker, 21).value(), 42);
  const absl::Status thrown = Call(kUsesWorker, -1).status();
  EXPECT_TRUE(absl::IsInternal(thrown)) << thrown;
  EXPECT_NE(thrown.message().find("negative"), absl::string_view::npos) << thrown;
}

}  // namespace
}  // namespace grid
