// PublishedView: the newest view of a Membership, and its watches. All implementations of Membership
// use it.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_PUBLISHED_VIEW_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_PUBLISHED_VIEW_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/internal/event_watch.h"
#include "grid/membership/membership.h"

namespace grid::internal {

class PublishedView final : public std::enable_shared_from_this<PublishedView> {
 public:
  // A view copies all members. From this many on, memberships collect changes for a moment, so that a
  // change of all members does not cost each of them quadratic time.
  static constexpr size_t kLargeCluster = 40;

  using ViewPtr = MembershipWatcher::ViewPtr;

  // `io` outlives the Membership.
  PublishedView(asio::io_context& io, size_t max_watches)
      : io_(io), gate_(std::make_shared<IoGate>(io)), max_watches_(max_watches) {}
  ~PublishedView() { gate_->Close(); }

  asio::io_context& io() { return io_; }

  // --- Any thread ---

  ViewPtr View() const;
  absl::StatusOr<MembershipWatcher> Watch();
  uint64_t watch_limit() const { return watch_limit_.load(); }

  // --- The membership's thread ---

  // Sets the view's number.
  void Publish(MembershipView view);
  // Ends every watch with `why`, which must not be OK.
  void End(const absl::Status& why);

 private:
  class ViewWatch;

  // Those that have not been closed.
  std::vector<std::shared_ptr<ViewWatch>> Watches() const;

  asio::io_context& io_;
  const std::shared_ptr<IoGate> gate_;
  const size_t max_watches_;
  std::atomic<uint64_t> watch_limit_{0};
  mutable std::mutex mutex_;
  ViewPtr view_ ABSL_GUARDED_BY(mutex_) = std::make_shared<const MembershipView>();
  std::vector<std::weak_ptr<ViewWatch>> watches_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_PUBLISHED_VIEW_H_
