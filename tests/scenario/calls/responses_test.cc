// What responses and errors carry besides their payload: details, metadata and the handler's name.
#include <gmock/gmock.h>

#include <set>

#include "absl/strings/cord.h"
#include "grid/metrics.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using ::testing::EndsWith;

// Returns the metadata of the request, and that many bytes; or, for a negative number, an error
// with a payload of so many bytes.
constexpr SingleHandler<int, std::string> kReflect{HandlerId{120}, "test.reflect"};
constexpr StreamHandler<int, NoPayload, int> kFailStream{HandlerId{121}, "test.fail"};
constexpr SingleHandler<int, int> kAbsent{HandlerId{122}, "test.absent"};

absl::Status Detailed(int bytes) {
  absl::Status error = absl::FailedPreconditionError("wrong shard");
  error.SetPayload("t/owner", absl::Cord("second"));
  error.SetPayload("t/more", absl::Cord(std::string(bytes, 'd')));
  return error;
}

class ResponsesTest : public ScenarioTest {
 protected:
  void Start(const std::function<void(int, ManagerOptions&)>& adjust = {},
             RunOn run_on = RunOn::kWorkerPool) {
    MakeAndStart(
        {.adjust = adjust, .setup = [run_on](int, Manager& manager) {
           const auto reflect = [](int bytes,
                                   RequestContext& context) -> absl::StatusOr<std::string> {
             context.response_metadata() = Metadata(context.metadata());
             if (bytes < 0) return Detailed(-bytes);
             return std::string(bytes, 'x');
           };
           ASSERT_TRUE(kReflect.Register(manager, reflect, {.run_on = run_on}).ok());
           ASSERT_TRUE(kFailStream
                           .Register(manager, [](int bytes, auto&,
                                                 RequestContext&) { return Detailed(bytes); })
                           .ok());
         }});
  }
  template <typename Resp>
  absl::Status Call(const SingleHandler<int, Resp>& handler, int request,
                    const RequestOptions& options = {}) {
    testing::Probe<absl::StatusOr<Resp>> probe;
    handler.Call(cluster().Peer(0, 1), request, options, probe.Handler());
    EXPECT_TRUE(cluster().RunUntil([&] { return probe.done(); }, minutes(2)));
    return probe.value().status();
  }
  absl::Status EndOf(const StreamHandler<int, NoPayload, int>& handler) {
    auto stream = handler.Open(cluster().Peer(0, 1), 3).value();
    testing::Probe<absl::StatusOr<std::optional<int>>> read;
    stream.Read(read.Handler());
    EXPECT_TRUE(cluster().RunUntil([&] { return read.done(); }, minutes(2)));
    return read.value().status();
  }
  static Metadata Largest() {
    Metadata metadata;
    for (int i = 0; i < 64; ++i)
      EXPECT_TRUE(metadata.Add(std::to_string(100 + i), std::string(125, 'v')).ok());
    return metadata;
  }
};

TEST_F(ResponsesTest, DetailsReachTheCaller_OfRequestsStreamsAndRefusals) {
  Start([](int, ManagerOptions& options) {
    options.server_interceptors = {[](InterceptedCall& call) {
      return call.metadata().empty() ? absl::OkStatus() : Detailed(3);
    }};
  });
  for (const absl::Status& error :
       {Call(kReflect, -3), EndOf(kFailStream), Call(kReflect, 1, {.metadata = Largest()})}) {
    EXPECT_TRUE(absl::IsFailedPrecondition(error));
    EXPECT_EQ(error.GetPayload("t/owner"), absl::Cord("second"));
    EXPECT_EQ(error.GetPayload("t/more"), absl::Cord("ddd"));
  }
  EXPECT_EQ(Drops(1, 0, "details-not-sent"), 0u);
  const absl::Status large = Call(kReflect, -9000);
  EXPECT_EQ(large.GetPayload("t/owner"), absl::Cord("second"));
  EXPECT_FALSE(large.GetPayload("t/more").has_value());
  EXPECT_EQ(Drops(1, 0, "details-not-sent"), 1u);
}

