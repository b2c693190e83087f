// KindStarter: starts actors somewhere in the cluster, by placement, and stops them.
//
//   KindStarter& starter = node.starter();
//   absl::StatusOr<StartResult> cart = co_await starter.Start({.name = *name});
//   if (cart.ok() && cart->already_running) ...            // at cart->member, with cart->epoch
//   const StopRequest stop{.name = *name, .member = cart->member, .epoch = cart->epoch};
//   absl::StatusOr<StopResult> stopped = co_await starter.Stop(stop);
//
// If a start fails, the policy decides by the delivery class whether it is retried, on another
// member if there is one. A refusal by an admission filter is final. A start that a message has
// caused is also retried if the factory or OnStart fails, with three attempts in all.
// With a CallPolicy::hand_over of 0, its sender gets the first such error. If the deadline comes first, the
// timeout's text has the last error. A slow OnStart is awaited for up to 2 min. If OnStart returns the
// kUnavailable of a call that was not sent or was rejected, the start is repeated until the message's
// deadline, with pauses that grow to 1 s.
//
// Any thread. Completions run on their associated executor, otherwise on the node's control thread (do
// not block there). The node's destructor completes the operations in flight with kCancelled.
#ifndef GRID_GRID_ACTOR_KIND_STARTER_H_
#define GRID_GRID_ACTOR_KIND_STARTER_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/kind.h"
#include "grid/base/clock.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory.h"
#include "grid/membership/membership.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

namespace internal {
class IoGate;
struct StarterAccess;
}  // namespace internal

struct StartRequest {
  Name name;
  // If unset, the placement is that of the Kind, whichever members host it. An
  // isolated placement gives the actor a process of
  // its own, which every actor of an isolated Kind also gets. A member that can't start processes
  // refuses (kUnimplemented, rejected). An actor that is already running is not affected.
  std::optional<Placement> placement = {};
  StartParameters parameters = {};
  Resources resources = {};
  CallPolicy policy = {};
  std::string caller = {};  // for Placement::NearCaller; empty: our own member
  // The number of actors of the kind on each member, for Spread and Least. If unset, the directory
  // is queried.
  std::optional<std::map<std::string, size_t>> running = {};
  // For the library: a Patrol asks, and the member may postpone the start.
  bool supervised = false;
};

struct StartResult {
  bool already_running = false;
  std::string member = {};  // where it runs
  uint64_t epoch = 0;
  bool exclusive = false;  // the host has started it, and has confirmed that its name is exclusive
};

struct StopRequest {
  Name name;
  std::string member = {};  // where it runs
  uint64_t epoch = 0;       // of its registration; 0: any
  StopMode mode = StopMode::kAfterQueue;
  // An actor that has not stopped by then is killed. 0: it is never killed.
  std::chrono::milliseconds limit{30'000};
  std::chrono::milliseconds timeout{60'000};  // for the response
};

struct StopResult {
  // It was killed first, by the `limit` of any stop or otherwise. Also see KindStarter::Stop.
  bool killed = false;
};

// Totals, except the fields marked as gauges.
struct KindStarterStats {
  uint64_t started = 0, already_running = 0;
  uint64_t refused = 0;    // starts refused by an admission filter
  uint64_t failed = 0;     // starts that failed otherwise
  uint64_t retries = 0;    // attempts after the first
  uint64_t under_way = 0;  // gauge
  uint64_t limit = 0;      // starts refused because of max_under_way
};

class KindStarter {
 public:
  ~KindStarter();
  KindStarter(const KindStarter&) = delete;
  KindStarter& operator=(const KindStarter&) = delete;

  // Completes with the actor's location, whether it was started or was already running. An error
  // carries its delivery class and, if a member responded, the member's name:
  //   kPermissionDenied or kFailedPrecondition, rejected: the admission filter refused.
  //   kUnavailable, not sent: no member fits.
  //   kNotFound, rejected: the member does not have the kind.
  //   kDeadlineExceeded, maybe executed: the policy's deadline has passed.
  //   kCancelled, maybe executed: terminal cancellation.
  //     Both are not sent if no member was asked yet.
  //   Errors of the factory, of OnStart and of the directory there: executed.
  template <typename Token = asio::use_awaitable_t<>,
            std::convertible_to<StartRequest> Request = StartRequest>
  auto Start(Request&& request, Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<StartResult>>(
        token, &KindStarter::StartStart, access(), StartRequest(std::forward<Request>(request)));
  }

  // Completes once the actor has stopped and its name is released. Fails with kNotFound, rejected,
  // if the member does not have the actor. Fails with kDataLoss if the actor has stopped without
  // finishing its stop hook, unless the mode is kKill. A stop is not retried. Cancellation ends the
  // wait, not the stop.
  template <typename Token = asio::use_awaitable_t<>,
            std::convertible_to<StopRequest> Request = StopRequest>
  auto Stop(Request&& request, Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<StopResult>>(
        token, &KindStarter::StartStop, access(), StopRequest(std::forward<Request>(request)));
  }

  KindStarterStats Stats() const;

 private:
  friend struct internal::StarterAccess;
  class Core;
  struct Starting;
  // What a deferred operation keeps, which may begin after the starter is destroyed.
  struct Access {
    std::shared_ptr<internal::IoGate> gate;
    std::weak_ptr<Core> core;
  };

  explicit KindStarter(std::shared_ptr<Core> core) : core_(std::move(core)) {}
  Access access() const;
  static void StartStart(const Access& starter, StartRequest request,
                         Completion<absl::StatusOr<StartResult>> completion);
  static void StartStop(const Access& starter, StopRequest request,
                        Completion<absl::StatusOr<StopResult>> completion);

  std::shared_ptr<Core> core_;  // until the end
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_KIND_STARTER_H_
