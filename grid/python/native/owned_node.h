// OwnedNode: a Node that Python owns. Start and Stop block, so each gets a thread.
#ifndef GRID_GRID_PYTHON_NATIVE_OWNED_NODE_H_
#define GRID_GRID_PYTHON_NATIVE_OWNED_NODE_H_

#include "grid/python/native/call_control.h"

#include <thread>

#include "grid/node.h"
#include "grid/python/native/services.h"

namespace grid::python {

class OwnedNode : public Node, public std::enable_shared_from_this<OwnedNode> {
 public:
  explicit OwnedNode(NodeSettings settings)
      : Node(settings.ForNode()), services_(*this, std::move(settings)) {}

  NodeServices& services() { return services_; }
  // Raises unless the node has a directory, without which its accessors would abort.
  Node& WithDirectory() {
    if (!HasDirectory()) python::Check(absl::FailedPreconditionError("this node has no directory"));
    return *this;
  }
  // Node::Group. Its first call may wait for the list of members, so the others wait for that one.
  absl::StatusOr<PeerGroup> GroupOfAll() {
    const std::lock_guard lock(grouping_);
    return Group();
  }
  // Start and Stop each run once, and never together. All callers get the result.
  void Run(ReplyTo reply, bool start) {
    Step& step = start ? start_ : stop_;
    const std::lock_guard lock(mutex_);
    if (step.result.has_value()) return reply(*step.result);
    if (step.waiting.empty()) std::thread(&OwnedNode::RunStep, shared_from_this(), &step).detach();
    step.waiting.push_back(std::move(reply));
  }

 private:
  struct Step {
    std::vector<ReplyTo> waiting;
    std::optional<absl::Status> result;
  };
  void RunStep(Step* step) {
    const std::lock_guard running(running_);
    const absl::Status result = step == &start_ ? services_.Start() : services_.Stop();
    const std::lock_guard lock(mutex_);
    step->result = result;
    for (const ReplyTo& reply : std::exchange(step->waiting, {})) reply(result);
  }

  NodeServices services_;
  std::mutex grouping_, running_, mutex_;  // the last guards the steps
  Step start_, stop_;
};
using NodeHandle = std::shared_ptr<OwnedNode>;

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_OWNED_NODE_H_
