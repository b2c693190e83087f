// Acceptor: a manager's listeners, and the connections that peers make until their Connect has arrived.
//
// A member of ManagerCore. Thread-safe. It never takes the lock of ManagerCore under its own.
#ifndef GRID_GRID_RUNTIME_MANAGER_ACCEPTOR_H_
#define GRID_GRID_RUNTIME_MANAGER_ACCEPTOR_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "grid/base/creation_order.h"
#include "grid/base/log_limit.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/transport/network.h"

namespace grid::internal {

class Adopter;
class Incoming;
class ManagerCore;

// The label of a refusal in the counters.
std::string_view RefusalName(HttpRefusal refusal);

// A reserved place for one connection that was accepted elsewhere: what Adopter::Adopt needs.
struct AcceptPlace {
  std::shared_ptr<Adopter> adopter;
  asio::io_context* io = nullptr;
  Admission admission;
  Activity activity;  // keeps `io` running until Adopt has begun
};

class Acceptor {
 public:
  Acceptor(ManagerCore& core, ManagerContext& context) : core_(core), context_(context) {}

  // Listeners and handshakes take shares in `activity`, which the manager holds until Close has returned.
  void Open(const Activity& activity);
  // Ends the listeners and the handshakes, for good.
  void Close();
  // Closes the ports that Listen has opened. Handshakes, a shared listener and the program's own server go on.
  void StopAccepting();

  absl::StatusOr<uint16_t> Listen(const std::string& address);
  // Whether Listen has succeeded for `address`; if that is empty, for any.
  bool Listens(const std::string& address) const;
  // kFailedPrecondition when the manager does not run, kResourceExhausted (counted) when
  // max_pre_handshake connections are in their handshake.
  absl::StatusOr<AcceptPlace> ReserveAccept();
  // Sets ListenRequest::find_plain for all listeners, also for those that exist. False: it was set
  // before, and is unchanged.
  bool ServePlainRequests(std::function<TakePlainRequest(std::string_view path)> find);
  bool serves_plain_requests() const;
  // Whether an incoming connection is in its handshake.
  bool HasHandshakes() const;
  void CountRefused(std::string_view reason);
  // Logs a warning, at most once a minute for each `subject` and `cause`: refused hosts keep
  // retrying. Causes that differ only in their numbers count as one.
  void LogRefusal(std::string_view line, std::string_view subject, std::string_view cause);
  void Forget(Incoming* incoming);
  void AddTo(ManagerStats* stats) const;

 private:
  enum class Phase { kNew, kOpen, kClosed };

  std::shared_ptr<Acceptor> Shared();
  // Route, token, gate and callbacks of a listener.
  ListenRequest NewListenRequest();
  void WarnUnlessListening();
  void OnAccept(AcceptedTransport accepted);

  ManagerCore& core_;
  ManagerContext& context_;

  mutable std::mutex mutex_;
  Phase phase_ ABSL_GUARDED_BY(mutex_) = Phase::kNew;
  std::weak_ptr<void> activity_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Listener>> listeners_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_set<std::string> addresses_ ABSL_GUARDED_BY(mutex_);  // of the listeners
  std::function<TakePlainRequest(std::string_view)> find_plain_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Adopter> adopter_ ABSL_GUARDED_BY(mutex_);  // made when first needed
  std::vector<std::shared_ptr<HandshakeGate>> gates_ ABSL_GUARDED_BY(mutex_);
  std::set<Incoming*, OldestFirst> incoming_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, uint64_t> refused_ ABSL_GUARDED_BY(mutex_);
  LogLimit refusals_ ABSL_GUARDED_BY(mutex_){std::chrono::minutes(1), 1000};
  uint64_t accepted_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_ACCEPTOR_H_
