#include "grid/mux/output_queue.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "grid/base/invariant.h"

namespace grid {

OutputQueue::OutputQueue(BufferPool& pool, SessionCounters& counters, const Config& config)
    : pool_(pool), counters_(counters), config_(config) {
  // Each class has its own places, so that none waits for a lower one. One more payload is incomplete
  // while the peer reads a small message with an attachment.
  const size_t places = std::max<size_t>(config.most_incomplete, kClasses + 1) - 1;
  for (LaneSchedule& schedule : schedules_) schedule.set_places(places / kClasses);
}

OutputQueue::Ticket OutputQueue::Push(Fragmenter message, Class of) {
  // Half of a message could not be taken out again.
  if (!queues_[of].HasRoomFor(message.left() + kMaxMessageOverhead + kMaxExtensionOverhead)) {
    queues_[of].Close();
  }
  Ticket ticket;
  ExtensionBlock block;
  while (message.left() > 0) {
    const Message fragment = message.Next(&block);
    ticket = Push(fragment, of, /*continued=*/message.left() > 0);
  }
  ReleaseLater(message.TakePayload());
  return ticket;
}

bool OutputQueue::ResponseYields(Class of) const {
  if (bytes_ <= kPatience) return false;
  const BatchQueue& others = queues_[ResponsesOf(of)];
  return others.empty() || other_bytes() > 2 * kPatience ||
         response_deadline_ >= others.front().fresh_until - kDeadlineTolerance;
}

OutputQueue::Source OutputQueue::NextSource() {
  int level = std::countr_zero(waiting_);
  if (!std::has_single_bit(waiting_)) {
    for (int higher = kLast - 1; higher > level; --higher) {
      if ((waiting_ >> higher & 1) != 0 && passed_[higher] >= kPatience) level = higher;
    }
  }
  if (level == kLast) return {level, nullptr, kLast, level};
  const Class of = ClassAt(level);
  if (level == BatchesLevel(of)) {
    if (queues_[ResponsesOf(of)].empty() || (lead_[level] <= 0 && !queues_[of].empty())) {
      return {level, nullptr, of, level};
    }
    if (!schedules_[of].empty() && lead_[LanesLevel(of)] < 0) {
      Lane& lane = schedules_[of].Next();
      // A lane with more time than the responses gets only the turns of rule 2.
      if (lane.after <= queues_[of].popped() &&
          lane.deadline - kDeadlineTolerance <= queues_[ResponsesOf(of)].front().fresh_until)
        return {LanesLevel(of), &lane, of, level};
    }
    return {level, nullptr, ResponsesOf(of), level};
  }
  Lane& lane = schedules_[of].Next();
  // If the earlier messages of its mux have not left, they go first, in its place.
  return lane.after > queues_[of].popped() ? Source{BatchesLevel(of), nullptr, of, level}
                                           : Source{level, &lane, of, level};
}

void OutputQueue::Take(const Source& source) {
  const bool of_line = source.lane != nullptr && source.lane->line.has_value();
  Batch batch;
  if (source.lane != nullptr) {
    batch = TakeFrom(*source.lane);
  } else {
    batch = queues_[source.queue].Pop();
    if (size_t* const part = PartOf(source.queue)) internal::Deduct(*part, batch.bytes());
    if (queues_[source.queue].empty()) OnQueueEmpty(source.queue);
    written_ += batch.bytes();
  }
  const size_t bytes = batch.bytes();
  UpdateLeads(source, bytes);
  for (unsigned others = waiting_; others != 0; others &= others - 1) {
    passed_[std::countr_zero(others)] += bytes;
  }
  // The small requests of a line leave one by one, and together get the turn of one batch.
  if (!of_line || (turn_bytes_ += bytes) >= kBatchBytes / 2) {
    passed_[source.level] = passed_[source.turn] = turn_bytes_ = 0;
  }
  writing_bytes_ += bytes;
  rate_.OnWrite(bytes);
  config_.split_size.OnWrite(bytes, now_);

  parts_.push_back({.head = batch.Seal(config_.batch_checksums && batch.tail.empty()),
                    .tail = batch.tail,
                    .can_wait = batch.can_wait});
  heads_.push_back(std::move(batch.block));
  if (batch.messages > 1) counters_.merged_out.Add(batch.messages);
  counters_.bytes_out.Add(parts_.back().size());
}

void OutputQueue::UpdateLeads(const Source& source, size_t bytes) {
  constexpr auto kMost = static_cast<int64_t>(kBatchBytes);
  const auto size = static_cast<int64_t>(bytes);
  if (source.queue < kClasses) {
    lead_[source.level] = std::min(lead_[source.level] + size, kMost);
  } else if (source.queue != kLast) {
    for (const int level : {source.level, LanesLevel(ClassAt(source.level))}) {
      lead_[level] = std::max(lead_[level] - size, -kMost);
    }
  }
}

void OutputQueue::OnQueueEmpty(int queue) {
  const int of = queue % kClasses;
  if (queue == kLast) {
    waiting_ &= ~(1u << kLast);
  } else if (queues_[of].empty() && queues_[ResponsesOf(of)].empty()) {
    waiting_ &= ~(1u << BatchesLevel(of));
    standing_[of] = {};
  }
}

MutableBytes OutputQueue::StartWrite() {
  counters_.writes.Add(1);
  Take(NextSource());
  return parts_.front().head;
}

// A message that is pushed now waits for the whole write. So that is hardly longer than a fragment may
// be: it has room for the first fragment of a message beside a grown one, and for a small rest.
bool OutputQueue::ExtendWrite() {
  if (waiting_ == 0 || parts_.size() == kMostGathered) return false;
  const Source next = NextSource();
  const size_t bytes =
      next.lane != nullptr ? NextBytes(*next.lane) : queues_[next.queue].front().bytes();
  const SplitSize& size = config_.split_size;
  const size_t most = size.At(rate_, now_) + std::min(size.At(rate_, now_) / 8, size.usual());
  if (bytes >= SplitSize::kLeast && writing_bytes_ + bytes > most + SplitSize::kLeast) return false;
  Take(next);
  return true;
}

void OutputQueue::FinishWrite() {
  internal::Deduct(bytes_, std::exchange(writing_bytes_, 0));
  counters_.output_bytes.Set(bytes_);
  parts_.clear();
  heads_.clear();
  ReleaseTails();
  ++write_number_;
  EndBusyPeriodIfIdle();
}

void OutputQueue::EndBusyPeriodIfIdle() {
  if (waiting_ != 0 || writing()) return;
  ++busy_period_;
  rate_.OnIdle();
  lateness_.OnIdle();
}

bool OutputQueue::HasLeft(Ticket ticket, MuxDirection from) const {
  if (ticket.lane == 0) return ticket.position <= queues_[ticket.queue].popped();
  const auto found = lanes_.find(from);
  if (found == lanes_.end() || found->second->serial != ticket.lane) return true;
  return ticket.position <= found->second->left;
}

void OutputQueue::Clear() {
  for (BatchQueue& queue : queues_) internal::Deduct(bytes_, queue.Clear());
  for (auto& [from, lane] : lanes_) {
    ClearLane(*lane);
    schedules_[lane->of].Remove(*lane);
  }
  lanes_.clear();
  lines_.clear();
  control_bytes_ = 0;
  large_bytes_ = {};
  waiting_ = 0;
  counters_.output_bytes.Set(bytes_);
}

}  // namespace grid
