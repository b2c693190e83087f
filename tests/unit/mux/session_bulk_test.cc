// The extensions bulk and batches: attachments, Splits and shared checksums.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "grid/mux/link_rate.h"
#include "serialization/split.h"
#include "tests/unit/mux/session_fixture.h"

namespace grid::test {
namespace {

constexpr uint32_t kUsualTail = 64 << 10;
constexpr Extensions kWithBulk{.credits = 1,
                               .fragments = kUsualTail,
                               .status = 1,
                               .bulk = 8 * kUsualTail,
                               .batches = 1,
                               .unchecked = 1};

std::string RandomText(size_t size) {
  std::mt19937 random(static_cast<uint32_t>(size));
  std::string text(size, '\0');
  for (char& c : text) c = static_cast<char>(random());
  return text;
}

class SessionBulk : public PairTest {
 protected:
  SessionBulk() : PairTest(With(kWithBulk)) {
    b_.host.mode = TestHost::Mode::kHold;
    b_.host.on_meta = [this](const CallMeta&) {
      if (b_.session.attachment() != nullptr) arrived_ = *b_.session.attachment();
    };
  }

  // `bytes` must outlive the sessions.
  uint64_t Send(std::string_view payload, std::string_view bytes, bool unchecked = false) {
    Buffer message = Buffer::CopyOf(payload);
    const Attachment attachment(AsBytes(bytes), [count = released_] { ++*count; });
    message.Attach(unchecked ? attachment.Unchecked() : attachment);
    return a_.session
        .StartCall({.handler = kSingle, .payload = std::move(message), .deadline = now_ + 10s},
                   &probes_.emplace_back(), now_)
        .value();
  }
  int Released() {
    a_.session.ReleaseAttachments();
    return *released_;
  }

