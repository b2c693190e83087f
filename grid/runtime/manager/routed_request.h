// RoutedRequest: one request that may take several attempts: retries, attempts at other peers, and
// a hedge. RequestRoute: the peers that it may go to.
//
// The request goes through rounds. In each round it tries the peers of its route one after the
// other, without a pause. RequestOptions::retry decides whether another round follows. For a route
// of one peer, a round is one attempt.
//
// It keeps itself alive until all its attempts have ended. Any thread.
#ifndef GRID_GRID_RUNTIME_MANAGER_ROUTED_REQUEST_H_
#define GRID_GRID_RUNTIME_MANAGER_ROUTED_REQUEST_H_

#include <boost/asio/cancellation_signal.hpp>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/loop/alarms.h"
#include "grid/loop/retries.h"
#include "handlers/call_meta.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"
#include "handlers/recycling_allocator.h"
#include "handlers/requester.h"
#include "serialization/buffer.h"
#include "serialization/subroute_id.h"

namespace grid::internal {

class ManagerCore;
class Peer;
struct UnsentCall;

// Its functions are called under the lock of the request.
class RequestRoute {
 public:
  RequestRoute(HandlerId to, const SubrouteId* on) : handler(to) {
    if (on != nullptr) subroute_ = *on;
  }
  virtual ~RequestRoute() = default;

  // Begins a round, and returns its first peer; null if there is none.
  virtual std::shared_ptr<Peer> First() = 0;
  // A peer that was not tried in this round; null if there is none.
  virtual std::shared_ptr<Peer> Next() { return nullptr; }
  // Makes one attempt at the peer that was returned last.
  virtual void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) = 0;
  // An attempt has ended. `overtaken`: it was cancelled because a later one had succeeded.
  // Returns the outcome as the caller should see it.
  virtual absl::Status Ended(const Peer& /*peer*/, const absl::Status& outcome,
                             bool /*overtaken*/) {
    return outcome;
  }
  // The request has ended. The result, which may be null, notifies the observers of interceptors.
  // It is called without the lock.
  virtual absl::AnyInvocable<void()> TakeReports() { return nullptr; }
  // Whether errors of this class lead to the next peer, whatever RequestOptions::retry says.
  virtual bool MovesOn(Delivery /*delivery*/) const { return false; }
  // False rules out any further attempt.
  virtual bool MayRetry() const { return true; }
  // True if it chooses among peers. Errors then name the peer, and no attempt waits for a
  // connection.
  virtual bool is_group() const { return false; }
  // After how long a second attempt starts beside the first, if TakeHedge then allows it.
  virtual std::optional<Duration> DelayOfHedge() { return std::nullopt; }
  virtual bool TakeHedge() { return false; }
  // After TakeHedge has returned false: when to ask again.
  virtual std::optional<Duration> DelayAfterRefusal() const { return std::nullopt; }

  const SubrouteId* subroute() const { return subroute_.has_value() ? &*subroute_ : nullptr; }
  const HandlerId handler;

 private:
  std::optional<SubrouteId> subroute_;
};

class RoutedRequest final : public std::enable_shared_from_this<RoutedRequest> {
 public:
  // `options` must have inherited from their parent already. Their timeout covers all attempts.
  static void Start(std::shared_ptr<ManagerCore> core, std::unique_ptr<RequestRoute> route,
                    PayloadRef payload, const RequestOptions& options, ReplyHandler completion);

  // The same for a request without a parent or a cancellation slot, whose first attempt at `peer` the
  // caller has made. Returns the completion for that attempt.
  static ReplyHandler Continue(std::shared_ptr<Peer> peer, std::unique_ptr<RequestRoute> route,
                               PayloadRef payload, const RequestOptions& options,
                               ReplyHandler completion);

  // For Start and Continue.
  RoutedRequest(std::shared_ptr<ManagerCore> core, std::unique_ptr<RequestRoute> route,
                PayloadRef payload, const RequestOptions& options, ReplyHandler completion);

