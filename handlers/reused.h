// Reused<T>: a message whose strings, vectors and maps keep their memory for the next message.
//
//   constexpr grid::SingleHandler<Query, grid::Reused<Listing>> kList{grid::HandlerId{9}};
//
//   kList.Register(manager, [&](const Query&) { return grid::Reused<Listing>(stored); });
//   absl::StatusOr<grid::Reused<Listing>> listing = co_await kList.Call(peer, query);
//
// It is the same on the wire as T, so one end can use it alone. It can be a request, a response or a
// stream's message, also inside WithAttachment, but not a field. A decoded value equals a T that was
// decoded afresh. grid/docs/interfaces.md lists the types that keep their memory.
//
// Move-only. Any thread, one at a time. The destructor leaves the value to its own thread, which keeps
// at most kMaxIdle values of each T, with kMaxIdleBytes in total.
#ifndef GRID_HANDLERS_REUSED_H_
#define GRID_HANDLERS_REUSED_H_

#include <cstddef>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "handlers/recycled.h"
#include "handlers/typed.h"
#include "serialization/internal/messagepack_reuse.h"

namespace grid {
namespace internal {

template <typename T>
concept ListsEveryField = (kDefined<T> != Fields::kOther) && kListsAllFields<T>;

// Gives one compile error, which names the cause, if T can't be reused.
template <typename T>
constexpr bool CheckReusable() {
  constexpr bool kIsStruct = kDefined<T> != Fields::kOther;
  if constexpr (kIsStruct && !std::is_aggregate_v<T>) {
    static_assert(KeepsMemory<T>,
                  "grid::Reused needs an aggregate: remove the struct's constructors, private "
                  "fields and virtual functions");
  } else if constexpr (kIsStruct && !ListsEveryField<T>) {
    static_assert(KeepsMemory<T>,
                  "grid::Reused needs a MSGPACK_DEFINE macro that lists every field of the struct");
  } else {
    static_assert(KeepsMemory<T> && &Codec<T>::Decode == &MessagePackCodec<T>::Decode,
                  "grid::Reused needs the default codec and a type that \"Reuse of values\" in "
                  "grid/docs/interfaces.md lists");
  }
  return true;
}

}  // namespace internal

template <typename T>
class Reused {
 public:
  static_assert(internal::CheckReusable<T>());
  static constexpr size_t kMaxIdle = 16;
  static constexpr size_t kMaxIdleBytes = size_t{1} << 20;

  // A default T, which uses no earlier memory.
  Reused() = default;
  // A copy of `value` in the memory of an earlier one.
  explicit Reused(const T& value) : value_(Take()) { *value_ = value; }
  // An unspecified earlier value, which may hold another caller's data. Set every field, and the
  // contents of every container, before you send it.
  static Reused ForOverwrite() {
    Reused stale;
    stale.value_ = Take();
    return stale;
  }

  Reused(Reused&&) noexcept = default;
  Reused& operator=(Reused&& other) noexcept {
    Reused replaced(std::move(other));
    value_.swap(replaced.value_);
    return *this;
  }
  ~Reused() {
    if (value_ != nullptr) Keep();
  }

  T& operator*() {
    if (value_ == nullptr) value_ = std::make_unique<T>();
    return *value_;
  }
  const T& operator*() const {
    if (value_ != nullptr) return *value_;
    static const T* const empty = new T();
    return *empty;
  }
  T* operator->() { return std::addressof(**this); }
  const T* operator->() const { return std::addressof(**this); }

 private:
  friend struct Codec<Reused>;
  struct Idle {
    std::unique_ptr<T> value;
    size_t bytes;
    size_t total_bytes;  // of this value and those before it in the list
  };

  static std::unique_ptr<T> Take(size_t most_bytes = kMaxIdleBytes) {
    std::vector<Idle>* const idle = internal::ThreadIdle<Idle>();
    if (idle == nullptr || idle->empty() || idle->back().bytes > most_bytes)
      return std::make_unique<T>();
    std::unique_ptr<T> value = std::move(idle->back().value);
    idle->pop_back();
    return value;
  }
  // Counts the capacities, because small payloads can each grow another element.
  void Keep() noexcept try {
    const size_t bytes = sizeof(T) + internal::TrimForReuse(*value_);
    std::vector<Idle>* const idle = internal::ThreadIdle<Idle>();
    if (idle == nullptr || idle->size() == kMaxIdle) return;
    const size_t total = bytes + (idle->empty() ? 0 : idle->back().total_bytes);
    if (total <= kMaxIdleBytes) idle->push_back(Idle{std::move(value_), bytes, total});
  } catch (...) {
    value_.reset();  // an allocation or a field's constructor has failed
  }

  std::unique_ptr<T> value_;  // null stands for a default T
};

template <typename T>
struct Codec<Reused<T>> {
  static absl::Status Encode(const Reused<T>& value, Buffer& out) {
    return Codec<T>::Encode(*value, out);
  }
  static absl::Status Decode(BytesView bytes, Reused<T>& value, const DecodeLimits& limits) {
    if (internal::kMayBeAbsent<T> && bytes.empty()) return absl::OkStatus();
    // Set `value` only on success, because an error leaves parts of the earlier value.
    Reused<T> decoded;
    // Give a small message no large donor, because the program may hold many such messages.
    decoded.value_ = Reused<T>::Take(sizeof(T) + 4096 + 64 * bytes.size());
    internal::MessagePackDecoder decoder(bytes, limits);
    absl::Status status = decoder.Finish(internal::ReadOver(decoder, *decoded));
    if (status.ok()) value = std::move(decoded);
    return status;
  }
};

namespace internal {
template <typename T>
struct DescribedAs<Reused<T>> : DescribedAs<T> {};
template <typename T>
struct DescribedAs<WithAttachment<Reused<T>>> : DescribedAs<WithAttachment<T>> {};
}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_REUSED_H_