  const std::string large_ = RandomText(1 << 20);
  const std::shared_ptr<int> released_ = std::make_shared<int>(0);
  std::deque<CallProbe> probes_;
  Attachment arrived_;
};

TEST_F(SessionBulk, AttachmentsOfAnySize_ArriveAligned_BesidePayloadsOfAnySize) {
  int sent = 0;
  for (const size_t attached :
       {1u, 4096u, 16'383u, 16'384u, kUsualTail, kUsualTail + 1, 1u << 20}) {
    for (const size_t size : {0u, 3u, kUsualTail + 1, 300'000u}) {
      const std::string payload = RandomText(size);
      Send(payload, std::string_view(large_).substr(0, attached));
      Pump();
      ASSERT_EQ(b_.host.requests.size(), static_cast<size_t>(++sent)) << attached << " " << size;
      EXPECT_TRUE(b_.host.requests.back().payload == payload);
      EXPECT_TRUE(arrived_.text() == large_.substr(0, attached));
      EXPECT_TRUE(attached < BufferPool::kAlignment ||
                  reinterpret_cast<uintptr_t>(arrived_.data()) % BufferPool::kAlignment == 0);
      EXPECT_EQ(Released(), sent);
      EXPECT_EQ(a_.session.output_bytes(), 0u);
    }
  }
  EXPECT_EQ(a_.counters.bytes_out.Get(), b_.counters.bytes_in.Get());
  EXPECT_EQ(b_.DroppedInAll(), 0u);
}

TEST_F(SessionBulk, AnAttachmentThatOutgrowsItsFirstMemory_ArrivesWhole) {
  const std::string huge = RandomText((9 << 20) + 1);
  Send("", huge);
  Pump();
  EXPECT_TRUE(arrived_.text() == huge);
  EXPECT_EQ(reinterpret_cast<uintptr_t>(arrived_.data()) % BufferPool::kAlignment, 0u);
}

TEST_F(SessionBulk, TheTailIsWrittenFromTheCallersMemory_AndReadIntoTheAttachment) {
  Send("", large_);
  std::vector<const uint8_t*> places;
  for (size_t offset = 0; a_.session.CanStartWrite();) {
    const BytesView head = a_.session.StartWrite(), tail = a_.session.writing_tail();
    ASSERT_EQ(tail.data(), AsBytes(large_).data() + offset);
    size_t head_bytes = 0;
    const MutableBytes room = b_.session.RoomForTail(head, head.size() + tail.size(), &head_bytes);
    // The first fragment is what makes the receiver take memory.
    ASSERT_EQ(room.size(), offset == 0 ? 0 : tail.size());
    if (offset != 0) {
      EXPECT_EQ(head_bytes, head.size());
      std::copy(tail.begin(), tail.end(), room.begin());
      places.push_back(room.data() - offset);
    }
    b_.session.OnSplitMessage(head, offset == 0 ? tail : room, now_);
    offset += tail.size();
    a_.session.FinishWrite();
  }
  EXPECT_TRUE(arrived_.text() == large_);
  ASSERT_FALSE(places.empty());
  for (const uint8_t* place : places) EXPECT_EQ(place, arrived_.data());
}

TEST_F(SessionBulk, ACancelledAttachment_IsReleasedOnlyAfterItsWrite_AndNeverInsideTheSession) {
  const uint64_t writing = Send("a", large_), waiting = Send("b", large_);
  ASSERT_TRUE(a_.session.CanStartWrite());
  a_.session.StartWrite();
  a_.session.CancelCall(waiting);
  a_.session.CancelCall(writing);
  EXPECT_EQ(*released_, 0);
  EXPECT_EQ(Released(), 1);
  a_.session.FinishWrite();
  EXPECT_EQ(Released(), 2);
}

TEST_F(SessionBulk, AChangedByteOfTheHeadOrTheTail_NeverReachesAHandler) {
  Send("", std::string_view(large_).substr(0, 20'000));
  const std::string split = a_.TakeOutput().at(0);
  for (size_t at = 0; at < split.size(); at += at < 64 ? 1 : 997) {
    SessionEndpoint receiver(With(kWithBulk), &now_);
    std::string changed = split;
    changed[at] = static_cast<char>(changed[at] ^ 0x04);
    receiver.session.OnMessage(AsBytes(changed), now_);
    EXPECT_TRUE(receiver.host.requests.empty()) << at;
    if (at > 64) {
      EXPECT_EQ(receiver.host.ends.at(0).why, SessionEnd::kBadChecksum);
    }
  }
}

TEST_F(SessionBulk, ABatchHasOneChecksum_WhichCoversAllItsMessages) {
  for (const int calls : {1, 5}) {
    for (int i = 0; i < calls; ++i) ASSERT_TRUE(a_.Call(&probes_.emplace_back(), "hello").ok());
    std::string batch = a_.TakeOutput().at(0);
    Message outer, inner;
    BytesView rest, one;
    ASSERT_EQ(DecodeMessage(AsBytes(batch), &outer, &rest), DecodeError::kOk);
    EXPECT_EQ(outer.op, calls == 1 ? Op::kRequest : Op::kMerged);
    EXPECT_NE(outer.flags & kFlagCrc, 0);
    for (MergedReader reader(outer.seq, rest); reader.Next(&one);) {
      ASSERT_EQ(DecodeMessage(one, &inner), DecodeError::kOk);
      EXPECT_EQ(inner.flags & kFlagCrc, 0);
    }
    batch[batch.rfind("hello")] = 'j';
    SessionEndpoint receiver(With(kWithBulk), &now_);
    receiver.session.OnMessage(AsBytes(batch), now_);
    EXPECT_TRUE(receiver.host.requests.empty());
    EXPECT_EQ(receiver.host.ends.at(0).why, SessionEnd::kBadChecksum);
  }
}

TEST_F(SessionBulk, SmallCallWaitsForOneFragmentAndLeavesTheirSizeAlone) {
  for (int i = 0; i < 8; ++i) Send("", large_);
  const auto write = [&] {
    EXPECT_TRUE(a_.session.CanStartWrite());
    a_.session.StartWrite();
    const size_t tail = a_.session.writing_tail().size();
    a_.session.FinishWrite();
    return tail;
  };
  EXPECT_EQ(write(), kUsualTail);
  while (write() < kWithBulk.bulk) ASSERT_FALSE(HasFailure());
  ASSERT_TRUE(a_.Call(&probes_.emplace_back(), "small").ok());
  EXPECT_EQ(write(), 0u);
  EXPECT_GT(std::max(write(), write()), 4 * kUsualTail);
}

TEST_F(SessionBulk, SmallAttachmentsShareABatchAndLeaveItTogetherWithTheirPayloads) {
  const std::string_view block = std::string_view(large_).substr(0, 4096);
  std::vector<uint64_t> calls;
  for (const char* name : {"a", "b", "c"}) calls.push_back(Send(name, block));
  EXPECT_EQ(Released(), 3);
  a_.session.CancelCall(calls[1]);
  const std::vector<std::string> output = a_.TakeOutput();
  ASSERT_EQ(output.size(), 1u);
  b_.session.OnMessage(AsBytes(output[0]), now_);
  ASSERT_EQ(b_.host.requests.size(), 2u);
  EXPECT_EQ(b_.host.requests[1].payload, "c");
  EXPECT_EQ(b_.counters.messages_in.Get(), 4u);
}

TEST_F(SessionBulk, AttachmentsOfSeveralCallsShareAWriteUpToTheSizeOfAFragment) {
  for (int i = 0; i < 4; ++i) Send("", large_);
  Pump();
  for (int i = 0; i < 20; ++i) Send("name", std::string_view(large_).substr(0, 20'000));
  for (int i = 0; i < 20; ++i) Send("name", std::string_view(large_).substr(0, 60'000));
  for (int i = 0; i < 2; ++i) Send("name", large_);
  size_t writes = 0;
  for (; a_.session.CanStartWrite(); ++writes, a_.session.FinishWrite()) {
    a_.session.StartWrite();
    a_.session.Gather();
    size_t bytes = 0;
    for (const MessageParts& message : a_.session.writing_parts()) {
      bytes += message.size();
      b_.session.OnMessage(AsBytes(std::string(AsText(message.head)).append(AsText(message.tail))),
                           now_);
    }
    EXPECT_LT(bytes, kWithBulk.bulk + 2 * kUsualTail);
  }
  EXPECT_EQ(b_.host.requests.size(), 46u);
  EXPECT_LT(writes, 15u);
}

TEST_F(SessionBulk, OnlyTheBytesOfAnUncheckedAttachmentGoWithoutAChecksum) {
  const auto ends_with = [&](const Extensions& of_receiver, bool changes_head) {
    Send("", std::string_view(large_).substr(0, 20'000), /*unchecked=*/true);
    std::string split = a_.TakeOutput().at(0);
    split[changes_head ? 14 : split.size() - 1] ^= 1;
    SessionEndpoint receiver(With(of_receiver), &now_);
    receiver.session.OnMessage(AsBytes(split), now_);
    return !receiver.host.ends.empty() && receiver.host.ends[0].why == SessionEnd::kBadChecksum;
  };
  Extensions insists = kWithBulk;
  insists.unchecked = 0;
  EXPECT_FALSE(ends_with(kWithBulk, /*changes_head=*/false));
  EXPECT_TRUE(ends_with(kWithBulk, /*changes_head=*/true));
  EXPECT_TRUE(ends_with(insists, /*changes_head=*/false));
}

// The size that fragments end up with if each takes `per_usual` for every kUsualTail bytes.
size_t SettledSplitSize(Duration per_usual) {
  SplitSize size(kUsualTail, 8 * kUsualTail);
  LinkRate rate;
  TimePoint now = kStart;
  for (int i = 0; i < 1'000; ++i) {
    const size_t bytes = size.At(rate, now);
    size.OnWrite(bytes, now);
    rate.OnWrite(bytes);
    if (i < 3) continue;  // the kernel takes the first few at once
    now += per_usual * static_cast<int>(bytes / kUsualTail);
    size.OnSlowWrite(now);
    rate.OnSlowWrite(now);
  }
  return size.At(rate, now);
}

TEST(SplitSizeTest, FragmentTakesHalfAMillisecondOnTheWire) {
  EXPECT_EQ(SettledSplitSize(50ms), kUsualTail);
  EXPECT_EQ(SettledSplitSize(600us), kUsualTail);
  EXPECT_EQ(SettledSplitSize(120us), 4 * kUsualTail);
  EXPECT_EQ(SettledSplitSize(20us), 8 * kUsualTail);
}

// --- Against hand-made fragments ---

class SessionBulkWire : public WireTest {
 protected:
  SessionBulkWire() : WireTest(Limited()) {}

  static SessionConfig Limited() {
    SessionConfig config = With(kWithBulk);
    config.reassembly = {.max_payload_bytes = 1000, .max_reassembly_bytes = 1500};
    return config;
  }
  void Fragment(std::string_view bytes, const ExtensionFields& fields, uint64_t id = 1,
                Op op = Op::kRequest) {
    ReceiveWith({.mux_id = id,
                 .deadline_ms = 5000,
                 .handler = op == Op::kRequest ? kSingle : kStreamOne,
                 .op = op,
                 .payload = AsBytes(bytes)},
                fields);
  }
  void ExpectRefusal(Drop why, uint64_t count = 1) {
    EXPECT_EQ(SentOne().op, Op::kMuxConnectError);
    EXPECT_EQ(end_->Dropped(why), count);
    EXPECT_TRUE(host().requests.empty() && host().streams.empty() && host().ends.empty());
  }
};

TEST_F(SessionBulkWire, AnAttachmentThatIsNotAsAnnounced_IsRefused) {
  Fragment("abc", {.attachment_bytes = 4});
  ExpectRefusal(Drop::kBadFragment);
  Fragment("abc", {.attachment_bytes = 2}, 2);
  ExpectRefusal(Drop::kBadFragment, 2);
  Fragment("abc", {.attachment_bytes = 3}, 3, Op::kConnectMux);
  ExpectRefusal(Drop::kBadFragment, 3);
  session().ReleaseAttachments();
  EXPECT_TRUE(session().Idle());
  EXPECT_EQ(end_->pool->Stats().bytes_in_use, 0u);
}

TEST_F(SessionBulkWire, IncompleteAttachmentsAreLimited_AndEndAtTheirDeadline) {
  Fragment("a", {.more = true, .attachment_bytes = UINT64_MAX});
  ExpectRefusal(Drop::kPayloadTooBig);
  Fragment(std::string(900, 'a'), {.more = true, .attachment_bytes = 1000}, 2);
  Fragment(std::string(900, 'a'), {.more = true, .attachment_bytes = 1000}, 3);
  ExpectRefusal(Drop::kReassemblyLimit);
  Advance(5s);
  session().ReleaseAttachments();
  EXPECT_TRUE(session().Idle());
  EXPECT_EQ(end_->pool->Stats().bytes_in_use, 0u);
}

TEST_F(SessionBulkWire, PayloadAndAttachmentShareTheLimit) {
  Fragment(std::string(1000, 'a'), {.more = true, .attachment_bytes = 1000});
  Fragment("b", {.offset = 1000});
  ExpectRefusal(Drop::kPayloadTooBig);
}

TEST_F(SessionBulkWire, AnnouncementsAlone_CannotFillThePool) {
  Restart(With(kWithBulk));
  Fragment("abcd", {.more = true, .payload_bytes = 1 << 30});
  Fragment("abcd", {.more = true, .attachment_bytes = 1 << 30}, 2);
  EXPECT_LE(end_->pool->Stats().bytes_in_use, 16u << 10);
  const std::string first(8 << 10, 'a');
  for (uint64_t id = 3; id < 1000; ++id) {
    Fragment(first, {.more = true, .attachment_bytes = id % 2 << 20, .payload_bytes = 1 << 20}, id);
  }
  EXPECT_LE(end_->pool->Stats().bytes_in_use, BufferPoolOptions().budget_bytes / 4);
  EXPECT_EQ(end_->DroppedInAll(), 0u);
}

TEST_F(SessionBulkWire, PayloadAnnouncedAboveTheLimit_IsRefusedAtOnce) {
  Restart(With(kWithBulk));
  Fragment("abcd", {.more = true, .payload_bytes = uint64_t{1} << 40});
  ExpectRefusal(Drop::kPayloadTooBig);
}

TEST_F(SessionBulkWire, Announcements_LeaveHalfOfThePoolFree) {
  Restart(With(kWithBulk));
  // As if the announcements of other connections held it. Its pages are never touched.
  const Buffer held = end_->pool->Take(end_->pool->budget() / 2);
  const size_t before = end_->pool->Stats().bytes_in_use;
  Fragment(std::string(8 << 10, 'a'), {.more = true, .payload_bytes = 1 << 20});
  EXPECT_LE(end_->pool->Stats().bytes_in_use - before, 32u << 10);
  EXPECT_EQ(end_->DroppedInAll(), 0u);
}

TEST_F(SessionBulkWire, ASplitOfAnythingButAFragment_EndsTheConnection) {
  Buffer inner;
  ReceiveBytes(Encoded(SplitHeadOf({.op = Op::kPing, .payload = AsBytes("x")}, &inner)) + "x");
  EXPECT_EQ(host().ends.at(0).why, SessionEnd::kMalformedMessage);
}

TEST_F(SessionBulkWire, WithoutTheExtension_ASplitIsAnUnknownOp) {
  Restart(With({.fragments = kUsualTail}));
  Receive({.op = Op::kSplit});
  EXPECT_EQ(end_->Dropped(Drop::kUnknownOp), 1u);
  EXPECT_TRUE(host().ends.empty());
}

}  // namespace
}  // namespace grid::test
