// ActorLimits: the limits of an ActorSystem. An operation that exceeds one fails with
// kResourceExhausted, rejected or not sent; the status names the limit, and ActorStats counts it.
// Only max_fan_out, max_handles, max_locations and max_stop_hooks refuse nothing, but cost time.
// The limits of the Directory hold as well, and some are smaller by default.
#ifndef GRID_GRID_ACTOR_ACTOR_LIMITS_H_
#define GRID_GRID_ACTOR_ACTOR_LIMITS_H_

#include <cstddef>

namespace grid {

struct ActorLimits {
  size_t max_actors = 100'000;        // actors and mailboxes of this process
  size_t max_deliveries = 100'000;    // unanswered messages from other processes
  size_t max_calls = 100'000;         // Call, Send and Gather in flight
  size_t max_waiting_calls = 10'000;  // of these, the ones that wait for a target
  size_t max_targets = 100'000;       // of one message
  size_t max_fan_out = 64;            // members that one message is in flight to, at a time
  // The most distinct selectors and shared names that have their own watch. Beyond this limit,
  // plain Under selectors share feeds of changes, and all others are looked up for each use. It
  // also limits how many selectors on feeds refresh at once in the background after a failover.
  size_t max_handles = 1'000;
  // Outcomes kept to answer repeated calls (CallPolicy::deduplicate), and their bytes.
  size_t max_remembered = 100'000;
  size_t max_remembered_bytes = size_t{64} << 20;
  // Names whose location is kept although they have no handle. Each takes about 600 bytes. Half as many
  // publishers of ActorSystem::Topic are kept.
  size_t max_locations = 250'000;
  // Stop hooks (Actor::BeforeStop) that run at a time. Further ones wait. 0 counts as 1.
  // Each second in which no hook ends admits as many more, but only of actors that are awaited.
  // So each level of children that a hook stops can cost 2 s of its stop_timeout. An actor that the library
  // stops keeps handling messages while it waits. An explicit stop closes the mailbox at once.
  size_t max_stop_hooks = 256;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_LIMITS_H_
