// OutputQueue: taking out the messages that are late, or whose calls have ended.
#include <algorithm>
#include <vector>

#include "grid/base/invariant.h"
#include "grid/mux/output_queue.h"

namespace grid {
namespace {

double PatienceOf(bool request) { return request ? Lateness::kOfRequest : Lateness::kOfResponse; }

}  // namespace

void OutputQueue::SetLaneDeadline(MuxDirection from, TimePoint deadline, TimePoint now) {
  Lane& lane = *lanes_.at(from);
  lane.since = now;
  lane.deadline = deadline;
  lane.flow->standing.OnArrival(now);
}

bool OutputQueue::IsLate(const StandingQueue& queue, const Lateness::Candidate& message) {
  if (message.deadline == TimePoint::max()) return false;
  const bool early =
      config_.drops_late && queue.IsOverloaded(message.deadline - message.since, now_);
  return early ? lateness_.IsLate(message, now_) : message.deadline <= now_;
}

void OutputQueue::PruneAll(TimePoint now, HasEnded has_ended) {
  now_ = now;
  // The session drops the lane of a request when its call ends.
  std::vector<Lane*> expired;
  for (const auto& [from, lane] : lanes_) {
    if (lane->kind == Lane::kResponse && lane->deadline <= now) expired.push_back(lane.get());
  }
  std::ranges::sort(expired, {}, &Lane::serial);  // the order of a hash map differs from run to run
  for (Lane* lane : expired) DropLate(*lane);
  for (int queue = 0; queue < kLast; ++queue) Prune(queue, Extent::kAll, has_ended);
}

void OutputQueue::Prune(int queue, Extent extent, HasEnded has_ended) {
  queues_[queue].Change([&](Batch& batch) {
    const size_t before = batch.bytes();
    Prune(batch, standing_[queue % kClasses], extent, has_ended);
    internal::Recount(bytes_, before, batch.bytes());
    if (size_t* const part = PartOf(queue)) internal::Recount(*part, before, batch.bytes());
    return extent == Extent::kAll || batch.messages == 0;
  });
  if (queues_[queue].empty()) OnQueueEmpty(queue);
  counters_.output_bytes.Set(bytes_);
  EndBusyPeriodIfIdle();
}

void OutputQueue::Prune(Batch& batch, StandingQueue& standing, Extent extent, HasEnded has_ended) {
  // Only a batch that is about to be written is judged, and has its deadlines brought up to date.
  const bool stale = extent == Extent::kNext && now_ >= batch.fresh_until;
  const bool judges = extent == Extent::kNext && MayBeLate(batch);
  const bool has_successor = bytes_ - writing_bytes_ > batch.bytes();
  const auto is_dead = [&](const MessageNote& note) {
    const bool of_call =
        note.op == Op::kRequest || note.op == Op::kResponse || note.op == Op::kMuxConnectError;
    const bool expired = note.deadline <= now_;
    if (expired) standing.OnExpired(note.deadline - batch.since);
    if ((extent == Extent::kAll || of_call) && has_ended(note)) {
      counters_.Count(Drop::kDeadOutput);
      return true;
    }
    const bool late =
        of_call && (judges ? IsLate(standing, {.bytes = batch.bytes(),
                                               .since = batch.since,
                                               .deadline = note.deadline,
                                               .has_successor = has_successor,
                                               .patience = PatienceOf(note.op == Op::kRequest)})
                           : expired);
    if (!late) return false;
    counters_.Count(expired ? Drop::kDeadOutput : Drop::kLateOutput);
    if (note.op == Op::kRequest) late_.push_back({{note.mux_id, true}, 0, expired});
    return true;
  };
  bool rewrite = false, dead = false;
  TimePoint fresh_until = TimePoint::max();
  // From the back, so that a fragment shares the fate of the rest of its message.
  for (auto note = batch.notes.rbegin(); note != batch.notes.rend(); ++note) {
    if (!note->continued) dead = is_dead(*note);
    if (dead) {
      note->op = Op::kInvalid;
      rewrite = true;
    } else if (note->deadline != TimePoint::max()) {
      rewrite = rewrite || (stale && Opens(note->op));
      fresh_until = std::min(fresh_until, FreshUntil(*note, now_));
    }
  }
  if (rewrite) batch.Rewrite(now_, pool_);
  if (rewrite || stale) batch.fresh_until = fresh_until;
  batch.fresh_for = ended_;
}

bool OutputQueue::IsLate(const Lane& lane) {
  const LaneFlow& flow = *lane.flow;
  return IsLate(flow.standing,
                {.bytes = lane.size,
                 .since = lane.since,
                 .deadline = lane.deadline,
                 .slowdown = flow.slowdown_period == busy_period_ ? flow.slowdown : 1,
                 .has_successor = flow.lanes.size() > 1 || bytes_ - writing_bytes_ >= 2 * lane.size,
                 .patience = PatienceOf(lane.kind == Lane::kRequest)});
}

// A lane is judged until it begins. The rest of an expired response is dropped even if its first
// fragments have left, because the caller has dropped those already.
void OutputQueue::PruneNextLanes() {
  for (LaneSchedule& schedule : schedules_) {
    while (!schedule.empty()) {
      Lane& lane = schedule.Next();
      if (lane.kind == Lane::kStream) break;
      if (lane.begun ? lane.kind == Lane::kRequest || lane.deadline > now_ : !IsLate(lane)) break;
      DropLate(lane);
    }
  }
}

void OutputQueue::DropLate(Lane& lane) {
  const bool expired = lane.deadline <= now_;
  counters_.Count(expired ? Drop::kDeadOutput : Drop::kLateOutput);
  late_.push_back({lane.from, lane.seq, expired});
  Discard(lane, now_);
}

}  // namespace grid
