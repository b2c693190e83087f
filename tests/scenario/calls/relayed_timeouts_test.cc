// A call that times out behind relays has an unknown outcome, whatever the relays make of that.
#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "grid/testing/cluster.h"
#include "handlers/delivery.h"
#include "handlers/single_handler.h"

namespace grid::relayed_timeouts {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

// The request is the number of further relays. The last node never responds, or fails if it is negative.
constexpr SingleHandler<int, NoPayload> kWrite{HandlerId{120}};
constexpr HandlerId kUpload{121};
using WriteReply = decltype(kWrite)::Reply;

class RelayedTimeouts : public ::testing::TestWithParam<int> {
 protected:
  void SetUp() override { ASSERT_TRUE(cluster_.StartAll()); }
  void TearDown() override { hung_.clear(); }

  void Register(int node, Manager& manager) {
    const auto write = [this, node](int relays, RequestContext& context, WriteReply reply) {
      if (relays < 0) return reply(absl::DeadlineExceededError("the disk is slow"));
      if (relays == 0) return hung_.push_back(std::move(reply));
      kWrite.Call(cluster_.Peer(node, 1 - node), relays - 1, {.parent = context}, std::move(reply));
    };
    const auto upload = [this, node](Stream stream, RequestContext& context) {
      kWrite.Call(cluster_.Peer(node, 1 - node), 0, {.parent = context},
                  [stream = std::move(stream)](const auto& result) mutable {
                    stream.Finish(result.status());
                  });
    };
    ASSERT_TRUE(kWrite.RegisterStarter(manager, write).ok());
    ASSERT_TRUE(manager.RegisterStream({.id = kUpload}, StreamStarter(upload)).ok());
  }
  absl::Status Await(const auto& start) {
    std::optional<absl::Status> outcome;
    start([&](const auto& result) { outcome = result.status(); });
    cluster_.RunFor(
        microseconds(500'137));  // the next call begins at another part of a millisecond
    return outcome.value();
  }
  absl::Status Write(int relays, milliseconds timeout) {
    return Await(
        [&](auto done) { kWrite.Call(cluster_.Peer(0, 1), relays, {.timeout = timeout}, done); });
  }

  std::vector<WriteReply> hung_;
  testing::Cluster cluster_{
      {.nodes = 2,
       .network = {.min_latency = microseconds(GetParam() / 2),
                   .max_latency = microseconds(GetParam())},
       .setup = [this](int node, Manager& manager) { Register(node, manager); }}};
};

TEST_P(RelayedTimeouts, CallMayHaveBeenExecuted) {
  for (int i = 0; i < 30; ++i) {
    const absl::Status status = Write(1 + i % 3, milliseconds(i % 2 == 0 ? 5 : 200));
    EXPECT_TRUE(absl::IsDeadlineExceeded(status)) << status;
    EXPECT_EQ(DeliveryOf(status), Delivery::kMaybeExecuted) << i;
  }
}

TEST_P(RelayedTimeouts, StreamMayHaveBeenExecuted) {
  for (int i = 0; i < 10; ++i) {
    Stream stream =
        cluster_.Peer(0, 1).OpenStream(kUpload, {}, {.timeout = milliseconds(200)}).value();
    const absl::Status status = Await([&](auto done) { stream.Read(done); });
    EXPECT_TRUE(absl::IsDeadlineExceeded(status)) << status;
    EXPECT_EQ(DeliveryOf(status), Delivery::kMaybeExecuted) << i;
  }
}

TEST_P(RelayedTimeouts, EarlierErrorKeepsItsClassAndText) {
  const absl::Status status = Write(-1, milliseconds(200));
  EXPECT_EQ(status.message(), "the disk is slow");
  EXPECT_EQ(DeliveryOf(status), Delivery::kExecuted);
}

INSTANTIATE_TEST_SUITE_P(LatencyInMicroseconds, RelayedTimeouts,
                         ::testing::Values(20, 300, 50'000));

}  // namespace
}  // namespace grid::relayed_timeouts
