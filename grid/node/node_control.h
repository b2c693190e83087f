// The state of a Node that plugins and gridctl reach from outside node.cc.
#ifndef GRID_GRID_NODE_NODE_CONTROL_H_
#define GRID_GRID_NODE_NODE_CONTROL_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/kind.h"
#include "grid/node.h"
#include "grid/node/io_thread.h"

namespace grid::internal {

// NodeAdditions: what the program and its plugins have added to a Node. One thread at a time.
struct NodeAdditions {
  using HandlerKey = std::pair<uint16_t, std::string>;  // id and subroute
  using HandlerOwners = std::map<HandlerKey, std::shared_ptr<const KindTable>>;

  absl::Status wrong = {};             // the first error, for Start or HostAddedKinds
  KindTable kinds = {};                // not hosted yet
  HandlerOwners plugin_handlers = {};  // each with the kinds of its plugin
};

// NodeControl: the control thread of a Node, and the settings that only gridctl and Python need.
// Set them before Node::Start.
struct NodeControl : NodeAdditions {
  // Runs the directory, the members and all timers. It starts once the port is ours, because a program
  // that is started twice by mistake must not take the names of the first.
  IoThread thread{IoThread::Begin::kLater};
  // Start leaves the start of `thread` to its caller. Until then the node only makes plain calls.
  bool defers_thread = false;
  // The node is a client of the cluster, even if its connections are a member's. Start does not listen.
  bool is_client = false;
  // The folder of the node's own store, if it has one (FolderAgreement).
  std::string state_folder = {};
};

inline NodeControl& ControlOf(Node& node) { return static_cast<NodeControl&>(AdditionsOf(node)); }

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_NODE_CONTROL_H_
