// OutputQueue: large messages in their lanes.
#include <algorithm>
#include <chrono>
#include <utility>

#include "grid/base/invariant.h"
#include "grid/mux/output_queue.h"

namespace grid {
namespace {

// Lanes that are kept for their memory.
constexpr size_t kIdleLanes = 64;

}  // namespace

OutputQueue::Ticket OutputQueue::PushToLane(const Message& message, Class of, MuxDirection from) {
  Lane& lane = LaneOf(from, of, message.op, message.seq, message.payload.size());
  Pushed(lane.batches.Push(message, pool_), LanesLevel(lane.of));
  return {.position = ++lane.pushed, .lane = lane.serial};
}

OutputQueue::Ticket OutputQueue::PushToLane(Fragmenter message, Class of, MuxDirection from) {
  Lane& lane = LaneOf(from, of, message.op(), message.seq(), message.left());
  Waits(message.left(), LanesLevel(lane.of));
  AddLarge(lane, message.left());
  lane.batches.Close();
  lane.large.PushBack({std::move(message), lane.batches.pushed()});
  return {.position = ++lane.pushed, .lane = lane.serial};
}

// The other arguments are for a new lane, and describe its first message.
Lane& OutputQueue::LaneOf(MuxDirection from, Class of, Op op, uint32_t seq, size_t size) {
  std::unique_ptr<Lane>& lane = lanes_[from];
  if (lane != nullptr) return *lane;
  if (idle_lanes_.empty()) {
    lane = std::make_unique<Lane>();
  } else {
    lane = std::move(idle_lanes_.back());
    idle_lanes_.pop_back();
  }
  lane->from = from;
  lane->serial = ++lanes_opened_;
  lane->kind = Lane::KindOf(op);
  lane->of = of;
  lane->seq = seq;
  lane->size = size;
  lane->deadline = TimePoint::max();
  lane->begun = false;
  lane->sent = 0;
  lane->after = queues_[of].pushed();
  lane->pushed = lane->left = 0;
  lane->line = line_;
  schedules_[of].Add(*lane, line_.has_value() ? &lines_[*line_] : nullptr);
  return *lane;
}

void OutputQueue::CloseLane(Lane& lane) {
  if (lane.begun) {
    lane.flow->slowdown =
        static_cast<double>(written_ - lane.begun_at) / static_cast<double>(lane.sent);
    lane.flow->slowdown_period = busy_period_;
  }
  schedules_[lane.of].Remove(lane);
  if (lane.line.has_value() && lane.flow->lanes.empty()) lines_.erase(*lane.line);
  if (schedules_[lane.of].empty()) waiting_ &= ~(1u << LanesLevel(lane.of));
  const auto found = lanes_.find(lane.from);
  if (idle_lanes_.size() < kIdleLanes) idle_lanes_.push_back(std::move(found->second));
  lanes_.erase(found);
}

void OutputQueue::DropLane(MuxDirection from, TimePoint now) {
  if (!has_lanes()) return;
  const auto found = lanes_.find(from);
  if (found != lanes_.end()) Discard(*found->second, now);
}

void OutputQueue::Discard(Lane& lane, TimePoint now) {
  if (lane.kind != Lane::kStream && lane.deadline <= now) {
    lane.flow->standing.OnExpired(lane.deadline - lane.since);
    if (lane.begun) lateness_.OnExpired(lane.deadline - lane.since, now);
  }
  ClearLane(lane);
  CloseLane(lane);
  EndBusyPeriodIfIdle();
}

void OutputQueue::ClearLane(Lane& lane) {
  internal::Deduct(bytes_, lane.batches.Clear());
  for (; !lane.large.empty(); lane.large.DropFront()) {
    const size_t bytes = lane.large.front().cut.left();
    internal::Deduct(bytes_, bytes);
    SubtractLarge(lane, bytes);
    Retire(lane.large.front());
  }
  counters_.output_bytes.Set(bytes_);
}

void OutputQueue::AddLarge(const Lane& lane, size_t bytes) {
  large_bytes_[lane.kind] += bytes;
  counted_large_[lane.kind] += std::min(bytes, config_.most_counted);
}

void OutputQueue::SubtractLarge(const Lane& lane, size_t bytes) {
  internal::Deduct(large_bytes_[lane.kind], bytes);
  internal::Deduct(counted_large_[lane.kind], std::min(bytes, config_.most_counted));
}

// The message leaves its lane, but the writer may still read from it.
void OutputQueue::Retire(Lane::Large& large) {
  if (large.last_write == write_number_) return finished_.push_back(std::move(large.cut));
  ReleaseLater(large.cut.TakePayload());
}

// Of the next Split. The receiver has no memory yet for a first fragment, and so has to copy it.
size_t OutputQueue::FragmentBytes(const Fragmenter& cut) const {
  const SplitSize& size = config_.split_size;
  return std::min(cut.contiguous(), cut.begun() ? size.At(rate_, now_) : size.usual());
}

// About what TakeFrom will take.
size_t OutputQueue::NextBytes(const Lane& lane) const {
  if (!lane.IsCutting()) return lane.batches.front().bytes();
  const Fragmenter& cut = lane.large.front().cut;
  const size_t split = FragmentBytes(cut);
  return split >= SplitSize::kLeast ? split : std::min(cut.left(), kBatchBytes);
}

// Encodes one Split, or as many small fragments as fit into a batch.
Batch OutputQueue::Cut(Lane::Large& large) {
  Fragmenter& cut = large.cut;
  if (const size_t split = FragmentBytes(cut); split >= SplitSize::kLeast) {
    counters_.messages_out.Add(1);
    large.last_write = write_number_;
    return cut.NextSplit(split, config_.split_checksums, pool_);
  }
  ExtensionBlock block;
  do {
    cut_.Push(cut.Next(&block), pool_);
    counters_.messages_out.Add(1);
  } while (cut.left() > 0 && cut_.HasRoomFor(std::min(cut.contiguous(), cut.most())));
  return cut_.Pop();
}

Batch OutputQueue::TakeFrom(Lane& lane) {
  Batch batch;
  if (!std::exchange(lane.begun, true)) lane.begun_at = written_;
  if (lane.IsCutting()) {
    Lane::Large& large = lane.large.front();
    Fragmenter& cut = large.cut;
    if (Opens(cut.op()) && lane.deadline != TimePoint::max()) {
      cut.set_deadline_ms(RemainingMs(lane.deadline, now_));
    }
    internal::Deduct(bytes_, cut.left());
    SubtractLarge(lane, cut.left());
    batch = Cut(large);
    bytes_ += cut.left() + batch.bytes();
    AddLarge(lane, cut.left());
    if (cut.left() == 0) {
      Retire(large);
      lane.large.DropFront();
      ++lane.left;
    }
  } else {
    batch = lane.batches.Pop();
    lane.left += batch.messages;
    // A small request that has waited for its line leaves with the time that its caller has left.
    if (lane.line.has_value() && now_ - lane.since > std::chrono::milliseconds(1)) {
      internal::Deduct(bytes_, batch.bytes());
      batch.notes = {{.deadline = lane.deadline, .op = Op::kRequest}};
      batch.Rewrite(now_, pool_);
      bytes_ += batch.bytes();
    }
  }
  lane.sent += batch.bytes();
  written_ += batch.bytes();
  schedules_[lane.of].OnSent(lane, batch.bytes());
  if (lane.empty()) CloseLane(lane);
  return batch;
}

}  // namespace grid