TEST_F(ResponsesTest, TheLargestMetadata_TravelsBothWays_BesideTheLargestFragments) {
  Start(
      [](int, ManagerOptions& options) {
        options.limits.max_message_bytes = options.extensions.fragment_bytes = 128 << 10;
      },
      RunOn::kIoThread);
  const Metadata sent = Largest();
  for (const int bytes : {0, (110 << 10) - 5, (127 << 10) - 5, 1 << 20, -8000}) {
    for (const uint32_t attempts : {1u, 2u}) {
      Metadata received;
      EXPECT_EQ(
          Call(kReflect, bytes,
               {.metadata = sent, .retry = {.attempts = attempts}, .response_metadata = &received})
              .ok(),
          bytes >= 0);
      EXPECT_TRUE(AsText(received.view().bytes()) == AsText(sent.view().bytes())) << bytes;
      ASSERT_TRUE(Call(kReflect, 0, {.response_metadata = &received}).ok());
      EXPECT_TRUE(received.view().empty());
    }
  }
  EXPECT_EQ(Stats(0, 1).connects, 1u);
}

TEST_F(ResponsesTest, WithoutFragments_WhatExceedsAMessageIsLeftOutAndCounted) {
  Start([](int, ManagerOptions& options) { options.limits.max_message_bytes = 10'000; });
  Metadata received;
  EXPECT_TRUE(Call(kReflect, 5000, {.metadata = Largest(), .response_metadata = &received}).ok());
  EXPECT_TRUE(received.view().empty());
  EXPECT_EQ(Drops(1, 0, "metadata-not-sent"), 1u);
  EXPECT_TRUE(absl::IsFailedPrecondition(Call(kReflect, -5000, {.metadata = Largest()})));
  EXPECT_EQ(Drops(1, 0, "details-not-sent"), 1u);
  EXPECT_EQ(Stats(0, 1).connects, 1u);
}

TEST_F(ResponsesTest, APeerWithoutTheExtension_GetsTheTextOnly) {
  Start([](int node, ManagerOptions& options) { options.extensions.status = node != 0; });
  const absl::Status error = Call(kReflect, -3);
  EXPECT_EQ(error.message(), "wrong shard");
  EXPECT_FALSE(error.GetPayload("t/owner").has_value());
  EXPECT_EQ(Drops(1, 0, "details-not-sent"), 1u);
}

TEST_F(ResponsesTest, NamesShowInErrorsAndMetrics) {
  Start();
  EXPECT_THAT(std::string(Call(kAbsent, 0).message()), EndsWith(" (test.absent)"));
  EXPECT_THAT(
      std::string(EndOf(StreamHandler<int, NoPayload, int>(HandlerId{123}, "test.none")).message()),
      EndsWith(" (test.none)"));
  EXPECT_EQ(Call(kReflect, -1).message(), "wrong shard");
  EXPECT_THAT(
      std::string(
          kReflect.Register(cluster().manager(1), [](int) { return std::string(); }).message()),
      ::testing::HasSubstr("handler 120 (test.reflect)"));

  struct Names final : MetricsSink {
    void Sample(const MetricFamily&, absl::Span<const MetricLabel> labels, MetricValue) override {
      for (const MetricLabel& label : labels) {
        if (label.name == "handler_name") found.emplace(label.value);
      }
    }
    std::set<std::string> found;
  } called, served;
  ExportMetrics(cluster().manager(0).Stats(), called);
  ExportMetrics(cluster().manager(1).Stats(), served);
  EXPECT_THAT(called.found, ::testing::ElementsAre("test.absent", "test.none", "test.reflect"));
  EXPECT_THAT(served.found, ::testing::ElementsAre("test.reflect"));
}

}  // namespace
}  // namespace grid
