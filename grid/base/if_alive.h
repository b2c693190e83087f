// IfAlive: binds a member function of an object that may be gone by the time of the call.
//
//   directory.Resolve(selector, timeout, IfAlive(this, &Location::OnResolved));
//   alarms.At(until, IfAlive(this, &LocationTable::EvictSelectors, keep, /*unused=*/false));
//
// The object is held during the call. Its class derives from std::enable_shared_from_this.
#ifndef GRID_GRID_BASE_IF_ALIVE_H_
#define GRID_GRID_BASE_IF_ALIVE_H_

#include <functional>
#include <utility>

namespace grid::internal {

// The function calls `method`, which returns void, with `bound` and its own arguments.
template <typename T, typename Method, typename... Bound>
auto IfAlive(T* object, Method method, Bound... bound) {
  return [weak = object->weak_from_this(), object, method,
          ... bound = std::move(bound)](auto&&... arguments) {
    if (const auto held = weak.lock()) {
      std::invoke(method, object, bound..., std::forward<decltype(arguments)>(arguments)...);
    }
  };
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_IF_ALIVE_H_
