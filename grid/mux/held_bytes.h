// HeldBytes: the bytes of one peer's calls and unread stream messages, in total and for each route. A
// route is a handler on one subroute. Belongs to one session.
#ifndef GRID_GRID_MUX_HELD_BYTES_H_
#define GRID_GRID_MUX_HELD_BYTES_H_

#include <algorithm>
#include <cstddef>

#include "absl/container/flat_hash_map.h"
#include "grid/base/clock.h"
#include "grid/base/invariant.h"

namespace grid {

struct HandlerEntry;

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
  explicit HeldBytes(size_t small) : small_(small) {}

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
    routes_.try_emplace(part.route, Route{0, now}).first->second.bytes += bytes;
  }
  [[gnu::noinline]] void ReleaseFromRoute(Part& part) {
    const auto route = routes_.find(part.route);
    internal::Deduct(route->second.bytes, part.of_route - part.bytes);
    route->second.reached = std::max(route->second.reached, part.arrived);
    part.of_route = part.bytes;
    if (route->second.bytes == 0) routes_.erase(route);
  }

  const size_t small_;
  size_t total_ = 0;
  absl::flat_hash_map<const HandlerEntry*, Route> routes_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_HELD_BYTES_H_
