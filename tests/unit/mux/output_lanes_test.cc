// Classes and lanes of the output queue: who is next, and that nobody waits for ever.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "grid/mux/output_queue.h"
#include "grid/testing/random.h"
#include "tests/unit/mux/session_fixture.h"

namespace grid {
namespace {

using test::SentMessage;
using test::Unmerge;
using Class = OutputQueue::Class;

constexpr size_t kLaneFragment = 60'000;  // a batch of its own

class OutputLanes : public ::testing::Test {
 protected:
  static Message Data(uint64_t id, std::string_view payload, uint32_t seq = 0) {
    return {.mux_id = id, .seq = seq, .op = Op::kMuxClientMsg, .payload = AsBytes(payload)};
  }
  void PushFragments(uint64_t id, int count, Class of = OutputQueue::kNormal,
                     size_t size = kLaneFragment) {
    const std::string payload(size, 'f');
    for (int i = 0; i < count; ++i) queue_.PushToLane(Data(id, payload), of, {id, true});
  }
  void PushLarge(uint64_t id, size_t size, uint32_t seq = 0, Class of = OutputQueue::kNormal,
                 size_t most = kLaneFragment) {
    Buffer payload = pool_->Take(size);
    std::fill_n(payload.data(), size, uint8_t{'l'});
    const Message message = Data(id, payload.text(), seq);
    queue_.PushToLane(Fragmenter(message, std::move(payload), most, *pool_), of, {id, true});
  }
  void PushRequest(uint64_t id, size_t size) {
    queue_.PushToLane(
        Fragmenter({.mux_id = id, .op = Op::kRequest}, pool_->Take(size), kLaneFragment, *pool_),
        OutputQueue::kNormal, {id, true});
  }
  // The mux of each message that one write sends.
  std::vector<uint64_t> Write() {
    std::vector<uint64_t> ids;
    for (const SentMessage& message : Unmerge(queue_.StartWrite())) ids.push_back(message.mux_id);
    queue_.FinishWrite();
    return ids;
  }
  std::vector<uint64_t> WriteAll() {
    std::vector<uint64_t> ids;
    while (queue_.CanStartWrite()) {
      for (const uint64_t id : Write()) ids.push_back(id);
    }
    return ids;
  }

  static bool HasMore(const SentMessage& sent) {
    Message message;
    ExtensionFields fields;
    EXPECT_EQ(DecodeMessage(AsBytes(sent.bytes), &message), DecodeError::kOk);
    return sent.Has(kFlagExtended) && ReadExtension(message.extension, &fields) && fields.more;
  }

  std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
  SessionCounters counters_;
  OutputQueue queue_{*pool_, counters_};
};

TEST_F(OutputLanes, HigherClassesLeaveFirst) {
  queue_.Push(Data(4, "bulk"), OutputQueue::kBulk);
  queue_.Push(Data(3, "normal"), OutputQueue::kNormal);
  queue_.Push(Data(2, "urgent"), OutputQueue::kUrgent);
  queue_.Push(Data(1, "control"), OutputQueue::kControl);
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{1, 2, 3, 4}));
}

TEST_F(OutputLanes, SmallMessagesPassFragments) {
  PushFragments(1, 3);
  EXPECT_TRUE(queue_.OnlyLanesWait());
  EXPECT_EQ(Write(), (std::vector<uint64_t>{1}));
  queue_.Push(Data(2, "small"));
  EXPECT_FALSE(queue_.OnlyLanesWait());
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{2, 1, 1}));
  EXPECT_FALSE(queue_.has_lanes());
}

TEST_F(OutputLanes, SmallMessagesPassABacklogOfResponsesButNotOfRequestsOrStreams) {
  const std::string block(32 << 10, 'b');
  for (const Op op : {Op::kResponse, Op::kRequest, Op::kMuxServerMsg}) {
    for (int i = 0; i < 100; ++i) queue_.Push({.mux_id = 1, .op = op, .payload = AsBytes(block)});
    for (int i = 0; i < 30; ++i) Write();
    queue_.Push(Data(2, "small"));
    const std::vector<uint64_t> ids = WriteAll();
    EXPECT_EQ(op == Op::kResponse ? ids.front() : ids.back(), 2u);
    EXPECT_EQ(queue_.large_bytes(Lane::kResponse), 0u);
  }
}

