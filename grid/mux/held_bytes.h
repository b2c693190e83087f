// HeldBytes: the bytes of one peer's calls and unread stream messages, in total and for each route. A
// route is a handler on one subroute. Belongs to one session.
#ifndef GRID_GRID_MUX_HELD_BYTES_H_
#define GRID_GRID_MUX_HELD_BYTES_H_

#include <algorithm>
#include <cstddef>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "grid/base/clock.h"
#include "grid/base/invariant.h"

namespace grid {

struct HandlerEntry;

// The bytes of each route from all peers of a manager. Any thread.
class RouteTotals {
 public:
  struct Total {
    size_t bytes = 0;
    TimePoint reached = TimePoint::min();  // the arrival of the newest bytes that it has released
  };

  Total Of(const HandlerEntry* route) {
    const std::lock_guard lock(mutex_);
    const auto found = totals_.find(route);
    return found == totals_.end() ? Total() : found->second;
  }
  void Recount(const HandlerEntry* route, size_t before, size_t after, TimePoint reached) {
    if (before == after) return;
    const std::lock_guard lock(mutex_);
    Total& total = totals_[route];
    internal::Recount(total.bytes, before, after);
    if (after < before) total.reached = std::max(total.reached, reached);
    if (total.bytes == 0) totals_.erase(route);
  }

 private:
  std::mutex mutex_;
  absl::flat_hash_map<const HandlerEntry*, Total> totals_ ABSL_GUARDED_BY(mutex_);
};

class HeldBytes {
 public:
  // The part of one call, or of one stream's unread messages.
  struct Part {
    const HandlerEntry* route = nullptr;  // only a key
    size_t bytes = 0;
    size_t of_route = 0;     // counted for the route
    TimePoint arrived = {};  // the latest of those
  };
  struct Route {
    size_t bytes = 0;
    // The arrival of the newest bytes that it has released, or else of its first. A hung or slow route
    // lags behind the present, even if old calls end or expire.
    TimePoint reached = {};
  };

  // The peer's first `small` bytes count for no route, which saves ordinary calls the lookup.
  // `totals` must outlive it.
  HeldBytes(size_t small, RouteTotals& totals) : small_(small), totals_(totals) {}
  ~HeldBytes() {
    for (auto& [key, route] : routes_) SetBytes(key, route, 0);
  }

  size_t total() const { return total_; }
  size_t small() const { return small_; }
  Route Of(const HandlerEntry* route) const {
    const auto found = routes_.find(route);
    return found == routes_.end() ? Route() : found->second;
  }

  // `expanded`: the size that the bytes will have after decompression, which counts for the route.
  void Add(Part& part, size_t bytes, size_t expanded, TimePoint now) {
    if (total_ + expanded > small_ && expanded != 0) [[unlikely]] {
      AddToRoute(part, expanded, now);
    }
    part.bytes += bytes;
    total_ += bytes;
  }
  void Release(Part& part, size_t bytes) {
    bytes = std::min(bytes, part.bytes);
    part.bytes -= bytes;
    internal::Deduct(total_, bytes);
    if (part.of_route > part.bytes) [[unlikely]] {
      ReleaseFromRoute(part);
    }
  }
  void Release(Part& part) { Release(part, part.bytes); }

 private:
  [[gnu::noinline]] void AddToRoute(Part& part, size_t bytes, TimePoint now) {
    part.of_route += bytes;
    part.arrived = now;
    Route& route = routes_.try_emplace(part.route, Route{0, now}).first->second;
    SetBytes(part.route, route, route.bytes + bytes);
  }
  [[gnu::noinline]] void ReleaseFromRoute(Part& part) {
    const auto route = routes_.find(part.route);
    size_t left = route->second.bytes;
    internal::Deduct(left, part.of_route - part.bytes);
    route->second.reached = std::max(route->second.reached, part.arrived);
    SetBytes(part.route, route->second, left);
    part.of_route = part.bytes;
    if (route->second.bytes == 0) routes_.erase(route);
  }

  // Rounds down for the totals, so that small calls rarely take their lock.
  void SetBytes(const HandlerEntry* key, Route& route, size_t bytes) {
    const size_t step = small_ + 1;
    totals_.Recount(key, route.bytes / step * step, bytes / step * step, route.reached);
    route.bytes = bytes;
  }

  const size_t small_;
  RouteTotals& totals_;
  size_t total_ = 0;
  absl::flat_hash_map<const HandlerEntry*, Route> routes_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_HELD_BYTES_H_
