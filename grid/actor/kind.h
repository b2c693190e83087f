// Kind: describes the actors below one path: their factory, on which member and when they start,
// and which callers may start them.
//
//   Kind cart{.path = *Path::Parse("shop/cart"),
//             .factory = [](const StartArguments& start) { return MakeCart(start.parameters); },
//             .placement = Placement::Spread()};
//   Kind leader{.path = *Path::Parse("shop/leader"), .factory = ...,
//               .activation = Activation::Count(1)};        // a singleton: shop/leader/0
//
// KindTable: the Kinds that a process hosts. A value; any thread may read it.
#ifndef GRID_GRID_ACTOR_KIND_H_
#define GRID_GRID_ACTOR_KIND_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/placement.h"
#include "grid/directory/name.h"
#include "grid/directory/selector.h"
#include "grid/membership/membership_view.h"
#include "handlers/context.h"

namespace grid {

namespace internal {
// A loaded plugin, or the script of a Python kind. The descriptor is open while this object exists.
struct PluginFile {
  std::string path = {};
  int descriptor = -1;
  void* library = nullptr;  // from dlopen
};
// A member's attribute: the paths of its kinds with Kind::revive, separated by commas.
inline constexpr char kRevivedKinds[] = "grid-revives";
inline constexpr std::chrono::milliseconds kDefaultStartTimeout{10'000};
}  // namespace internal

// The parameters of a start, by key. Their number and size have the same limits as attributes. The
// factory and the admission filter get all of them. A parameter whose key begins with "_" is
// hidden, and appears in no listing and no log. The others are stored in the directory as the
// attributes kParameterPrefix + key.
using StartParameters = std::map<std::string, std::string>;
inline constexpr char kParameterPrefix[] = "start.";
// kInvalidArgument names the parameter and the limit.
absl::Status CheckStartParameters(const StartParameters& parameters);
// Returns `parameters` without the hidden ones.
StartParameters VisibleParameters(const StartParameters& parameters);

// Selectors for the resources that an actor works with, under the names that its factory uses.
using Resources = std::map<std::string, Selector>;
inline constexpr size_t kMaxResources = 64;

struct StartArguments {
  Name name;
  StartParameters parameters = {};
  Resources resources = {};  // the Kind's, overridden by those of the start
  Caller caller = {};        // the requesting process; no address if it is this one
  // The start asks for a process of its own, whatever the Kind's placement says.
  bool isolated = false;
  // For the library: those of the Kind.
  std::shared_ptr<const internal::PluginFile> plugin = nullptr;
  std::chrono::milliseconds start_timeout = internal::kDefaultStartTimeout;
  bool supervised = false;  // a Patrol asks for the start
};

// When the actors of a Kind start.
class Activation {
 public:
  // Returns how many actors should run. It is called on the thread of the supervisor (Patrol). If
  // it throws, the exception is logged and the last count stays in force.
  using CountFunction = std::function<size_t(const MembershipView&)>;

  Activation() = default;  // Explicit
  // Each actor is started explicitly, with KindStarter::Start.
  static Activation Explicit() { return Activation(); }
  // Each actor is started by its first message: a Call or Send to its name while no actor holds
  // that name. The actor ends after `idle` without a message, unless Kind::options says otherwise,
  // and the next message starts it again.
  static Activation OnCall(std::chrono::milliseconds idle = std::chrono::minutes(15)) {
    Activation activation;
    activation.on_call_ = true;
    activation.idle_ = idle;
    return activation;
  }
  // A supervisor (Patrol) keeps `count` actors running, named <path>/0, <path>/1 and so on. A Node
  // creates the supervisor automatically. Other programs create it with count() (patrol.h).
  static Activation Count(size_t count) {
    return Count([count](const MembershipView&) { return count; });
  }
  static Activation Count(CountFunction count) {
    Activation activation;
    activation.count_ = std::move(count);
    return activation;
  }

  // One actor is kept running on each member that hosts the Kind and matches the `with` attributes
  // of its placement, also as members join and leave. The actors are named as with Count, and any
  // of them may run on any of these members.
  static Activation EachMember() {
    Activation activation;
    activation.each_member_ = true;
    return activation;
  }

  // Null unless made by Count.
  const CountFunction& count() const { return count_; }
  bool each_member() const { return each_member_; }
  bool on_call() const { return on_call_; }
  std::chrono::milliseconds idle() const { return idle_; }

 private:
  bool on_call_ = false;
  bool each_member_ = false;
  std::chrono::milliseconds idle_{0};
  CountFunction count_;
};

struct Kind {
  // Must not return null. If it throws, the exception becomes the error of the start.
  using Factory = std::function<absl::StatusOr<std::unique_ptr<Actor>>(const StartArguments&)>;
  // An error or an exception refuses the start, with the delivery class kRejected. The code is
  // kPermissionDenied if the filter returned that code, otherwise kFailedPrecondition.
  using AdmissionFilter = std::function<absl::Status(const StartArguments&)>;
  struct Subscription {
    std::string topic = {};
    std::string actor = {};  // a name of this kind, which is not below the topic

