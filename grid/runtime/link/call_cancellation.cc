#include "grid/runtime/link/call_cancellation.h"

#include <utility>

#include "grid/runtime/link/link.h"

namespace grid {
namespace {

class CancelTask final : public LinkTask {
 public:
  explicit CancelTask(std::shared_ptr<CallCancellation> cancellation)
      : cancellation_(std::move(cancellation)) {}
  void Run(Link& link) override { link.CancelCall(*cancellation_); }

 private:
  const std::shared_ptr<CallCancellation> cancellation_;
};

}  // namespace

void CallCancellation::GoesBy(Link& link) {
  link_ = link.weak_from_this();
  has_link_ = true;
}

// Either this sees the link, or Link::StartCall sees that it is cancelled.
bool CallCancellation::Cancel(const std::shared_ptr<CallCancellation>& call) {
  call->cancelled_ = true;
  if (!call->has_link_) return false;
  if (const std::shared_ptr<Link> link = call->link_.lock()) {
    std::unique_ptr<LinkTask> task = std::make_unique<CancelTask>(call);
    link->Post(task);  // down: the call has been completed
  }
  return true;
}

}  // namespace grid
