// Topics with the default options, whose messages go over a stream to each member: order, failures
// in the middle of a run, and limits.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "grid/actor/internal/topics/topic_protocol.h"
#include "tests/scenario/topics/topics_mesh.h"

namespace grid::actors_test {
namespace {

using Published = absl::StatusOr<PublishReport>;
using ::testing::ElementsAre;

// Passes each message to a function of the test.
class Scripted final : public Actor {
 public:
  using Script = std::function<void(uint64_t number, Reply<NoPayload> reply)>;
  explicit Scripted(Script script) {
    On(kDrop,
       [script = std::move(script)](const Text&, Reply<NoPayload> reply, ActorContext& context) {
         script(context.sender().publication->sequence, std::move(reply));
       });
  }
};

std::vector<uint64_t> UpTo(size_t last, uint64_t except = 0) {
  std::vector<uint64_t> numbers(last);
  std::iota(numbers.begin(), numbers.end(), 1);
  std::erase(numbers, except);
  return numbers;
}

class TopicStreamsTest : public TopicsTest {
 protected:
  ActorHandle SubscribeScript(int node, std::string_view name, const Scripted::Script& script) {
    testing::Probe<absl::StatusOr<ActorHandle>> started("Subscribe");
    At(node).Start(
        N(name), [script] { return std::make_unique<Scripted>(script); },
        {.holding = Holding::kShared}, started.Handler());
    return Await(started).value();
  }
  // A publisher that has sent the messages 1 to 25, so that its streams are open.
  Publisher Streaming(int node, const CallPolicy& policy = {}) {
    Publisher publisher = Topic(node, policy);
    for (int i = 0; i < 25; ++i) {
      EXPECT_TRUE(Publish(publisher, "").value().status().ok());
      cluster().RunFor(milliseconds(10));
    }
    return publisher;
  }
  void Begin(const Publisher& publisher, int count, const std::string& text = "x") {
    for (int i = 0; i < count; ++i) {
      publisher.Publish(kDrop, Text{.text = text}, reports_.emplace_back("Publish").Handler());
    }
  }
  // The numbers of the messages that did not reach all subscribers.
  std::vector<uint64_t> Failed() {
    std::vector<uint64_t> failed;
    for (auto& probe : std::exchange(reports_, {})) {
      const PublishReport report = Await(probe).value();
      if (!report.failed.empty()) failed.push_back(report.publication.sequence);
    }
    return failed;
  }

