// OutputQueue: taking out the messages of calls that have ended.
#include <algorithm>
#include <vector>

#include "grid/mux/output_queue.h"

namespace grid {

void OutputQueue::SetLaneDeadline(MuxDirection from, TimePoint deadline) {
  lanes_.at(from)->deadline = deadline;
  if (!from.from_opener) lanes_fresh_until_ = std::min(lanes_fresh_until_, deadline);
}

void OutputQueue::PruneAll(TimePoint now, HasEnded has_ended) {
  now_ = now;
  if (now >= lanes_fresh_until_) PruneLanes();
  for (const Class of : {kControl, kUrgent, kNormal, kBulk}) Prune(of, Extent::kAll, has_ended);
}

void OutputQueue::Prune(Class of, Extent extent, HasEnded has_ended) {
  classes_[of].Change([&](Batch& batch) {
    const size_t before = batch.bytes();
    Prune(batch, extent, has_ended);
    bytes_ -= before - batch.bytes();
    if (of == kControl) control_bytes_ -= before - batch.bytes();
    return extent == Extent::kAll || batch.messages == 0;
  });
  if (classes_[of].empty()) waiting_ &= ~(1u << of);
  counters_.output_bytes.Set(bytes_);
}

void OutputQueue::Prune(Batch& batch, Extent extent, HasEnded has_ended) {
  // Deadlines are brought up to date only when the batch is about to be written.
  const bool stale = extent == Extent::kNext && now_ >= batch.fresh_until;
  bool rewrite = false;
  TimePoint fresh_until = TimePoint::max();
  for (MessageNote& note : batch.notes) {
    const bool of_stream = note.op != Op::kRequest && note.op != Op::kResponse;
    const bool expired = !of_stream && note.deadline <= now_;
    if (expired || ((extent == Extent::kAll || !of_stream) && has_ended(note))) {
      note.op = Op::kInvalid;
      counters_.Count(Drop::kDeadOutput);
      rewrite = true;
    } else if (note.deadline != TimePoint::max()) {
      rewrite = rewrite || (stale && Opens(note.op));
      fresh_until = std::min(fresh_until, FreshUntil(note, now_));
    }
  }
  if (rewrite) batch.Rewrite(now_, pool_);
  if (rewrite || stale) batch.fresh_until = fresh_until;
  batch.fresh_for = ended_;
}

// The rest of an expired response is dropped even if its first fragments have left: the caller has
// dropped those already.
void OutputQueue::PruneLanes() {
  std::vector<MuxDirection> expired;
  lanes_fresh_until_ = TimePoint::max();
  for (const auto& [from, lane] : lanes_) {
    if (from.from_opener) continue;
    if (lane->deadline <= now_) {
      expired.push_back(from);
    } else {
      lanes_fresh_until_ = std::min(lanes_fresh_until_, lane->deadline);
    }
  }
  for (const MuxDirection from : expired) {
    counters_.Count(Drop::kDeadOutput);
    DropLane(from);
  }
}

}  // namespace grid
