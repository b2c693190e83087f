// UploadRules: the rules of an upload to a quorum: when a write has room, what each target does next,
// which target is a straggler, and whether the quorum is reached or lost.
//
//   open --- Finish, and its backlog is sent ---> closed ---> succeeded
//     +------------------+--------------------------+--> dropped ---> failed
//
// Each target has an allowance. A write that waits for the target while a quorum is idle uses it up,
// and other time refills it. A target without allowance is a straggler.
//
// Once the slowest target sets the pace, the others always have room in their windows. They accept each
// message at once and look idle, even if they are only slightly faster. So they count as busy for as
// long as a message took before. In effect a target stays while it keeps half of the earlier pace.
//
// A program may also wait for the memory of its attachments. A target is then a straggler if it keeps
// that memory after a quorum has released it: for a whole allowance, and for as long as its largest
// message takes at half the pace.
//
// A state machine without threads or a clock. Advance must precede each event.
#ifndef GRID_GRID_RUNTIME_GROUP_UPLOAD_RULES_H_
#define GRID_GRID_RUNTIME_GROUP_UPLOAD_RULES_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/runtime/group/quorum_rule.h"
#include "handlers/stream_window.h"

namespace grid::internal {

class UploadRules {
 public:
  static constexpr Duration kAllowance = std::chrono::seconds(2);
  static constexpr Duration kShortWait = std::chrono::milliseconds(200);
  // While NeedsTicks, Advance must be called this often.
  static constexpr Duration kTick = std::chrono::milliseconds(100);

  enum class Step { kNone, kWrite, kHalfClose };

  // A tiny message counts as this many bytes of memory and of work.
  static constexpr size_t kLeastBytes = 128;
  struct Backlog {
    size_t bytes = 0, messages = 0;
  };

  UploadRules(size_t targets, QuorumRule rule, Backlog most, TimePoint now)
      : rule_(rule),
        most_(most),
        targets_(targets, Target{.room = most}),
        succeeded_(rule),
        now_(now) {}
  // The largest size of `window`, in bytes and in messages. `bytes` replaces the first, unless it is 0.
  static Backlog BacklogFor(const StreamWindow& window, size_t bytes);

  // While `memory_is_short`, no backlog grows beyond its size or a small minimum. It need not shrink,
  // because a healthy target could take longer than its allowance for that.
  void Advance(TimePoint now, bool memory_is_short = false);

  // The program has a message. It counts as waiting until Append or Finish, also after its timeout,
  // so that a writer with short timeouts gets past a straggler too.
  void RequestWrite() { wants_write_ = true; }
  bool HasRoom() const { return !lost() && !AnyIsFull(); }
  // Adds a message to the backlog of each live target. `bytes` returns its size for a target.
  void Append(absl::FunctionRef<size_t(size_t)> bytes);
  void Finish();
  // The program waits for the attachments of the first `messages`, as far as it has written them.
  void Reclaim(size_t messages);
  // The number of the oldest message whose attachment the target still uses; SIZE_MAX for none. Unlike
  // the events, this precedes Advance.
  void SetOldestLent(size_t target, size_t message) { targets_[target].oldest_lent = message; }

  // The caller must take the step. OnWritten follows a kWrite, which is for the oldest message.
  Step TakeStep(size_t target);
  void OnWritten(size_t target, size_t bytes);
  // The target takes no further step. False if it was dropped before, or has ended.
  bool Drop(size_t target);
  // Once for each target.
  void OnEnded(size_t target, bool succeeded);

  // Whether a write waits for some targets although a quorum has sent its whole backlog.
  bool IsHeld() const { return wants_write_ && AnyIsFull() && QuorumIsIdle(); }
  bool NeedsTicks() const { return IsHeld() || AnyKeeps(); }
  bool IsStraggler(size_t target) const {
    return (targets_[target].allowance <= Duration(0) && HoldsUp(target)) ||
           (Keeps(target) && kept_for_ >= kAllowance + 2 * TimeFor(largest(target)) &&
            QuorumHasReleased());
  }
  // Such a target gets no allowance if it has hung in another upload.
  bool IsStalled(size_t target) const { return waiting(target) >= kShortWait && HoldsUp(target); }
  // For how long the target has not accepted the message that is being written.
  Duration waiting(size_t target) const { return now_ - targets_[target].write_began; }
  bool IsLive(size_t target) const { return targets_[target].state <= State::kClosed; }
  // In bytes of memory.
  size_t backlog(size_t target) const {
    return std::max(targets_[target].backlog.bytes,
                    kLeastBytes * targets_[target].backlog.messages);
  }
  size_t largest(size_t target) const { return targets_[target].largest; }
  size_t appended() const { return appended_; }
  bool finishing() const { return finishing_; }
  bool reached() const { return succeeded_.IsQuorum(); }
  bool lost() const;
  bool all_ended() const { return ended_ == targets_.size(); }

 private:
  enum class State { kOpen, kClosed, kDropped, kEnded };
  struct Target {
    State state = State::kOpen;
    bool writing = false;
    TimePoint write_began = {};
    Backlog backlog = {};  // including the message that is being written
    Backlog room;          // `most_`, or less while memory is short
    size_t largest = 0;    // of its messages
    Duration allowance = kAllowance;
    size_t oldest_lent = SIZE_MAX;
  };

  // Another target may be ahead by its whole window and one message, without being faster.
  static size_t BytesBehind(const Target& target) {
    return target.backlog.bytes - std::min(target.backlog.bytes, target.largest);
  }
  static bool IsFull(const Target& target) {
    return target.backlog.messages > target.room.messages ||
           BytesBehind(target) >= target.room.bytes;
  }
  static void ShrinkRoom(Target& target);
  bool HoldsUp(size_t target) const { return IsFull(targets_[target]) && IsHeld(); }
  bool AnyIsFull() const;
  bool QuorumIsIdle() const;
  // Whether the target uses memory that the program waits for.
  bool Keeps(size_t target) const {
    return IsLive(target) && targets_[target].oldest_lent < reclaimed_;
  }
  bool AnyKeeps() const;
  // At the pace of the upload.
  Duration TimeFor(size_t bytes) const;
  bool QuorumHasReleased() const;

  const QuorumRule rule_;
  const Backlog most_;
  std::vector<Target> targets_;
  QuorumTally succeeded_;
  size_t ended_ = 0;
  bool wants_write_ = false, finishing_ = false;
  TimePoint now_;
  size_t appended_ = 0, reclaimed_ = 0;  // messages
  Duration kept_for_{0};                 // since a quorum has released the reclaimed ones

  // The pace of the upload while no target holds it up.
  Duration since_append_{0}, free_time_{0};
  size_t free_bytes_ = 0;
  size_t throttled_bytes_ = 0;  // must pass without a hold before the pace is measured again
  TimePoint busy_until_ = {};   // of the quorum, at that pace
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_UPLOAD_RULES_H_