TEST_F(OutputLanes, AFewResponsesPassABacklogOfResponsesThatHaveMoreTime) {
  const std::string block(32 << 10, 'b');
  const auto respond = [&](uint64_t id, int count, std::chrono::seconds timeout) {
    for (int i = 0; i < count; ++i) {
      queue_.set_response_deadline(TimePoint(timeout));
      queue_.SetDeadline(
          queue_.Push({.mux_id = id, .op = Op::kResponse, .payload = AsBytes(block)}), {id, false},
          TimePoint(timeout), TimePoint());
    }
  };
  respond(1, 100, std::chrono::seconds(60));
  for (int i = 0; i < 30; ++i) Write();
  respond(2, 100, std::chrono::seconds(3));
  queue_.Push(Data(3, "small"));
  const std::vector<uint64_t> ids = WriteAll();
  EXPECT_EQ(ids.front(), 2u);
  EXPECT_LE(std::find(ids.begin(), ids.end(), 3) - ids.begin(), 32);
}

TEST_F(OutputLanes, ALaneAndABacklogOfResponsesShareTheLinkEqually) {
  const std::string block(40'000, 'b');
  PushFragments(2, 100, OutputQueue::kNormal, block.size());
  for (int i = 0; i < 100; ++i)
    queue_.Push({.mux_id = 1, .op = Op::kResponse, .payload = AsBytes(block)});
  const std::vector<uint64_t> ids = WriteAll();
  EXPECT_NEAR(static_cast<double>(std::count(ids.begin(), ids.begin() + 100, 2)), 50, 3);
}

TEST_F(OutputLanes, ALaneGetsHalfBesideResponsesUnlessItHasMoreTime) {
  const std::string block(40'000, 'b');
  for (const auto& [timeout, percent] : {std::pair(1, 50), std::pair(60, 12)}) {
    queue_.SetDeadline(
        queue_.PushToLane(Fragmenter({.mux_id = 2, .op = Op::kResponse},
                                     pool_->Take(100 * block.size()), block.size(), *pool_),
                          OutputQueue::kNormal, {2, false}),
        {2, false}, TimePoint(std::chrono::seconds(timeout)), TimePoint());
    for (int i = 0; i < 100; ++i) {
      queue_.SetDeadline(queue_.Push({.mux_id = 1, .op = Op::kResponse, .payload = AsBytes(block)}),
                         {1, false}, TimePoint(std::chrono::seconds(1)), TimePoint());
    }
    const std::vector<uint64_t> ids = WriteAll();
    EXPECT_NEAR(static_cast<double>(std::count(ids.begin(), ids.begin() + 100, 2)), percent, 3);
  }
}

TEST_F(OutputLanes, SmallMessagesAndABacklogOfResponsesShareTheLinkEqually) {
  const std::string block(40'000, 'b'), small(4'000, 's');
  for (int i = 0; i < 2000; ++i) queue_.Push(Data(2, small));
  for (int i = 0; i < 200; ++i)
    queue_.Push({.mux_id = 1, .op = Op::kResponse, .payload = AsBytes(block)});
  const std::vector<uint64_t> ids = WriteAll();
  EXPECT_NEAR(static_cast<double>(std::count(ids.begin(), ids.begin() + 1100, 1)), 100, 3);
}

TEST_F(OutputLanes, LanesOfAClassTakeTurns) {
  PushFragments(1, 3);
  PushFragments(2, 3);
  PushFragments(3, 1);
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{1, 2, 3, 1, 2, 1, 2}));
}

TEST_F(OutputLanes, TurnsAreSharedByBytes) {
  PushFragments(1, 40, OutputQueue::kNormal, 60'000);
  PushFragments(2, 60, OutputQueue::kNormal, 40'000);
  std::map<uint64_t, size_t> bytes;
  for (int i = 0; i < 50; ++i) {
    const std::vector<uint64_t> ids = Write();
    bytes[ids[0]] += ids[0] == 1 ? 60'000 : 40'000;
    const auto [least, most] = std::minmax(bytes[1], bytes[2]);
    EXPECT_LE(most - least, 3 * OutputQueue::kBatchBytes);
  }
}

TEST_F(OutputLanes, LanesOfAHigherClassLeaveFirst) {
  PushFragments(1, 2, OutputQueue::kBulk);
  PushFragments(2, 2, OutputQueue::kUrgent);
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{2, 2, 1, 1}));
}

