#include "grid/admin/subject.h"

#include <exception>

#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/user_code.h"

namespace grid::admin {

const Node* Subject::member() const {
  return node_ != nullptr && node_->HasDirectory() ? node_ : nullptr;
}

bool Subject::IsRunning() const { return internal::CoreAccess::Of(manager_)->IsRunning(); }

absl::Status Subject::Ready() const {
  absl::Status ready = node_ != nullptr ? node_->Ready() : ManagerReady();
  if (!ready.ok() || program_ready_ == nullptr) return ready;
  try {
    return program_ready_();
  } catch (...) {
    return absl::InternalError(internal::ExceptionText(std::current_exception()));
  }
}

absl::Status Subject::ManagerReady() const {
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