 private:
  struct Attempt {
    std::shared_ptr<Peer> peer;
    boost::asio::cancellation_signal signal;
    Metadata response_metadata;
    bool hedge = false;  // or an attempt that follows a failed hedge
    bool overtaken = false;
  };
  using Attempts = std::list<Attempt, RecyclingAllocator<Attempt>>;

  void BeginRound();
  ReplyHandler AddAttempt(std::shared_ptr<Peer> peer, bool hedge)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Launch(std::shared_ptr<Peer> peer, bool hedge) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void HedgeAfter(std::optional<Duration> delay) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Hedge();
  void OnReply(Attempts::iterator ended, absl::StatusOr<Buffer> reply);
  void OnFailure(Attempt& attempt, const absl::Status& failure)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<Duration> PauseAfter(const absl::Status& failure, Duration left)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether a call of an idempotent handler gets a further attempt after this failure.
  bool TakeRepeat(const absl::Status& failure, const Peer& peer)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  UnsentCall AsUnsent() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnPauseOver(const absl::Status& why);
  void Resume(const absl::Status& why);
  void Cancel();
  // Ends the other attempts, and returns the caller's completion.
  ReplyHandler Finish(const Peer* answered_by) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Fail(const absl::Status& why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<ManagerCore> core_;
  const Buffer payload_;
  const KeptCallMeta meta_;
  const Retry retry_;
  const bool waits_for_any_;  // a group with wait_for_ready
  Metadata* const response_metadata_;
  std::string* const answered_by_;
  // Gets a copy at the end. Nil if the attempts receive into it.
  const MutableBytes attachment_into_;
  RequestOptions options_;  // of one attempt
  const TimePoint connects_until_;  // see RequestOptions::connect_timeout
  ParentWatch parent_;

  // An attempt never completes inside the function that starts or cancels it, so both are done with
  // the lock held. No two threads may use a cancellation signal at once.
  std::mutex mutex_;
  const std::unique_ptr<RequestRoute> route_;
  ReplyHandler completion_ ABSL_GUARDED_BY(mutex_);
  bool cancelled_ ABSL_GUARDED_BY(mutex_) = false;
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;
  Attempts in_flight_ ABSL_GUARDED_BY(mutex_);  // the oldest first
  RetryProgress rounds_ ABSL_GUARDED_BY(mutex_);
  Duration connect_pause_ ABSL_GUARDED_BY(mutex_) = std::chrono::milliseconds(1);
  // An idempotent call has been repeated, and has waited for a connection without having been sent.
  bool repeated_ ABSL_GUARDED_BY(mutex_) = false;
  bool waited_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_new_ ABSL_GUARDED_BY(mutex_) = true;  // as in UnsentCall
  // The error to report, and the peer that it came from.
  absl::Status error_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Peer> failed_ ABSL_GUARDED_BY(mutex_);
  bool answered_ ABSL_GUARDED_BY(mutex_) = false;  // error_ is a handler's, and ends the request
  bool reached_ ABSL_GUARDED_BY(mutex_) = false;   // a peer, in this round
  // The pause after a round is a waiter at its last peer that was not removed.
  std::shared_ptr<Peer> pauses_at_ ABSL_GUARDED_BY(mutex_);
  uint64_t pause_ ABSL_GUARDED_BY(mutex_) = 0;  // its number there; 0: none
  std::optional<Alarms::Id> hedge_ ABSL_GUARDED_BY(mutex_);
};

// Completes a request later, on the home loop of `peer`. Its errors and responses thus keep their order,
// and never run concurrently, even if it reconnects on another loop. If its link is on the home loop, the
// completion runs at the end of the link's event, so that wake-ups and further calls join that batch.
// So does a completion with its own executor on any loop, which spares it a second thread.
void CompleteAt(const Peer& peer, ReplyHandler completion, absl::StatusOr<Buffer> outcome);

// Whether an error shows that the peer or its subroute has failed. kNotFound, for one, does not.
bool IsPeerFailure(const absl::Status& error);

inline absl::Status EmptyGroupError() {
  return absl::UnavailableError(
      "the group has no peers; a View has only those hosts that its group has under the same name");
}

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_ROUTED_REQUEST_H_