// However much of others there is, a lane and every class get their turn.
TEST_F(OutputLanes, NothingStarves) {
  const std::string batch(kLaneFragment, 'n');
  PushFragments(1, 1, OutputQueue::kBulk);
  queue_.Push(Data(2, "bulk"), OutputQueue::kBulk);
  std::vector<uint64_t> first;
  for (int i = 0; i < 20; ++i) {
    queue_.Push(Data(3, batch), OutputQueue::kUrgent);
    for (const uint64_t id : Write()) first.push_back(id);
  }
  for (const uint64_t waits : {1, 2}) {
    const auto at = std::find(first.begin(), first.end(), waits) - first.begin();
    EXPECT_LE(static_cast<size_t>(at), OutputQueue::kPatience / kLaneFragment + 3) << waits;
  }
}

TEST_F(OutputLanes, LaneBeginsWhenWhatWentBeforeHasLeft) {
  const std::string batch(kLaneFragment, 'n');
  for (uint32_t i = 0; i < 12; ++i) queue_.Push(Data(7, batch), OutputQueue::kNormal);
  queue_.Push(Data(1, "before"));
  PushFragments(1, 2);
  for (int i = 0; i < 30; ++i) queue_.Push(Data(8, batch), OutputQueue::kNormal);
  std::vector<uint64_t> order;
  for (const uint64_t id : WriteAll()) {
    if (id == 1) order.push_back(order.size());
  }
  EXPECT_EQ(order.size(), 3u);
}

TEST_F(OutputLanes, LargePayload_IsCutWhenItIsItsTurn) {
  PushLarge(1, 4 << 20);
  EXPECT_EQ(queue_.bytes(), size_t{4} << 20);
  EXPECT_EQ(pool_->Stats().taken, 1u);  // nothing but the payload itself
  for (int i = 0; i < 10; ++i) {
    EXPECT_LE(queue_.StartWrite().size(), OutputQueue::kBatchBytes);
    queue_.FinishWrite();
    EXPECT_EQ(pool_->Stats().bytes_in_use, size_t{4} << 20);
  }
  EXPECT_EQ(queue_.bytes(), (size_t{4} << 20) - 10 * kLaneFragment);
  EXPECT_EQ(counters_.messages_out.Get(), 10u);
  EXPECT_EQ(WriteAll().size(), (size_t{4} << 20) / kLaneFragment - 10 + 1);
  EXPECT_EQ(queue_.bytes(), 0u);
  EXPECT_EQ(pool_->Stats().bytes_in_use, 0u);
}

TEST_F(OutputLanes, SmallFragments_ShareAWrite) {
  PushLarge(1, 100'000, 0, OutputQueue::kNormal, 1000);
  const size_t first = Write().size();
  EXPECT_GT(first, 50u);
  EXPECT_EQ(Write().size(), 100 - first);
  EXPECT_FALSE(queue_.has_lanes());
}

TEST_F(OutputLanes, LargePayloads_TakeTurns) {
  PushLarge(1, 3 * kLaneFragment);
  PushLarge(2, 2 * kLaneFragment);
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{1, 2, 1, 2, 1}));
}

TEST_F(OutputLanes, RequestsOfSimilarSizeLeaveOldestFirst) {
  PushRequest(1, 4 * kLaneFragment);
  PushRequest(2, 3 * kLaneFragment);
  PushRequest(3, 3 * kLaneFragment);
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{1, 1, 1, 1, 2, 2, 2, 3, 3, 3}));
}

TEST_F(OutputLanes, MuchSmallerRequestOvertakes) {
  for (uint64_t id = 1; id <= 3; ++id) PushRequest(id, 50 * kLaneFragment);
  PushRequest(4, 2 * kLaneFragment);
  const std::vector<uint64_t> order = WriteAll();
  EXPECT_EQ(std::vector(order.begin(), order.begin() + 5), (std::vector<uint64_t>{1, 4, 1, 4, 1}));
}

TEST_F(OutputLanes, StreamsAndRequestsShareByTheirNumbersButStreamsGetAtLeastHalf) {
  for (const auto& [requests, streams, share] :
       {std::tuple(20, 1, 0.5), {2, 8, 0.2}, {1, 1, 0.5}}) {
    for (int i = 1; i <= requests; ++i) PushRequest(static_cast<uint64_t>(i), 130 * kLaneFragment);
    for (int i = 1; i <= streams; ++i)
      PushLarge(100 + static_cast<uint64_t>(i), 130 * kLaneFragment);
    int of_requests = 0;
    for (int i = 0; i < 200; ++i) of_requests += Write().front() < 100 ? 1 : 0;
    EXPECT_NEAR(of_requests / 200.0, share, 0.03) << requests << " " << streams;
    queue_.Clear();
  }
}

