#include "grid/admin/subject.h"

#include "grid/runtime/manager_core.h"

namespace grid::admin {

const Node* Subject::member() const {
  return node_ != nullptr && node_->HasDirectory() ? node_ : nullptr;
}

bool Subject::IsRunning() const { return internal::CoreAccess::Of(manager_)->IsRunning(); }

absl::Status Subject::Ready() const {
  if (node_ != nullptr) return node_->Ready();
  const ManagerStats stats = manager_.Stats();
  if (stats.draining > 0) return absl::UnavailableError("leaving");
  if (!IsRunning()) return absl::UnavailableError("not running");
  if (stats.total.same_name > 0)
    return absl::UnavailableError("another process has this node's name");
  return absl::OkStatus();
}

NodeStats Subject::Stats() const {
  return node_ != nullptr ? node_->Stats() : NodeStats{.manager = manager_.Stats()};
}

}  // namespace grid::admin
