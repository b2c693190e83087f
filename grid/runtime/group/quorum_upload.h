// QuorumUpload: one upload to several targets, over an ordinary stream to each. It applies UploadRules,
// and keeps itself alive until all streams have ended. Any thread.
//
// A read waits on each stream from the start. Only the end of that read gives a target its result, also
// after a refusal or a cancellation, so each target has exactly one.
#ifndef GRID_GRID_RUNTIME_GROUP_QUORUM_UPLOAD_H_
#define GRID_GRID_RUNTIME_GROUP_QUORUM_UPLOAD_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/ring.h"
#include "grid/loop/alarms.h"
#include "grid/runtime/group/fan_out.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/group/upload_rules.h"
#include "handlers/peer_result.h"
#include "handlers/requester.h"

namespace grid {
class StreamEnd;
}

namespace grid::internal {

class ManagerContext;

class QuorumUpload final : public std::enable_shared_from_this<QuorumUpload> {
 public:
  struct Terms {
    HandlerId handler;
    QuorumSize size;
    UploadRules::Backlog max_backlog;
    bool cancels_rest;
    bool needs_result;  // the handler must send a message
  };
  // The wait of a blocking call, whose completion may run on any thread and at once.
  struct Blocking {
    std::optional<std::chrono::milliseconds> timeout;
  };

  // `on_result` may be null.
  QuorumUpload(std::shared_ptr<PeerSet> set, const Terms& terms, FanOut::ResultCallback on_result);

  // `peers` has the peer of each target of `requests`. If `refusal` is an error, nothing is sent, and
  // each target has that result.
  void Open(const std::vector<ChosenPeer>& peers, const QuorumRequests& requests,
            const absl::Status& refusal, StreamOptions options);
  void Write(UploadMessages messages, WriteHandler completion, const Blocking* blocking = nullptr);
  void Finish(RawQuorumCompletion completion, const Blocking* blocking = nullptr);
  void Reclaim(size_t messages);
  // `unless_finishing`: the handle was dropped.
  void Cancel(bool unless_finishing);
  absl::Status CheckMayBlock() const;

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct Target {
    // Constant after Open.
    std::string host, subroute, name;
    std::shared_ptr<Peer> peer;
    std::shared_ptr<StreamEnd> stream;

    Ring<Buffer> backlog;
    Ring<std::pair<size_t, std::weak_ptr<const void>>> lent;  // attachments, by message number
    size_t sent = 0;  // bytes
    std::optional<Buffer> reply;
    absl::Status dropped;   // the cause
    uint64_t trailing = 0;  // its number in TrailingStreams
  };

  ManagerContext& context() const;
  // Every event runs between these two. Leave acts on the rules, and then runs `due_` without the lock,
  // because streams and attachments run code of the program. `in_event`: the program is not the caller.
  void Enter() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Leave(Lock lock, bool in_event = true) ABSL_NO_THREAD_SAFETY_ANALYSIS;

  absl::Status CheckIdle() const;
  void BeginWait(asio::cancellation_slot slot, const Blocking* blocking);
  void Interrupt(uint64_t wait, const absl::Status& why);
  void EndWait(ReadyCompletion ready, bool in_event);
  bool MemoryIsShort() const;
  void DropStragglers();
  void CountBacklogs();
  void Append();
  void Lend(size_t index, Buffer& message);
  void AwaitSilence();
  void TakeStep(size_t index);
  void Drop(size_t index, const absl::Status& cause);
  void DropAll(const absl::Status& cause);
  void OnReached(bool in_event);
  void LetTrail(size_t index, TimePoint now);
  void ReportIfMissed(const RawPeerResult& result);
  absl::Status Error() const;

  void Read(size_t index);
  void OnRead(size_t index, ReadResult read);
  void OnEnded(size_t index, const absl::Status& end) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  absl::StatusOr<Buffer> ResultOf(Target& target, const absl::Status& end) const;
  void OnWritten(size_t index, size_t bytes, const absl::Status& status);
  void OnInputRead(size_t index);
  void OnTick();
  void OnSilence(size_t appended);
  void Evict(size_t index);
  void OnRestExpired();

  const std::shared_ptr<PeerSet> set_;
  const std::string handler_name_;  // the program's may be gone when the last stream ends
  Terms terms_;
  const FanOut::ResultCallback on_result_;
  // Constant after Open.
  bool has_deadline_ = false;
  size_t window_bytes_ = 0;

  std::mutex mutex_;  // guards all below
  UploadRules rules_;
  std::vector<Target> targets_;
  std::vector<absl::AnyInvocable<void()>> due_;
  // The program waits for one of these at a time.
  WriteHandler writer_;
  RawQuorumCompletion finisher_;
  std::vector<Buffer> unwritten_;  // of writer_: one message, or one for each target
  uint64_t waits_ = 0;
  bool blocks_ = false;
  // Until the upload is decided. The targets that were cancelled because too few were left are
  // kept apart, because they are not the cause of its error.
  std::deque<RawPeerResult> results_, cancelled_;
  bool ticks_ = false;
  size_t counted_bytes_ = 0;           // in ManagerContext::upload_backlog_bytes
  std::optional<Alarms::Id> timeout_;  // of a blocking call, and then of the rest
  std::optional<Alarms::Id> silence_;  // set once an attachment has a release callback
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_QUORUM_UPLOAD_H_