TEST_F(OutputLanes, LinesThatWaitForAPlaceTakeTurns) {
  OutputQueue queue(*pool_, counters_, {.most_incomplete = 5});
  for (uint16_t id = 1; id <= 5; ++id) {
    queue.set_line(OutputQueue::LineOf(id, nullptr, Priority::kDefault));
    queue.PushToLane(
        Fragmenter({.mux_id = id, .op = Op::kRequest}, pool_->Take(80'000), kLaneFragment, *pool_),
        OutputQueue::kNormal, {id, true});
  }
  std::vector<uint64_t> ids;
  for (; queue.CanStartWrite(); queue.FinishWrite()) {
    for (const SentMessage& sent : Unmerge(queue.StartWrite())) {
      if (!HasMore(sent)) ids.push_back(sent.mux_id);
    }
  }
  EXPECT_EQ(ids, (std::vector<uint64_t>{1, 2, 3, 4, 5}));
}

TEST_F(OutputLanes, PeerNeverHasMoreIncompletePayloadsThanItAllows) {
  constexpr size_t kAllowed = 9;
  OutputQueue queue(*pool_, counters_, {.most_incomplete = kAllowed});
  testing::Random random(2);
  std::set<uint64_t> incomplete;
  size_t pushed = 0, completed = 0, most = 0;
  for (uint64_t id = 1; id <= 300 || queue.CanStartWrite(); ++id) {
    if (id <= 300) {
      const Message message{.mux_id = id, .op = random.OneIn(2) ? Op::kRequest : Op::kMuxClientMsg};
      for (int i = message.op == Op::kRequest ? 1 : 2; i > 0; --i, ++pushed) {
        queue.PushToLane(
            Fragmenter(message, pool_->Take(70'000 << random.Below(3)), kLaneFragment, *pool_),
            static_cast<Class>(id % 4), {id, true});
      }
    }
    for (const SentMessage& sent : Unmerge(queue.StartWrite())) {
      HasMore(sent) ? void(incomplete.insert(sent.mux_id))
                    : void(completed += incomplete.erase(sent.mux_id));
      most = std::max(most, incomplete.size());
    }
    queue.FinishWrite();
  }
  EXPECT_EQ(completed, pushed);
  EXPECT_LT(most, kAllowed);
  EXPECT_GT(most, 4u);
}

TEST_F(OutputLanes, PauseAfterTheLastMessageWasDroppedIsNoSampleOfTheRate) {
  TimePoint now(std::chrono::hours(1));
  for (uint64_t id = 1; id <= 10; ++id) {
    PushRequest(id, 2 * kLaneFragment);
    queue_.StartWrite();
    queue_.OnSlowWrite(now += std::chrono::seconds(1));
    queue_.FinishWrite();
    queue_.DropLane({id, true});
  }
  EXPECT_FALSE(queue_.IsSaturated(now));
}

TEST_F(OutputLanes, WhatFollowsALargePayload_StaysBehindIt) {
  PushLarge(1, 2 * kLaneFragment, 0);
  queue_.PushToLane(Data(1, "a", 1), OutputQueue::kNormal, {1, true});
  queue_.PushToLane(Data(1, "b", 2), OutputQueue::kNormal, {1, true});
  PushLarge(1, 2 * kLaneFragment, 3);
  queue_.PushToLane(Data(1, "c", 4), OutputQueue::kNormal, {1, true});
  std::vector<uint32_t> numbers;
  while (queue_.CanStartWrite()) {
    for (const SentMessage& message : Unmerge(queue_.StartWrite())) numbers.push_back(message.seq);
    queue_.FinishWrite();
  }
  EXPECT_EQ(numbers, (std::vector<uint32_t>{0, 0, 1, 2, 3, 3, 4}));
}

TEST_F(OutputLanes, LargePayload_HasLeftWithItsLastFragment) {
  const MuxDirection from{1, true};
  const std::string payload(2 * kLaneFragment, 'x');
  const OutputQueue::Ticket ticket = queue_.PushToLane(
      Fragmenter(Data(1, payload), Buffer::CopyOf(payload), kLaneFragment, *pool_),
      OutputQueue::kNormal, from);
  queue_.PushToLane(Data(1, "behind"), OutputQueue::kNormal, from);
  Write();
  EXPECT_FALSE(queue_.HasLeft(ticket, from));
  Write();
  EXPECT_TRUE(queue_.HasLeft(ticket, from));
}

TEST_F(OutputLanes, DroppedLargePayload_GivesItsBytesBack) {
  PushLarge(1, 4 << 20);
  Write();
  queue_.DropLane({1, true});
  EXPECT_EQ(queue_.bytes(), 0u);
  EXPECT_EQ(pool_->Stats().bytes_in_use, 0u);
  PushLarge(1, 4 << 20);
  queue_.Clear();
  EXPECT_EQ(queue_.bytes(), 0u);
  EXPECT_EQ(pool_->Stats().bytes_in_use, 0u);
}

TEST_F(OutputLanes, DroppedLane_GivesItsBytesBack) {
  PushFragments(1, 3);
  PushFragments(2, 1);
  queue_.DropLane({1, true});
  queue_.DropLane({5, true});  // there is none
  EXPECT_FALSE(queue_.NeedsLane({1, true}));
  EXPECT_EQ(WriteAll(), (std::vector<uint64_t>{2}));
  EXPECT_EQ(queue_.bytes(), 0u);
  EXPECT_EQ(pool_->Stats().bytes_in_use, 0u);
  EXPECT_FALSE(queue_.CanStartWrite());
}

TEST_F(OutputLanes, DropDuringAWrite_LeavesWhatTheWriterHas) {
  PushFragments(1, 2);
  const MutableBytes writing = queue_.StartWrite();
  queue_.DropLane({1, true});
  EXPECT_EQ(Unmerge(writing).size(), 1u);
  EXPECT_GT(queue_.bytes(), 0u);
  queue_.FinishWrite();
  EXPECT_EQ(queue_.bytes(), 0u);
  EXPECT_FALSE(queue_.CanStartWrite());
}

TEST_F(OutputLanes, Ticket_IsOfItsOwnLane) {
  const MuxDirection from{1, true};
  const OutputQueue::Ticket first =
      queue_.PushToLane(Data(1, std::string(kLaneFragment, 'x')), OutputQueue::kNormal, from);
  EXPECT_FALSE(queue_.HasLeft(first, from));
  Write();
  EXPECT_TRUE(queue_.HasLeft(first, from));
  PushFragments(1, 1);  // another lane
  EXPECT_TRUE(queue_.HasLeft(first, from));
}

TEST_F(OutputLanes, Clear_DropsLanesToo) {
  PushFragments(1, 3);
  queue_.Push(Data(2, "small"));
  queue_.Clear();
  EXPECT_FALSE(queue_.CanStartWrite());
  EXPECT_FALSE(queue_.has_lanes());
  EXPECT_EQ(queue_.bytes(), 0u);
}

// What each mux sends arrives in order and once, whatever the classes, lanes and drops around it.
TEST_F(OutputLanes, RandomUse_KeepsTheOrderOfEachMux) {
  testing::Random random(4);
  const std::string payload(70'000, 'r');
  std::map<uint64_t, uint32_t> sent, received;
  bool writing = false;
  std::vector<SentMessage> with_writer;
  const auto finish = [&] {
    queue_.FinishWrite();
    writing = false;
    for (const SentMessage& message : with_writer) {
      ASSERT_EQ(message.seq, received[message.mux_id]) << "mux " << message.mux_id;
      if (!HasMore(message)) ++received[message.mux_id];
    }
  };
  for (int step = 0; step < 20'000; ++step) {
    if (random.OneIn(2)) {
      const uint64_t id = 1 + random.Below(9);
      const auto of = static_cast<Class>(1 + id % 3);
      const MuxDirection from{id, true};
      const size_t size = random.OneIn(20) ? 40'000 + random.Below(30'000) : random.Below(300);
      const Message message = Data(id, std::string_view(payload).substr(0, size), sent[id]++);
      if (size >= 65'000) {
        queue_.PushToLane(
            Fragmenter(message, Buffer::CopyOf(message.payload), 20'000 + id * 7'000, *pool_), of,
            from);
      } else if (size >= 40'000 || queue_.NeedsLane(from)) {
        queue_.PushToLane(message, of, from);
      } else {
        queue_.Push(message, of);
      }
    } else if (!writing && queue_.CanStartWrite()) {
      with_writer = Unmerge(queue_.StartWrite());
      writing = true;
    } else if (writing) {
      finish();
    }
  }
  if (writing) finish();
  while (queue_.CanStartWrite()) {
    with_writer = Unmerge(queue_.StartWrite());
    finish();
  }
  EXPECT_EQ(sent, received);
  EXPECT_EQ(queue_.bytes(), 0u);
}

}  // namespace
}  // namespace grid
