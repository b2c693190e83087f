// NodeControl: the control thread of a Node, and the two settings that only gridctl needs. Set them
// before Node::Start.
#ifndef GRID_GRID_NODE_NODE_CONTROL_H_
#define GRID_GRID_NODE_NODE_CONTROL_H_

#include "grid/node.h"
#include "grid/node/io_thread.h"
#include "grid/node/node_additions.h"

namespace grid::internal {

struct NodeControl : NodeAdditions {
  // Runs the directory, the members and all timers. It starts once the port is ours, because a program
  // that is started twice by mistake must not take the names of the first.
  IoThread thread{IoThread::Begin::kLater};
  // Start leaves the start of `thread` to its caller. Until then the node only makes plain calls.
  bool defers_thread = false;
  // The node is a client of the cluster, even if its connections are a member's. Start does not listen.
  bool is_client = false;
};

inline NodeControl& ControlOf(Node& node) { return static_cast<NodeControl&>(AdditionsOf(node)); }

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_NODE_CONTROL_H_
