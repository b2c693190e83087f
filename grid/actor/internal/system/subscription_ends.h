// SubscriptionEnds: ends the subscriptions of ActorContext::Subscribe together with their actors, and
// releases their names. The reason for an actor's end decides how:
//
//   on purpose   The names are released at once, and publishers see that it has unsubscribed.
//   it failed    The same, but the closed boxes stay for a while, so that publishers keep its messages.
//   it moves     As after a failure, but the names are released a few at a time.
//
// During its member's stop, the subscriptions of an exclusive actor that moves are kept: they stay
// listed, so that a new publisher finds them and queues its messages for the next holder. A kept name
// is released by ReleaseKept, or else with the member's directory session.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_SUBSCRIPTION_ENDS_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_SUBSCRIPTION_ENDS_H_

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/host/resident.h"
#include "grid/actor/internal/host/residents.h"
#include "grid/base/creation_order.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class ActorCell;
class SubscriptionBox;

// Marks and releases of subscriptions go to the directory so many at a time. The release of an actor's
// name, for which callers wait, would otherwise queue behind thousands of them.
inline constexpr int kBackgroundRequests = 32;

// Null for any other resident, and once the release of its name has begun.
std::shared_ptr<SubscriptionBox> SubscriptionOf(const Resident& resident);

// An exclusive actor that had subscriptions, or had received publications, when its member's stop ended it.
struct RetiredSubscriber {
  // Whether the directory has released the names of the actor and of its subscriptions, except for
  // the kept ones.
  bool IsReleased() const;

  std::shared_ptr<Resident> actor;
  std::vector<std::shared_ptr<SubscriptionBox>> subscriptions = {};
};

class SubscriptionEnds final : public std::enable_shared_from_this<SubscriptionEnds> {
 public:
  // At most `max_vanished` closed boxes stay in `residents`.
  SubscriptionEnds(std::shared_ptr<Alarms> alarms, std::shared_ptr<Residents> residents,
                   size_t max_vanished)
      : alarms_(std::move(alarms)), residents_(std::move(residents)), max_vanished_(max_vanished) {}

  // `lost` gets each actor with Kind::revive that has ended although the program has not asked for that,
  // on the control thread. Call this before any actor starts.
  using LostFunction = std::function<void(const Target& actor, bool with_its_lease)>;
  void OnLost(LostFunction lost) { on_lost_ = std::move(lost); }
  // Calls Resident::Retire, and notes that the actor ends in order to move.
  void Retire(Resident& resident);
  // The actor does not move after all: it is stopped on purpose, or had ended already.
  void CancelMove(const Resident& actor);
  // On the strand of the actor.
  void OnActorEnded(const std::shared_ptr<Resident>& actor, ActorCell& cell);
  // Releases the name of a subscription whose box has stopped, and then calls `done`.
  void Release(const std::shared_ptr<Resident>& subscription, std::function<void()> done);

  // The member stops, so retired subscribers are collected from now on.
  void BeginStop();
  // Moves the collected ones to `taken`. True: further retired actors still run.
  bool TakeRetired(std::vector<RetiredSubscriber>& taken);
  // Releases the kept names of an actor that has subscribed again, or that will not.
  void ReleaseKept(const RetiredSubscriber& subscriber);
  // Calls `done` for the remaining kept names, so that the stop does not wait for them. No further
  // names are kept.
  void LeaveKeptToSession();
  // Releases all kept names. Releases no longer wait for each other.
  void Close();

 private:
  struct Request {
    std::shared_ptr<Resident> subscription;
    std::function<void()> done;
  };

  // Keeps the name, queues its release, or begins that.
  void ReleaseInBackground(const Request& request);
  // `counted`: in `releases_`.
  void Begin(const Request& request, bool counted);
  // Begins the next queued release, in place of one that has completed.
  void BeginNext();
  void RemoveBox(const Target& subscription);

  const std::shared_ptr<Alarms> alarms_;
  const std::shared_ptr<Residents> residents_;
  const size_t max_vanished_;
  std::atomic<size_t> vanished_{0};

  std::mutex mutex_;
  std::set<const Resident*> retiring_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::vector<RetiredSubscriber>> retired_subscribers_ ABSL_GUARDED_BY(mutex_);
  // A request is empty until its box has stopped.
  std::map<std::shared_ptr<SubscriptionBox>, Request, OldestFirst> kept_ ABSL_GUARDED_BY(mutex_);
  std::deque<Request> queued_ ABSL_GUARDED_BY(mutex_);
  int releases_ ABSL_GUARDED_BY(mutex_) = 0;  // in flight, for actors that move
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  LostFunction on_lost_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_SUBSCRIPTION_ENDS_H_
