// ParentCall: the call that a handler serves, as the parent of the calls that the handler makes.
//
//   co_await kRead.Call(peer, request, {.parent = context});      // a request
//   kList.Open(peer, prefix, {.parent = context});                // a stream
//   co_await node.To("shop/cart/7").With(context).Call(kAdd, item);
//
// A nested call inherits:
//   - the deadline, less up to 1 ms that a connection may have added by rounding. Its own timeout
//     or deadline can only shorten it;
//   - cancellation. It ends with kCancelled if the parent is cancelled while the handler runs. It is
//     not cancelled when the handler finishes;
//   - the priority and the trace, unless it has its own. If this node exports a span for the parent,
//     that span is the parent of the nested call's spans;
//   - the metadata. Its own entries are added, and replace inherited ones with the same key.
//
// It does not inherit the caller's identity. It fails with kInvalidArgument if all its metadata exceeds the
// limit. If a handler fails after the inherited deadline, its caller gets kDeadlineExceeded, maybe
// executed.
//
// A ParentCall refers to a RequestContext or an ActorContext. The context must be valid when the
// nested call starts (with an awaitable: when it is awaited), but need not outlive it.
#ifndef GRID_HANDLERS_PARENT_CALL_H_
#define GRID_HANDLERS_PARENT_CALL_H_

#include <chrono>
#include <concepts>
#include <cstdint>
#include <memory>

#include "handlers/call_meta.h"
#include "handlers/priority.h"

namespace grid {

class Cancellation;

// What a nested call inherits. The views in `meta` are valid as long as the context.
struct Inheritance {
  using TimePoint = std::chrono::steady_clock::time_point;

  TimePoint deadline = TimePoint::max();
  Priority priority = Priority::kDefault;
  CallMeta meta = {};
  std::shared_ptr<Cancellation> cancellation = {};  // null: the parent can't be cancelled
};

template <typename Context>
concept CallContext = requires(Context& context) {
  { context.ForNestedCall() } -> std::same_as<Inheritance>;
};

class ParentCall {
 public:
  constexpr ParentCall() = default;  // none
  template <CallContext Context>
  ParentCall(Context& context)  // NOLINT(google-explicit-constructor)
      : context_(&context),
        get_([](const void* of) { return static_cast<const Context*>(of)->ForNestedCall(); }) {}

  explicit operator bool() const { return context_ != nullptr; }
  // Without a parent, the result changes nothing.
  Inheritance Get() const { return context_ != nullptr ? get_(context_) : Inheritance(); }

 private:
  const void* context_ = nullptr;
  Inheritance (*get_)(const void*) = nullptr;
};

namespace internal {
// The wire rounds a timeout up to whole milliseconds, and so adds at most this excess.
inline constexpr uint16_t kMaxExcessUs = 1000;
// Returns the deadline for nested calls: `deadline` less the time that rounding may have added.
// Otherwise each hop would regain that time, and a cycle of quick calls would never expire.
inline Inheritance::TimePoint WithoutExcess(Inheritance::TimePoint deadline, uint16_t excess_us) {
  if (deadline == Inheritance::TimePoint::max()) return deadline;
  return deadline - std::chrono::microseconds(excess_us);
}
}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_PARENT_CALL_H_
