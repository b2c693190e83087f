// FanOut: one request to all peers of a set, or a different request to each of several targets. Its
// results are either read one by one, or collected until there is a quorum. It keeps itself alive
// until all calls have ended. Any thread.
#ifndef GRID_GRID_RUNTIME_GROUP_FAN_OUT_H_
#define GRID_GRID_RUNTIME_GROUP_FAN_OUT_H_

#include <boost/asio/cancellation_signal.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/group/quorum_rule.h"
#include "grid/runtime/io/io_loop.h"
#include "handlers/delivery.h"
#include "handlers/peer_result.h"
#include "handlers/requester.h"

namespace grid::internal {

class GroupCall;

// Names a peer and its subroute, which may be empty, in errors and warnings.
std::string QuorumTargetName(const std::string& peer, const std::string& subroute);

// The subroute of a target, as GroupCall takes it.
inline const std::string* QuorumTargetPath(const RawPeerRequest& target) {
  return target.subroute.empty() ? nullptr : &target.subroute;
}

// What the quorums of requests and of uploads share.
struct QuorumSize {
  // An error if the targets are too few, or the size of their cluster is unknown.
  absl::Status Check() const;

  QuorumRule rule = {};
  size_t all = 0;
  bool has_targets = false;  // otherwise they are the peers of a group
  bool is_known = true;
  std::string note = {};  // ends an error's text
};
// The destinations of a quorum.
struct QuorumPeers {
  // `count` 0: a majority of them.
  QuorumPeers(std::vector<ChosenPeer> chosen, size_t count, bool are_targets)
      : peers(std::move(chosen)),
        size{{count != 0 ? count : peers.size() / 2 + 1}, peers.size(), are_targets} {}

  std::vector<ChosenPeer> peers;
  QuorumSize size;
};
// Names the first `most_named` failures among `results`. Its delivery class is at least `worst`.
absl::Status NoQuorumError(const QuorumSize& size, const std::deque<RawPeerResult>& results,
                           Delivery worst, bool cancelled, size_t most_named);
// Calls `on_result` with `result` and a copy of `response`, because both the callback and the
// completion may change theirs.
void NotifyOfResult(const absl::AnyInvocable<void(RawPeerResult) const>& on_result,
                    RawPeerResult result, const absl::StatusOr<Buffer>& response, BufferPool& pool);
// Logs a failure beside a successful quorum, at a limited rate. `function` has started the quorum.
void WarnOfMissedWrite(const Peer& peer, const std::string& target, HandlerId handler,
                       const char* function, const absl::Status& outcome);
// As CompleteLater, but not for an initiating function: it may run the completion at once.
void CompleteFromEvent(const LoopRef& home, ReadyCompletion ready);

class FanOut final : public std::enable_shared_from_this<FanOut> {
 public:
  using ResultCallback = absl::AnyInvocable<void(RawPeerResult) const>;

  // `targets`: empty, or one for each peer, with whole subroutes. SendEach then takes the place of Send.
  FanOut(std::shared_ptr<PeerSet> set, std::vector<ChosenPeer> peers,
         std::span<const RawPeerRequest> targets = {});

  // Makes it a quorum call. Must precede Send, which must follow only if this returns true.
  // If `refusal` is an error, the call fails with it. `on_result` may be null.
  bool AwaitQuorum(QuorumSize size, bool cancel_rest, absl::Status refusal,
                   ResultCallback on_result, RawQuorumCompletion completion);
  // `path` is the subroute, or null.
  // If `encoded` is an error, every peer has that as its result.
  void Send(HandlerId handler, const std::string* path, PayloadRef payload,
            const absl::Status& encoded, RequestOptions options);
  // `targets` are those of the constructor.
  void SendEach(HandlerId handler, std::span<RawPeerRequest> targets, RequestOptions options);

  // As PeerResults::Next.
  void Next(RawResultCompletion completion);
  std::optional<RawPeerResult> NextBlocking();
  void Cancel();

 private:
  struct Call {
    ChosenPeer to;
    boost::asio::cancellation_signal signal;
    Metadata response_metadata;
    uint32_t index = 0;    // in calls_
    bool started = false;  // from then on the signal is used under the lock only
  };

  void Prepare(HandlerId handler, RequestOptions& options);
  void Start(Call& call, const GroupCall& request, PayloadRef payload, const absl::Status& encoded,
             RequestOptions& options);
  std::string SubrouteOf(const Call& call) const;
  void Refuse(const absl::Status& refusal, ReadyCompletion ready);
  // For cancellation slots, which may be used after their operation has completed.
  void CancelQuorum();
  void CancelNext(uint64_t number);
  void OnReply(Call& call, absl::StatusOr<Buffer> reply);
  // These two run code of the program, so the lock must not be held.
  void Notify(const Call& call, const absl::StatusOr<Buffer>& reply) const;
  void ReportIfMissed(const Call& call, const absl::Status& outcome) const;
  // Returns the completion of a Next that has its result.
  std::optional<ReadyCompletion> Deliver() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the completion of a quorum that has been reached, or is out of reach.
  std::optional<ReadyCompletion> Decide() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool is_quorum() const { return size_.rule.needed != 0; }
  void CancelCalls() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  LoopRef home() const;

  const std::shared_ptr<PeerSet> set_;
  std::deque<Call> calls_;
  std::vector<std::string> subroutes_;  // of each call, if there are targets
  HandlerId handler_{0};
  std::string handler_name_;  // the program's may be gone when the last call fails
  TimePoint begun_;
  Duration timeout_{0};

  std::mutex mutex_;
  bool cancelled_ ABSL_GUARDED_BY(mutex_) = false;
  bool refused_ ABSL_GUARDED_BY(mutex_) = false;  // NextBlocking was called on a wrong thread
  size_t ended_ ABSL_GUARDED_BY(mutex_) = 0;
  std::deque<RawPeerResult> unread_ ABSL_GUARDED_BY(mutex_);
  RawResultCompletion reader_ ABSL_GUARDED_BY(mutex_);
  uint64_t readers_ ABSL_GUARDED_BY(mutex_) = 0;
  // Of a quorum call.
  QuorumSize size_;  // it needs 0 otherwise
  QuorumTally succeeded_ ABSL_GUARDED_BY(mutex_){size_.rule};
  QuorumTally possible_ ABSL_GUARDED_BY(mutex_){size_.rule};  // the calls that have not failed
  bool cancel_rest_ = false;
  ResultCallback on_result_;
  RawQuorumCompletion quorum_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_FAN_OUT_H_