    // The shared name by which each host of the kind announces the subscription to publishers.
    absl::StatusOr<Name> Marker() const {
      return Name::Parse(topic + "/grid-subscriptions/" + actor);
    }
  };

  // Names below it are of this kind; two segments or more.
  Path path;
  // Also called when the actor restarts, perhaps on several threads at once.
  Factory factory = {};
  Placement placement = Placement::Spread();
  Activation activation = {};
  ActorOptions options = {};
  Resources resources = {};
  AdmissionFilter admit = {};  // null: every start is admitted
  // Rebalancing, for a Node: how many idle actors a member may move to other members each second,
  // while it runs more than its share, as after a restart or a join. An actor is moved by stopping it
  // and starting it elsewhere, without start parameters, so it keeps only the state that it has
  // saved. This needs Activation::OnCall, and the placement Spread, Random or RoundRobin. Up to
  // 10,000; 0: actors stay where they have started.
  // The actors that have been idle for longest move first. One whose move fails starts again on its former
  // member.
  size_t rebalance = 0;
  // The types of message that its actors handle, such as {kAdd, kRemove}. With them, gridctl and
  // calls over HTTP check and convert JSON by the fields (grid/docs/http.md). The list restricts
  // nothing: an actor may handle further types.
  std::vector<DeclaredMessage> messages = {};
  // For a Node: actors that get the messages of a topic's Publishers wherever they are placed, such as
  // {{"shop/orders", "shop/audit/7"}}. A publication starts its subscriber, so this needs
  // Activation::OnCall. Up to 1,000.
  // A Publisher sends to the actor by name, one message at a time, and waits while it stops or moves. It
  // needs the rights `publish` and `activate` for it. `gridctl pub` starts it too. The actor is a group of
  // its own, and has no member or epoch in reports. It is away while the kind has no host. Plain sends and
  // selectors with attributes skip these subscriptions. A publisher whose path contains the actor reaches
  // it only while it runs.
  std::vector<Subscription> subscriptions = {};
  // Of two kinds with one path, the one with the greater version is hosted. A running Node then stops
  // the older actors with StopMode::kAfterQueue, unless their activation is Explicit. They keep only the
  // state that they have saved (grid/docs/plugins.md). The older Kind is destroyed after its last actor.
  uint64_t version = 0;
  // How many older actors each member stops in a second, and at a time; 1 to 10,000.
  size_t replace_rate = 100;
  // For the library: the plugin that the process of an isolated actor must load.
  std::shared_ptr<const internal::PluginFile> plugin = nullptr;
  // For a Node: an actor is started again, without a call and without start parameters, when it has
  // ended with its member or its lease, by a member's stop, rebalancing or a new version, or by failed
  // restarts. It stays down after a deliberate stop or its idle timeout, unless a failure coincides, and
  // after too many exceptions. The hosts keep the names in memory, so one of them must remain. This needs
  // Activation::OnCall and exclusive names.
  // An actor may also stay down if it loses its lease while its member stays registered, and ends
  // more than about half a second after the removal of its name.
  // Crashes of an isolated process count as exceptions, and OnException::kStop keeps the actor down too. An
  // actor that ends on purpose during its member's Stop may return.
  // Starts begin about a second after the lease has expired or the member has left, a few at a time. A
  // failed start is repeated with a growing pause, even beyond max_restarts.
  bool revive = false;
  // The time from the start of an isolated actor's process until OnStart has ended; 1 ms to 49 days.
  // The process is then killed, and the start fails with kDeadlineExceeded. Other actors have no limit.
  std::chrono::milliseconds start_timeout = internal::kDefaultStartTimeout;
  // Declares that its actors keep nothing that outlives them, as caches do. As subscribers they are then
  // live: publishers don't wait for one that has gone with its member (grid/docs/topics.md).
  bool stateless = false;

  // kInvalidArgument names the field.
  absl::Status Check() const;
};

class KindTable {
 public:
  // Keeps the greater version if the path has a Kind, and fails with kAlreadyExists for an equal one.
  // kInvalidArgument as Check says; kResourceExhausted when the paths together get longer than an
  // attribute may be.
  absl::Status Add(Kind kind);

  // The Kind with the longest path that `name` lies below. Null: none. Valid as long as the table.
  const Kind* Find(const Name& name) const;
  // The Kind with exactly this path.
  const Kind* Find(const Path& path) const;
  // By path.
  const std::map<std::string, Kind>& kinds() const { return kinds_; }
  // For Member::kKinds.
  std::string Paths() const;
  // For Member::kStartedByCalls.
  std::string PathsStartedByCalls() const;
  // Those two, Member::kSupervised, kPlacements, kVersions and kRevivedKinds, unless they are empty.
  Attributes MemberAttributes() const;

 private:
  std::map<std::string, Kind> kinds_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_KIND_H_
