// The parts of a publisher, each without the others.
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/actor_options.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/internal/topics/audience.h"
#include "grid/actor/internal/topics/local_stream.h"
#include "grid/actor/internal/topics/publications.h"
#include "grid/actor/internal/topics/subscriber_queue.h"
#include "grid/actor/internal/topics/topic_stream.h"
#include "grid/actor/internal/topics/topic_subscriber.h"
#include "grid/testing/random.h"
#include "tests/unit/actor/recipients_fixture.h"

namespace grid::internal {
namespace {

TopicItemPtr ItemOfSize(size_t bytes) {
  EncodedMessage message{.type = "test.note", .publication = Publication{1, 1, 1}};
  message.body.Assign(AsBytes(std::string(bytes, 'x')));
  auto item = std::make_shared<TopicItem>(std::move(message));
  item->audience = std::make_shared<const std::vector<CandidatePtr>>(2);
  return item;
}

TEST(SubscriberQueue, GeneratedStepsAgreeWithAPlainList) {
  testing::Random random(1);
  std::vector<TopicItemPtr> items;
  std::deque<const TopicItem*> list;
  size_t sent = 0;
  SubscriberQueue queue(8);
  for (int step = 0; step < 3000; ++step) {
    const size_t index = random.Below(list.size() + 1);
    const uint64_t action = random.Below(10);
    if (action < 3) {
      list.push_back(items.emplace_back(ItemOfSize(random.Below(100))).get());
      queue.Push({.item = items.back().get()});
    } else if (action < 5) {
      std::vector<const TopicItem*> frame;
      queue.SetSlot(7);
      ASSERT_FALSE(queue.Send(100, frame));
      for (const TopicItem* item : frame) ASSERT_EQ(item, list[sent++]);
      ASSERT_EQ(sent, std::min<size_t>(list.size(), 8));
    } else if (action < 8 && sent > 0) {
      ASSERT_EQ(queue.Acknowledge().item, list.front());
      list.pop_front();
      --sent;
    } else if (action == 8 && index < sent) {
      ASSERT_EQ(queue.Skip(index).item, std::exchange(list[index], nullptr));
    } else if (action == 8 && index < list.size()) {
      ASSERT_EQ(queue.Take(index).item, list[index]);
      list.erase(list.begin() + index);
    } else {
      queue.Rewind();
      std::erase(list, nullptr);
      sent = 0;
    }
    ASSERT_TRUE(queue.IsConsistent());
    ASSERT_EQ(queue.size(), list.size());
    ASSERT_EQ(queue.sent(), sent);
  }
}

TEST(SubscriberQueue, SkippedMessageIsNeverKept) {
  const TopicItemPtr item = ItemOfSize(1);
  SubscriberQueue queue(2);
  for (int i = 0; i < 2; ++i) queue.Push({.item = item.get()});
  std::vector<const TopicItem*> frame;
  queue.SetSlot(7);
  queue.Send(100, frame);
  queue.Skip(0);
  queue.SetKept(true);
  EXPECT_FALSE(queue[0].kept);
  EXPECT_TRUE(queue.HasKept());
}

TEST(SubscriberQueue, FailureClosesTheWindowAndLargeMessagesGoAlone) {
  const TopicItemPtr large = ItemOfSize(SubscriberQueue::kMaxFrameBytes);
  SubscriberQueue queue(100);
  for (int i = 0; i < 5; ++i) queue.Push({.item = large.get()});
  queue.OnFailure();
  std::vector<const TopicItem*> first, second;
  EXPECT_FALSE(queue.Send(100, first));
  EXPECT_EQ(queue.sent(), 1u);
  queue.Acknowledge();
  queue.OnSuccess(1);
  EXPECT_TRUE(queue.Send(100, second));
  EXPECT_EQ(second.size(), 1u);
  EXPECT_EQ(queue.NumberOf(0).number, 1u);
}

TEST(SubscriberQueue, EventsMarkOnlyTheirEntries) {
  const TopicItemPtr item = ItemOfSize(1);
  SubscriberQueue queue(3);
  for (int i = 0; i < 4; ++i) queue.Push({.item = item.get()});
  std::vector<const TopicItem*> frame;
  queue.SetSlot(7);
  queue.Send(100, frame);
  queue.Skip(1);
  EXPECT_EQ(queue.OnStreamLost(), 2u);
  queue.Rewind();
  EXPECT_TRUE(queue[0].maybe_executed && queue[1].maybe_executed && !queue[2].maybe_executed);
  EXPECT_FALSE(queue.OnAbsent(1).absent);
  EXPECT_FALSE(queue.OnPassed(1).passed);
  EXPECT_FALSE(queue.OnReported(1).reported);
  queue.BreakPromise(1);
  EXPECT_TRUE(queue[1].absent && queue[1].passed && queue[1].reported && queue[1].kept);
  EXPECT_FALSE(queue[1].promised || queue.HasKept());
  EXPECT_EQ(queue.FailOver().failovers, 1);
  EXPECT_TRUE(queue.HasKept() && queue.IsConsistent());
}

TEST(SubscriberPresence, OnlyAResponseEndsADisruption) {
  SubscriberPresence presence;
  presence.OnMemberLost();
  presence.OnRefusal();
  presence.OnStall();
  presence.OnHoldExpired();
  presence.OnLeft();
  EXPECT_FALSE(presence.expected());
  presence.OnListed();
  EXPECT_TRUE(presence.expected() && presence.ended() && presence.stalled());
  presence.OnReturned();
  EXPECT_FALSE(presence.ended() || presence.stalled() || presence.overtaken());
  EXPECT_TRUE(presence.disrupted());
  presence.OnResponse();
  EXPECT_FALSE(presence.disrupted());
}

TEST(SubscriberPresence, NewRegistrationExcusesOneRefusalAndEvictionLasts) {
  SubscriberPresence presence;
  presence.OnRefusal();
  presence.OnReregistered();
  EXPECT_TRUE(presence.reregistered() && !presence.ended());
  presence.OnFormerEpochRefused();
  EXPECT_FALSE(presence.reregistered());
  presence.OnEvicted();
  presence.OnListed();
  presence.OnResponse();
  EXPECT_TRUE(presence.evicted());
}

TEST(HasUnsubscribed, FollowsFromTheRejectionAndTheKindOfSubscriber) {
  const absl::Status gone = WithFate(NoSuchTargetError("r/k/0", 1, 0), TargetFate::kEnded),
                     closed = ClosedError("r/k/0"), vanished = AsVanished(gone),
                     cut = DisconnectedError("lost", Delivery::kNotSent);
  const Attributes once = {{kSingleUseName, "true"}}, own = {{kFollowsActor, "1"}},
                   drains = {{kSingleUseName, "true"}, {kDraining, "true"}};
  struct Row {
    absl::Status why;
    Attributes attributes = {};
    bool here = false;
    const char* successor = nullptr;  // its member
    bool unsubscribed;
  };
  const std::vector<Row> rows = {
      {.why = gone, .unsubscribed = true},
      {.why = WithFate(gone, TargetFate::kRegisteredAgain), .unsubscribed = false},
      {.why = vanished, .unsubscribed = false},
      {.why = closed, .unsubscribed = false},
      {.why = WithFate(closed, TargetFate::kEnded), .unsubscribed = true},
      {.why = closed, .successor = "third", .unsubscribed = false},
      {.why = vanished, .successor = "other", .unsubscribed = true},
      {.why = cut, .unsubscribed = false},
      {.why = closed, .attributes = own, .unsubscribed = false},
      {.why = closed, .attributes = own, .successor = "third", .unsubscribed = true},
      {.why = closed, .attributes = once, .unsubscribed = true},
      {.why = vanished, .attributes = once, .unsubscribed = false},
      {.why = vanished, .attributes = once, .here = true, .unsubscribed = true},
      {.why = vanished, .attributes = drains, .unsubscribed = true},
      {.why = cut, .attributes = once, .unsubscribed = false},
  };
  for (const Row& row : rows) {
    Entry entry{.name = N("r/k/0"),
                .holding = Holding::kShared,
                .epoch = 1,
                .member = row.here ? "self" : "other",
                .attributes = row.attributes};
    const Candidate target(entry, "self");
    entry.epoch = entry.incarnation = 2;
    entry.member = row.successor != nullptr ? row.successor : "";
    const Candidate successor(entry, "self");
    EXPECT_EQ(HasUnsubscribed(target, row.why, row.successor != nullptr ? &successor : nullptr),
              row.unsubscribed)
        << "row " << &row - rows.data();
  }
}

TEST(TopicStream, FrameCarriesTheChangesAndALostStreamReopensAfterASecond) {
  TopicStream stream;
  stream.BeginOpen();
  EXPECT_FALSE(stream.MayOpen());
  stream.OnOpened(std::make_shared<Stream>(MakeLocalStream(Buffer()).first), nullptr);
  stream.OnConfirmed(TimePoint());
  stream.AddSlot({7, "r/k/0", 1});
  stream.AddFrame({7}, {ItemOfSize(3).get()});
  EXPECT_FALSE(stream.has_changes());
  const Buffer frame = stream.BeginWrite();
  EXPECT_EQ(stream.state(), TopicStream::State::kWriting);
  TopicHeader header;
  std::vector<TopicMessage> messages;
  ASSERT_TRUE(DecodeTopicFrame(frame.view(), header, messages).ok());
  EXPECT_EQ(header.added.size(), 1u);
  EXPECT_EQ(messages.size(), 1u);
  stream.OnEnd(absl::InternalError("lost"), TimePoint());
  EXPECT_EQ(stream.get(), nullptr);
  EXPECT_FALSE(stream.MayOpen());
  stream.OnUsed(TimePoint(seconds(1)));
  EXPECT_TRUE(stream.MayOpen());
}

TEST(TopicStream, RefusedStreamReopensAfterAMinute) {
  TopicStream stream;
  stream.BeginOpen();
  stream.OnEnd(absl::UnimplementedError("an older release"), TimePoint());
  stream.OnUsed(TimePoint(seconds(59)));
  EXPECT_FALSE(stream.MayOpen());
  stream.OnUsed(TimePoint(seconds(60)));
  EXPECT_TRUE(stream.MayOpen());
}

TEST(TopicStream, OnlyRecentRequestsMakeItBusy) {
  TopicStream stream;
  stream.CountRequests(15, 15);
  EXPECT_TRUE(stream.IsBusy(1, 1));
  stream.OnUsed(TimePoint(seconds(1)));
  EXPECT_FALSE(stream.IsBusy(1, 1));
}

TEST(Publications, NextStartsWhenAllQueuesHaveReported) {
  const PublisherOptions options{.max_under_way = 1, .max_queue = 1};
  PublisherStats stats;
  int offers = 0;
  Publications all(options, stats, [&](TopicItem&, const absl::Status&) { ++offers; });
  const TopicItemPtr first = ItemOfSize(1), second = ItemOfSize(1);
  first->on_absent = std::make_unique<AbsenceHandler>();
  ASSERT_TRUE(all.Add(first, 2).ok());
  ASSERT_EQ(all.AdmitNext(2), first.get());
  ASSERT_TRUE(all.Add(second, 2).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(all.Add(ItemOfSize(1), 2)));
  const QueuedItem present = all.Hold({.item = first.get()});
  const QueuedItem absent = all.Hold({.item = first.get(), .index = 1, .absent = true});
  all.OnAddressed();
  EXPECT_FALSE(all.Withdraw(first, absl::CancelledError()));
  EXPECT_EQ(offers, 0);
  all.Report(present, nullptr, absl::OkStatus());
  EXPECT_EQ(offers, 1);
  EXPECT_EQ(all.AdmitNext(2), nullptr);
  all.Report(absent, nullptr, absl::OkStatus());
  EXPECT_TRUE(all.has_finished());
  EXPECT_EQ(all.AdmitNext(2), second.get());
  all.Release(*first);
  all.Drop(*first);
  EXPECT_EQ(first->self, nullptr);
  EXPECT_EQ(stats.missed, 1u);
  all.Close(absl::CancelledError());
  EXPECT_TRUE(absl::IsCancelled(second->refused));
  EXPECT_EQ(all.in_flight() + all.queued(), 0u);
}

using AudienceTest = RecipientsTest;

TEST_F(AudienceTest, WaitsForItsListsAndReportsEachChangeOnce) {
  const std::vector<Registration> held = RegisterRing(2);
  const auto to = RecipientsCore::Make(context_, Under("r/k"), Routing::All(), {}, std::nullopt);
  Audience audience(to.get());
  audience.Start();
  EXPECT_EQ(audience.topic(), "r/k");
  EXPECT_EQ(audience.ListedThrough(1), 0u);
  to->outbox().Follow();
  for (int list = 0; list < 2 && audience.ListedThrough(1) == 0; ++list) {
    audience.BeginListing(1, 1, [&](Audience::Listing listing) {
      return [&, listing](const absl::Status& listed) {
        EXPECT_TRUE(audience.OnListed(listing, listed));
      };
    });
    ASSERT_TRUE(Run([&] { return !audience.is_listing(); }, seconds(1)));
  }
  ASSERT_EQ(audience.ListedThrough(1), 1u);
  std::vector<CandidatePtr> moving;
  EXPECT_EQ(audience.Update(moving), Audience::Change::kRelisted);
  EXPECT_EQ(audience.Update(moving), Audience::Change::kNone);
  EXPECT_EQ(audience.targets()->size(), 2u);
  const Registration third = Register("m2", "r/k/2");
  ASSERT_TRUE(Run([&] { return audience.IsOutdated(); }, seconds(1)));
  EXPECT_EQ(audience.Update(moving), Audience::Change::kRelisted);
  EXPECT_EQ(audience.targets()->size(), 3u);
  EXPECT_TRUE(audience.OnListed({2, true}, absl::PermissionDeniedError("patterns")));
  EXPECT_FALSE(audience.OnListed({2, false}, absl::PermissionDeniedError("the topic")));
}

}  // namespace
}  // namespace grid::internal
