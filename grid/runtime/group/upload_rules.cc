#include "grid/runtime/group/upload_rules.h"

#include <algorithm>
#include <cstdint>
#include <ranges>

#include "grid/base/invariant.h"

namespace grid::internal {
namespace {

// A longer time between two events counts as this. It may be a pause of the source or of this process.
constexpr Duration kLongestUploadStep = std::chrono::seconds(1);

// The pace is that of the last few backlogs.
constexpr size_t kPacedBacklogs = 8;

}  // namespace

UploadRules::Backlog UploadRules::BacklogFor(const StreamWindow& window, size_t bytes) {
  const uint64_t initial = std::max<uint64_t>(window.bytes, 1);
  if (bytes == 0) bytes = std::max(initial, window.max_bytes);
  const uint64_t growth = std::min<uint64_t>((bytes - 1) / initial + 1, UINT32_MAX);
  return {bytes, std::max<size_t>(growth * window.messages, bytes / kLeastBytes)};
}

// Leaves room for one more message, so that a target that keeps up never makes a write wait.
void UploadRules::ShrinkRoom(Target& target) {
  constexpr StreamWindow kLeast;  // the default initial window
  Backlog& room = target.room;
  room.bytes = std::min(room.bytes, std::max<size_t>(kLeast.bytes, BytesBehind(target) + 1));
  room.messages =
      std::min(room.messages, std::max<size_t>(kLeast.messages, target.backlog.messages));
}

void UploadRules::Advance(TimePoint now, bool memory_is_short) {
  const Duration elapsed = std::clamp(now - now_, Duration(0), kLongestUploadStep);
  const bool held = IsHeld();
  // The quorum has worked off its backlog since the last write, so that time belongs to its pace.
  if (held && throttled_bytes_ == 0) free_time_ += since_append_;
  const Duration busy = std::clamp(busy_until_ - now_, Duration(0), elapsed);
  for (size_t i = 0; i < targets_.size(); ++i) {
    Target& target = targets_[i];
    const bool holds = held && IsFull(target);
    const Duration waited = holds ? elapsed - busy : Duration(0);
    target.allowance = std::min(target.allowance + elapsed - waited, kAllowance) - waited;
    if (holds) throttled_bytes_ = backlog(i);
    if (memory_is_short) {
      ShrinkRoom(target);
    } else if (!holds) {  // more room for a hung target would only refill its allowance
      target.room = most_;
    }
  }
  kept_for_ = AnyKeeps() && QuorumHasReleased() ? kept_for_ + elapsed : Duration(0);
  since_append_ += elapsed;
  now_ = now;
}

void UploadRules::Append(absl::FunctionRef<size_t(size_t)> bytes) {
  GRID_INVARIANT(HasRoom() && !finishing_);
  size_t largest = kLeastBytes;
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (!IsLive(i)) continue;
    const size_t size = bytes(i);
    targets_[i].backlog.bytes += size;
    ++targets_[i].backlog.messages;
    targets_[i].largest = std::max(targets_[i].largest, size);
    largest = std::max(largest, size);
  }
  if (throttled_bytes_ > 0) {
    throttled_bytes_ -= std::min(throttled_bytes_, largest);
    busy_until_ =
        std::min(std::max(busy_until_, now_) + TimeFor(largest), now_ + kLongestUploadStep);
  } else {
    if (free_bytes_ / kPacedBacklogs > most_.bytes) {
      free_time_ /= 2;
      free_bytes_ /= 2;
    }
    free_time_ += since_append_;
    free_bytes_ += largest;
  }
  since_append_ = Duration(0);
  wants_write_ = false;
  ++appended_;
}

Duration UploadRules::TimeFor(size_t bytes) const {
  const double share =
      static_cast<double>(bytes) / static_cast<double>(std::max(free_bytes_, kLeastBytes));
  return std::chrono::duration_cast<Duration>(free_time_ * share);
}

void UploadRules::Reclaim(size_t messages) {
  messages = std::min(messages, appended_ + size_t{wants_write_});
  if (messages <= reclaimed_) return;
  reclaimed_ = messages;
  kept_for_ = Duration(0);
}

void UploadRules::Finish() {
  finishing_ = true;
  wants_write_ = false;
}

UploadRules::Step UploadRules::TakeStep(size_t target) {
  Target& of = targets_[target];
  if (of.state != State::kOpen || of.writing || lost()) return Step::kNone;
  of.writing = of.backlog.messages > 0;
  of.write_began = now_;
  if (of.writing) return Step::kWrite;
  if (!finishing_) return Step::kNone;
  of.state = State::kClosed;
  return Step::kHalfClose;
}

void UploadRules::OnWritten(size_t target, size_t bytes) {
  GRID_INVARIANT(targets_[target].writing);
  targets_[target].writing = false;
  if (!IsLive(target)) return;
  Deduct(targets_[target].backlog.bytes, bytes);
  Deduct(targets_[target].backlog.messages, 1);
}

bool UploadRules::Drop(size_t target) {
  if (!IsLive(target)) return false;
  targets_[target].state = State::kDropped;
  targets_[target].backlog = {};
  return true;
}

void UploadRules::OnEnded(size_t target, bool succeeded) {
  GRID_INVARIANT(targets_[target].state != State::kEnded && (finishing_ || !succeeded));
  Drop(target);
  targets_[target].state = State::kEnded;
  ++ended_;
  if (succeeded) succeeded_.Add(target);
}

bool UploadRules::lost() const {
  QuorumTally possible = succeeded_;
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (IsLive(i)) possible.Add(i);
  }
  return !possible.IsQuorum();
}

bool UploadRules::AnyIsFull() const {
  return std::any_of(targets_.begin(), targets_.end(), IsFull);
}

bool UploadRules::AnyKeeps() const {
  return reclaimed_ != 0 && std::ranges::any_of(std::views::iota(size_t{0}, targets_.size()),
                                                [this](size_t i) { return Keeps(i); });
}

bool UploadRules::QuorumHasReleased() const {
  QuorumTally released = succeeded_;
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (IsLive(i) && !Keeps(i)) released.Add(i);
  }
  return released.IsQuorum();
}

bool UploadRules::QuorumIsIdle() const {
  QuorumTally idle(rule_);
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (IsLive(i) && backlog(i) == 0) idle.Add(i);
  }
  return idle.IsQuorum();
}

}  // namespace grid::internal
