// Rebalancer: moves idle actors of the kinds with Kind::rebalance away from this member, while it
// runs more than its share of them. It also stops the actors of kinds that were replaced, and
// starts the subscribers among them again.
//
// Each member publishes its numbers of actors in the SharedState, and decides only about its own
// actors, so no member coordinates. The actors that have been idle for the longest time move first.
//
// A member gets one actor of a kind, and further ones only once that has started there. After a
// failed start it gets none for a while, and then one again.
//
// Belongs to the thread of `io`. Everything that it is given must outlive it.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REBALANCER_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REBALANCER_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/supervise/subscriber_restarts.h"
#include "grid/actor/kind.h"
#include "grid/actor/kind_starter.h"
#include "grid/loop/loop_timer.h"
#include "grid/membership/gossip_membership.h"

namespace grid::internal {

// In the SharedState: the number of a member's actors that run a replaced version of their kind.
inline constexpr char kOutdatedKey[] = "grid-outdated";

// How many actors `self` should move to each other member now, `most` in all. `counts` has the
// number of actors on each member that can run them, including `self`.
std::map<std::string, size_t> PlanRebalancing(const std::string& self,
                                              const std::map<std::string, size_t>& counts,
                                              size_t most);

class Rebalancer final : public std::enable_shared_from_this<Rebalancer> {
 public:
  Rebalancer(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
             std::shared_ptr<const KindTable> kinds, ActorHost& actors, KindStarter& starter,
             GossipMembership& members, Directory& directory, std::shared_ptr<LogSink> log);

  // The kinds have changed.
  void SetKinds(std::shared_ptr<const KindTable> kinds);
  // Any thread.
  uint64_t moved() const { return moved_; }

 private:
  void Round();
  std::vector<LocalActor> ActorsOf(const Kind& kind) const;
  // Stops some of the actors with an older version, and returns the number of all of them.
  size_t StopOutdated(const Kind& kind, const std::vector<LocalActor>& actors);
  void OnReplaced(const Name& name, const std::optional<Attributes>& subscriber);
  // The numbers of actors of `kind` on the members that can run them.
  std::map<std::string, size_t> Counts(const Kind& kind, size_t own) const;
  void Move(const Kind& kind, size_t own);
  // A kind on one member.
  using Place = std::pair<std::string, std::string>;
  struct Record {
    uint64_t incarnation = 0;  // of the member
    bool proven = false;       // the last start there has succeeded
    int failures = 0;          // in a row
    TimePoint avoided_until = TimePoint::min();
  };

  void OnStopped(const Place& place, const StartRequest& start, const absl::Status& stopped);
  void OnStarted(const Place& place, const Name& name, const absl::StatusOr<StartResult>& started);

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  std::shared_ptr<const KindTable> kinds_;
  ActorHost& actors_;
  KindStarter& starter_;
  GossipMembership& members_;
  const std::shared_ptr<SubscriberRestarts> restarts_;
  LoopTimer timer_;
  std::string published_;
  // The numbers of all actors and of outdated ones, by kind, as of ActorHost::changes `changes_`.
  std::map<std::string, std::pair<size_t, size_t>> counted_;
  uint64_t changes_ = 0;
  std::map<Place, Record> records_;
  size_t moving_ = 0;
  size_t outdated_ = 0;  // as published
  std::atomic<uint64_t> moved_{0};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REBALANCER_H_
