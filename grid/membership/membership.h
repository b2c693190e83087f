// Membership: tracks which members are alive, and is the only authority on that. The Directory
// tracks the holders of names.
//
//   Membership& members = node.members();
//   for (const Member& member : members.View()->members) ...
//   absl::StatusOr<MembershipWatcher> watcher = members.Watch();
//   for (;;) {
//     absl::StatusOr<MembershipWatcher::ViewPtr> view = co_await watcher->Next();
//     if (!view.ok()) break;
//   }
//   const AttributeChanges load = {{"load", "0.7"}};
//   absl::Status told = co_await members.Change(load);
//   absl::Status blocked = co_await members.DeclareDown(member.name, member.incarnation);
//
// A process that joins as a client sees the members but is not one, so no actors are placed on it.
//
// Any thread. Completions run on their associated executor, otherwise on the membership's thread
// (do not block there).
#ifndef GRID_GRID_MEMBERSHIP_MEMBERSHIP_H_
#define GRID_GRID_MEMBERSHIP_MEMBERSHIP_H_

#include <boost/asio/use_awaitable.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/event_watcher.h"
#include "grid/membership/membership_view.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

// Delivers new views. Next (grid/directory/event_watcher.h) completes with the newest view, never
// null, once it is newer than the last one delivered: a slow reader misses intermediate views, never
// the latest. The first Next completes at once, unless the view has number 0.
class MembershipWatcher : public EventWatcher<std::shared_ptr<const MembershipView>> {
 public:
  using ViewPtr = std::shared_ptr<const MembershipView>;
  using EventWatcher::EventWatcher;
};

// By key: the new value, or nothing to remove the attribute. Other attributes stay.
using AttributeChanges = std::map<std::string, std::optional<std::string>>;

// Totals since the Membership was made, unless marked as gauges.
struct MembershipStats {
  uint64_t members = 0;       // gauge: in the view, with clients and members that are down
  uint64_t joined = 0;        // gauge: 1 while others see us
  uint64_t views = 0;         // the number of the newest
  uint64_t lost = 0;          // times that we lost our membership with its lease
  uint64_t suspected = 0;     // times that a member became suspect
  uint64_t retries = 0;       // retries of joining, publishing a change or watching
  uint64_t tombstones = 0;    // gauge: incarnations that were declared down
  uint64_t declared = 0;      // times that we have declared one down
  uint64_t renounced = 0;     // times that we were declared down and rejoined as a new incarnation
  uint64_t ignored = 0;       // records of gossip that are invalid, or of a later release
  uint64_t member_limit = 0;  // members left out because of max_members
  uint64_t watch_limit = 0;   // Watch refused because of max_watches
  // Of gossip (gossip_membership.h):
  uint64_t refuted = 0;        // times that we were suspect, and showed that we are alive
  uint64_t bad_links = 0;      // times that others reached a member that did not respond to us
  uint64_t key_limit = 0;      // values refused or left out because of max_keys
  uint64_t value_limit = 0;    // the same for max_value_bytes
  uint64_t message_limit = 0;  // messages that were full: max_message_bytes
};

class Membership {
 public:
  virtual ~Membership() = default;

  // Our own name in the mesh. A client has one, too.
  virtual const std::string& self() const = 0;
  // Never null.
  virtual std::shared_ptr<const MembershipView> View() const = 0;
  // kResourceExhausted for more than max_watches.
  virtual absl::StatusOr<MembershipWatcher> Watch() = 0;
  virtual MembershipStats Stats() const = 0;
  // Returns, by member, the values of a metric that members publish apart from their attributes,
  // such as their load.
  virtual std::map<std::string, double> Metric(std::string_view /*key*/) const { return {}; }

  // Changes this member's attributes. Completes with OK once the change is available to other
  // members, which may not all have seen it yet. Errors:
  //   kInvalidArgument names the invalid attribute. Nothing is changed.
  //   kFailedPrecondition: this node is a client.
  //   kCancelled: this member has left.
  // After any other error, such as an unreachable membership source, the change is still published
  // as soon as possible, even after a lost lease.
  template <typename Token = asio::use_awaitable_t<>>
  auto Change(AttributeChanges changes, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Membership::StartChange, this,
                                                   std::move(changes));
  }

  // Leaves the cluster, and completes with OK once other members can see that. This happens at once
  // if the membership source is reachable, and otherwise when this member's lease has expired.
  // Watches continue.
  template <typename Token = asio::use_awaitable_t<>>
  auto Leave(Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Membership::StartLeave, this);
  }

  // Declares this incarnation of a member down for the whole cluster. It is down in all views, no
  // actors are placed on it, and it can't come back. If its process is alive, the process learns of
  // this, releases all its names, and joins again as a new incarnation, so an address is never
  // blocked. The tombstone lasts as long as members that are down stay in the view. Any member may
  // declare any member down, including itself.
  //
  // Completes with OK once other members can see the declaration, or at once if the incarnation is
  // already down or has been replaced. Errors:
  //   kNotFound: the incarnation is unknown.
  //   kFailedPrecondition: this node is a client.
  //   kCancelled: this member has left.
  //   kUnavailable: no member responds. The declaration is sent as soon as one does.
  template <typename Token = asio::use_awaitable_t<>>
  auto DeclareDown(std::string name, uint64_t incarnation, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Membership::StartDeclareDown, this,
                                                   std::move(name), incarnation);
  }

  virtual void StartChange(AttributeChanges changes, Completion<absl::Status> completion) = 0;
  virtual void StartLeave(Completion<absl::Status> completion) = 0;
  virtual void StartDeclareDown(std::string name, uint64_t incarnation,
                                Completion<absl::Status> completion) = 0;
};

// `attributes` after `changes`. kInvalidArgument names a bad attribute, or Member::kUrl, which
// can't be changed.
absl::StatusOr<Attributes> WithChanges(Attributes attributes, const AttributeChanges& changes);

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_MEMBERSHIP_H_