  std::deque<testing::Probe<Published>> reports_;
};

TEST_F(TopicStreamsTest, ManyAreInFlight_InOrder_ToLocalAndRemoteSubscribers) {
  Make({.network = {.min_latency = milliseconds(5), .max_latency = milliseconds(5)}});
  const auto heard = SubscribeAll();
  const Publisher publisher = Streaming(1);
  const TimePoint began = cluster().Now();
  Begin(publisher, 2'000);
  EXPECT_THAT(Failed(), ElementsAre());
  EXPECT_LT(cluster().Now() - began, milliseconds(200)) << "one at a time would take 20 s";
  for (const auto& one : heard) EXPECT_EQ(one->numbers(), UpTo(2'025));
  EXPECT_EQ(publisher.Stats().reached, 3u * 2'025);
}

TEST_F(TopicStreamsTest, MessagesLargerThanAFrameOrTheWindowArrive) {
  Make();
  const auto heard = SubscribeAll();
  const Publisher publisher = Streaming(1);
  for (const size_t bytes : {100'000, 1, 1'500'000, 1})
    Begin(publisher, 2, std::string(bytes, 'x'));
  EXPECT_THAT(Failed(), ElementsAre());
  for (const auto& one : heard) {
    ASSERT_EQ(one->numbers(), UpTo(33));
    EXPECT_EQ(one->texts[30].size(), 1'500'000u);
  }
}

TEST_F(TopicStreamsTest, AHandlersErrorFailsOnlyItsMessage_AndNoneRunsTwice) {
  Make();
  std::vector<uint64_t> numbers;
  SubscribeScript(2, "r/topic/picky", [&](uint64_t number, Reply<NoPayload> reply) {
    numbers.push_back(number);
    number == 30 || number == 31 ? reply(absl::InternalError("no")) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0);
  Begin(publisher, 14);
  EXPECT_THAT(Failed(), ElementsAre(30, 31));
  EXPECT_EQ(numbers, UpTo(39));
}

TEST_F(TopicStreamsTest, AMessageThatHangsFailsAtItsDeadline_AndTheNextOnesGoOn) {
  Make();
  std::vector<uint64_t> numbers;
  std::vector<Reply<NoPayload>> kept;
  SubscribeScript(2, "r/topic/hangs", [&](uint64_t number, Reply<NoPayload> reply) {
    numbers.push_back(number);
    number == 27 ? void(kept.push_back(std::move(reply))) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0, {.deadline = seconds(2)});
  Begin(publisher, 5);
  EXPECT_THAT(Failed(), ElementsAre(27));
  EXPECT_EQ(numbers, UpTo(30));
}

TEST_F(TopicStreamsTest, ACancelledMessageIsSkipped) {
  Make();
  std::vector<uint64_t> numbers;
  std::vector<Reply<NoPayload>> kept;
  SubscribeScript(2, "r/topic/busy", [&](uint64_t number, Reply<NoPayload> reply) {
    numbers.push_back(number);
    number == 26 ? void(kept.push_back(std::move(reply))) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0);
  asio::cancellation_signal cancel;
  Begin(publisher, 1);
  publisher.Publish(
      kDrop, Text(),
      asio::bind_cancellation_slot(cancel.slot(), reports_.emplace_back("cancelled").Handler()));
  Begin(publisher, 1);
  cluster().RunFor(milliseconds(20));
  cancel.emit(asio::cancellation_type::terminal);
  cluster().RunFor(milliseconds(20));
  kept.at(0)(NoPayload());
  EXPECT_THAT(Failed(), ElementsAre(27));
  EXPECT_EQ(numbers, UpTo(28, /*except=*/27));
}

TEST_F(TopicStreamsTest, ABurstDoesNotOverflowASmallMailbox_AtAnyLevel) {
  Make();
  const auto heard = std::make_shared<Heard>();
  ASSERT_TRUE(Subscribe(2, "r/topic/small", heard, {.capacity = 8}).ok());
  for (const Acknowledgement level :
       {Acknowledgement::kAccepted, Acknowledgement::kDelivered, Acknowledgement::kProcessed}) {
    heard->publications.clear();
    const Publisher publisher = Streaming(0, {.acknowledge = level});
    Begin(publisher, 500);
    EXPECT_THAT(Failed(), ElementsAre());
    cluster().RunFor(milliseconds(10));
    EXPECT_EQ(heard->numbers(), UpTo(525)) << AcknowledgementName(level);
  }
}

TEST_F(TopicStreamsTest, MessagesThatWaitInAMailbox_OutliveTheirStream) {
  Make();
  testing::Probe<absl::StatusOr<Mailbox>> opened("OpenMailbox");
  At(2).OpenMailbox(N("r/topic/unread"),
                    {.mailbox = {.capacity = 40, .overflow = Overflow::kWaitForCredit},
                     .holding = Holding::kShared},
                    opened.Handler());
  Mailbox mailbox = Await(opened).value();
  const Publisher publisher =
      Streaming(0, {.attempts = 1, .acknowledge = Acknowledgement::kDelivered});
  Begin(publisher, 16);
  cluster().RunFor(seconds(1));
  cluster().Sever(0, 2);
  EXPECT_THAT(Failed(), ElementsAre(41));
  for (uint64_t number = 1; number <= 40; ++number) {
    testing::Probe<absl::StatusOr<Letter>> received("Receive");
    mailbox.Receive(received.Handler());
    ASSERT_EQ(Await(received).value().sender->publication->sequence, number);
  }
}

TEST_F(TopicStreamsTest, AStuckSubscriber_DoesNotKeepAStreamThatHasToEnd) {
  limits_.max_deliveries = 2;
  Make();
  std::vector<Reply<NoPayload>> kept;
  SubscribeScript(2, "r/topic/stuck", [&](uint64_t number, Reply<NoPayload> reply) {
    number > 25 ? void(kept.push_back(std::move(reply))) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0);
  Begin(publisher, 1);
  cluster().RunFor(milliseconds(10));
  // With these, the stream would need more cursors than the limit allows.
  const auto heard = std::make_shared<Heard>();
  ASSERT_TRUE(Subscribe(2, "r/topic/a", heard).ok());
  ASSERT_TRUE(Subscribe(2, "r/topic/b", std::make_shared<Heard>()).ok());
  cluster().RunFor(milliseconds(10));
  Begin(publisher, 1);
  cluster().RunFor(seconds(3));
  EXPECT_THAT(heard->numbers(), ElementsAre(27));
  TearDown();
  cluster().Kill(2);  // the kept reply, with the buffer of its message, outlives this node
  cluster_.reset();
}

TEST_F(TopicStreamsTest, ASubscriberThatRegistersAgain_MissesNothing_AndKeepsItsOrder) {
  Make();
  std::vector<uint64_t> numbers;
  std::vector<Reply<NoPayload>> kept;
  SubscribeScript(2, "r/topic/busy", [&](uint64_t number, Reply<NoPayload> reply) {
    numbers.push_back(number);
    number == 26 ? void(kept.push_back(std::move(reply))) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0, {.deadline = seconds(120)});
  Begin(publisher, 20);
  cluster().RunFor(milliseconds(10));
  const uint64_t lost = nodes_[2]->directory().Stats().lost;
  testing::Probe<absl::StatusOr<uint64_t>> flushed("Flush");
  nodes_[0]->directory().Flush(seconds(5), flushed.Handler());
  cluster().RunFor(seconds(30));
  ASSERT_GT(nodes_[2]->directory().Stats().lost, lost);
  Begin(publisher, 20);
  cluster().RunFor(milliseconds(10));
  kept.at(0)(NoPayload());
  EXPECT_THAT(Failed(), ElementsAre());
  EXPECT_EQ(numbers, UpTo(65));
}

TEST_F(TopicStreamsTest, SubscribersComeAndGo_WithoutAFailure) {
  Make();
  const auto stays = std::make_shared<Heard>(), goes = std::make_shared<Heard>(),
             comes = std::make_shared<Heard>();
  ASSERT_TRUE(Subscribe(2, "r/topic/stays", stays).ok());
  const ActorHandle going = Subscribe(2, "r/topic/goes", goes).value();
  const Publisher publisher = Streaming(0);
  Begin(publisher, 95);
  ASSERT_TRUE(Stop(going).ok());
  EXPECT_THAT(Failed(), ElementsAre());
  ASSERT_TRUE(Subscribe(2, "r/topic/comes", comes).ok());
  cluster().RunFor(milliseconds(10));
  Begin(publisher, 100);
  EXPECT_THAT(Failed(), ElementsAre());
  EXPECT_EQ(stays->numbers(), UpTo(220));
  EXPECT_EQ(goes->numbers(), UpTo(goes->numbers().size()));
  ASSERT_EQ(comes->numbers().size(), 100u);
  EXPECT_EQ(comes->numbers().front(), 121u);
}

TEST_F(TopicStreamsTest, AnIdleStreamIsClosed_AndOpenedAgain) {
  Make();
  const auto heard = SubscribeAll();
  const Publisher publisher = Streaming(0);
  const auto streams = [&] { return cluster().Peer(0, 3).Stats().outgoing_streams; };
  const uint64_t with_topic = streams();
  cluster().RunFor(seconds(125));
  EXPECT_EQ(streams(), with_topic - 1);
  Begin(publisher, 100);
  EXPECT_THAT(Failed(), ElementsAre());
  EXPECT_EQ(streams(), with_topic);
  EXPECT_EQ(heard[2]->numbers(), UpTo(125));
}

TEST_F(TopicStreamsTest, SendHasNoReport_ButSaysIfASubscriberHasFailed) {
  Make();
  SubscribeAll();
  SubscribeScript(2, "r/topic/picky", [](uint64_t number, Reply<NoPayload> reply) {
    number == 27 ? reply(absl::DataLossError("no")) : reply(NoPayload());
  });
  const Publisher publisher = Streaming(0);
  for (const absl::StatusCode code :
       {absl::StatusCode::kOk, absl::StatusCode::kDataLoss, absl::StatusCode::kOk}) {
    testing::Probe<absl::Status> sent("Send");
    publisher.Send(kDrop, Text(), sent.Handler());
    EXPECT_EQ(Await(sent).code(), code);
  }
}

TEST_F(TopicStreamsTest, ServerInterceptorsSeeEachMessageOfAStream) {
  int seen = 0;
  const auto refuse_some = [&](InterceptedCall& call) {
    if (call.route().action != CallAction::kPublish) return absl::OkStatus();
    EXPECT_EQ(call.route().target, "r/topic/a");
    seen += call.route().handler == internal::kTopicStream;
    return call.route().message_type == kItems.name() ? absl::PermissionDeniedError("no")
                                                      : absl::OkStatus();
  };
  Make({.adjust = [&](int, ManagerOptions& options) {
    options.server_interceptors = {refuse_some};
  }});
  const auto heard = std::make_shared<Heard>();
  ASSERT_TRUE(Subscribe(2, "r/topic/a", heard).ok());
  const Publisher publisher = Streaming(0, {.attempts = 1});
  seen = 0;
  Begin(publisher, 3);
  publisher.Publish(kItems, {1}, reports_.emplace_back("refused").Handler());
  EXPECT_THAT(Failed(), ElementsAre(29));
  EXPECT_EQ(seen, 4);
  EXPECT_EQ(heard->numbers(), UpTo(28));
  TearDown();
  cluster_.reset();
}

TEST_F(TopicStreamsTest, ClientInterceptorsAddMetadataToAStream_RefuseMessages_AndSeeOutcomes) {
  std::map<std::string, int> outcomes;
  const auto client = [&](InterceptedCall& call) {
    if (call.route().handler != internal::kTopicStream) return absl::OkStatus();
    call.OnOutcome([&](const absl::Status& outcome) { ++outcomes[outcome.ok() ? "ok" : "error"]; });
    const bool refused = call.route().message_type == kItems.name();
    return refused && call.route().target == "r/topic/b"
               ? absl::PermissionDeniedError("no")
               : call.SetMetadata("to", call.route().target);
  };
  int marked = 0;
  const auto server = [&](InterceptedCall& call) {
    if (call.route().handler == internal::kTopicStream) {
      marked += call.metadata().Find("to") == call.route().target;
    }
    return absl::OkStatus();
  };
  Make({.adjust = [&](int, ManagerOptions& options) {
    options.client_interceptors = {client};
    options.server_interceptors = {server};
  }});
  const auto a = std::make_shared<Heard>(), b = std::make_shared<Heard>();
  ASSERT_TRUE(Subscribe(2, "r/topic/a", a).ok() && Subscribe(2, "r/topic/b", b).ok());
  {
    const Publisher publisher = Streaming(0, {.attempts = 1});
    outcomes.clear();
    marked = 0;
    Begin(publisher, 3);
    testing::Probe<Published> refused("refused");
    publisher.Publish(kItems, {1}, refused.Handler());
    Begin(publisher, 3);
    const PublishReport report = Await(refused).value();
    ASSERT_EQ(report.failed.size(), 1u);
    EXPECT_TRUE(absl::IsPermissionDenied(report.failed[0].status)) << report.failed[0].status;
    EXPECT_EQ(DeliveryOf(report.failed[0].status), Delivery::kNotSent);
    EXPECT_THAT(Failed(), ::testing::IsEmpty());
  }
  EXPECT_EQ(a->numbers(), UpTo(32));
  EXPECT_EQ(b->numbers(), UpTo(32, /*except=*/29));
  EXPECT_EQ(marked, 13);
  EXPECT_EQ(outcomes, (std::map<std::string, int>{{"error", 1}, {"ok", 13}}));
  TearDown();
  cluster_.reset();
}

TEST_F(TopicStreamsTest, AMalformedFrameEndsItsStream_AndIsCounted) {
  Make();
  Buffer open;
  ASSERT_TRUE(Encode(internal::TopicOpen{.publisher = 1, .incarnation = 1}, open).ok());
  absl::StatusOr<Stream> stream =
      cluster().Peer(0, 1).OpenStream(internal::kTopicStream, open.view(),
                                      {.has_input = true,
                                       .in_capacity = internal::kTopicCapacity,
                                       .out_capacity = internal::kTopicCapacity});
  ASSERT_TRUE(stream.ok()) << stream.status();
  stream->Write(Buffer::CopyOf(AsBytes("not a frame")), [](const absl::Status&) {});
  absl::Status end;
  for (int i = 0; i < 2 && end.ok(); ++i) {
    testing::Probe<ReadResult> read("Read");
    stream->Read(read.Handler());
    end = Await(read).status();
  }
  EXPECT_TRUE(absl::IsInvalidArgument(end)) << end;
  EXPECT_EQ(At(1).Stats().malformed, 1u);
}

}  // namespace
}  // namespace grid::actors_test
