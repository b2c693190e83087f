// Node: a member of a cluster in one object: connections, names, membership and actors.
//
//   grid::Node node({.local = "http://10.0.0.1:7420",
//                    .members = {"http://10.0.0.1:7420", "http://10.0.0.2:7420"}});
//   node.Host("shop/cart", MakeCart);              // a cart starts when somebody calls it
//   node.KeepRunning("shop/leader", 1, MakeLeader);    // one in the whole cluster, always
//   kDiskInfo.Register(node.manager(), Stat);      // plain RPC beside it
//
//   absl::Status status = node.Start();            // returns once this node is a member
//   auto total = co_await node.To("shop/cart/4711").Call(kAdd, {.by = 2});
//   status = node.Stop();                          // finishes what runs, hands over, leaves
//
// Start, Stop and the destructor block. They and the functions to call before Start belong to one
// thread, which must not be one of the node's own. All other functions are thread-safe.
#ifndef GRID_GRID_NODE_H_
#define GRID_GRID_NODE_H_

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind.h"
#include "grid/actor/kind_factory.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/member_drain.h"
#include "grid/actor/recipients.h"
#include "grid/directory/directory.h"
#include "grid/manager.h"
#include "grid/membership/gossip_membership.h"
#include "grid/membership/membership.h"
#include "grid/membership/shared_state.h"
#include "grid/node_options.h"
#include "grid/node_stats.h"

namespace grid {

class Node {
 public:
  explicit Node(NodeOptions options);
  // Without Stop the others take this node for dead: its names stay taken until the lease expires.
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // --- Before Start, which returns their errors ---

  // Hosts the actors below `path`, such as shop/cart/4711 below shop/cart. Each starts when it gets
  // its first message, on one of the members that host `path`. `make` is any of
  //
  //   std::unique_ptr<A>                 ()
  //   std::unique_ptr<A>                 (const StartArguments&)         with name and parameters
  //   asio::awaitable<absl::Status>      (Mailbox&, ActorContext&)       a coroutine actor
  //
  // where A is an Actor; the first two may return absl::StatusOr of it. `make` runs at each start
  // of an actor, possibly on several threads at once.
  template <typename Make>
  void Host(std::string_view path, Make make) {
    Host(path, Activation::OnCall(), KindFactory(std::move(make)));
  }
  // Keeps `count` actors running, <path>/0 to <path>/<count - 1>, while any member that called this
  // is there. Each runs once in the cluster; a lost one starts elsewhere when its lease expires.
  template <typename Make>
  void KeepRunning(std::string_view path, size_t count, Make make) {
    Host(path, Activation::Count(count), KindFactory(std::move(make)));
  }
  // Keeps one running on each member that called this.
  template <typename Make>
  void KeepRunningOnEach(std::string_view path, Make make) {
    Host(path, Activation::EachMember(), KindFactory(std::move(make)));
  }
  // The same with all options of a Kind.
  void Host(Kind kind);

  // Listens, joins, and returns once this node is a member and names can be used. Where the members
  // keep the names themselves, that takes most of them: while some are missing it waits for three
  // seconds, so that members may start one after the other, and calls to actors wait for the rest.
  // If this node can't join within NodeOptions::start_timeout, it returns the reason.
  // kInvalidArgument names the wrong option. After an error the node can only be destroyed.
  absl::Status Start();

  // Takes on nothing new, lets calls and actors finish for NodeOptions::drain_timeout, gives the
  // names back and closes the connections. kDeadlineExceeded names the actors that were killed.
  // A node does not start again. Idempotent.
  absl::Status Stop();

  // The actor of that name, for Call and Send (actor/recipients.h). Before Start, and if `name` is
  // no valid name, every call fails.
  Recipients To(std::string_view name, CallPolicy policy = {}) const;
  // One or several of the actors that match `selector`, as `routing` says.
  Recipients To(Selector selector, Routing routing = {}, CallPolicy policy = {}) const;

  const std::string& name() const { return manager_->local(); }

  // OK while this node takes part in the cluster, for load balancers and the like. Otherwise
  // kUnavailable says why not: it has not started or joined, it leaves, it is cut off from most
  // members, or another process has its name. Any thread, after the constructor.
  absl::Status Ready() const;

  // --- What the node is made of ---

  Manager& manager() const { return *manager_; }
  // Only after a successful Start, and not if NodeOptions::directory is "none".
  Directory& directory() const;
  Membership& members() const;
  // What the members tell each other of themselves; `load` comes from the nodes.
  SharedState& state() const;
  ActorSystem& actors() const;
  KindStarter& starter() const;
  // Takes members in, and removes them, while the cluster runs.
  GossipMembership& gossip() const;
  // Takes this member out of service without stopping it.
  MemberDrain& drain() const;

  NodeStats Stats() const;

 private:
  struct Inside;
  friend absl::Status Serve(Node& node);

  void Host(std::string_view path, Activation activation, Kind::Factory factory);
  // Listens, and begins to join.
  absl::Status Open();
  absl::Status Join();
  absl::Status KeepRunning();
  absl::Status Leave();

  std::unique_ptr<Inside> inside_;
  std::unique_ptr<Manager> manager_;  // never null
};

}  // namespace grid

#endif  // GRID_GRID_NODE_H_
