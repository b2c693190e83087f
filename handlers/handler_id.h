// HandlerId: the number that names a handler on the wire.
#ifndef GRID_HANDLERS_HANDLER_ID_H_
#define GRID_HANDLERS_HANDLER_ID_H_

#if __cplusplus <= 202002L
#error "grid needs C++23: compile with -std=c++23"
#endif

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string_view>

// Refuse older compilers, because some destroy the temporaries of a co_await twice.
#if defined(_GLIBCXX_RELEASE) && _GLIBCXX_RELEASE < 16
#error "grid needs GCC 16, or clang with the standard library of GCC 16"
#endif

namespace grid {

namespace internal {
struct OfLibrary {};
}  // namespace internal

// 1 to 65535; 0 is never valid. The library reserves kFirstOwn to kLastOwn. Ids above 255 can be
// called where both ends offer the extension `handlers16` (grid/docs/internals/protocol.md). Version 1 peers
// written in Go know 1 to 79 only.
class HandlerId {
 public:
  static constexpr int kFirstOwn = 224;
  static constexpr int kLastOwn = 255;
  static constexpr int kMax = 65535;
  static constexpr size_t kMaxName = 255;

  // Values outside 1 to kMax make an id that is not valid(): registering or calling it fails with a
  // status.
  constexpr explicit HandlerId(int value)
      : value_(static_cast<uint16_t>(value > 0 && value <= kMax ? value : 0)) {}

  // For the library's own handlers, which have actions of their own in access rules. A program's
  // handler with the same number does not.
  constexpr HandlerId(int value, internal::OfLibrary) : HandlerId(value) { of_library_ = true; }

  // For an id that was derived from the name of a method, and that another method may have as well.
  // A server refuses a call with kUnimplemented if both ends name a method, and the names differ.
  constexpr HandlerId(int value, std::string_view method) : HandlerId(value) {
    uint32_t hash = 0x811c9dc5;  // FNV-1a
    for (const char c : method) hash = (hash ^ static_cast<unsigned char>(c)) * 0x01000193;
    fingerprint_ = hash == 0 ? 1 : hash;
  }

  // The same id with a name for errors, logs, metrics and tools. The name is not sent, and
  // comparisons ignore it. Its bytes must outlive the id, as those of a literal do. Only the first
  // kMaxName bytes are used.
  // Each end shows the name of its own definition. A generated method has its full name.
  constexpr HandlerId Named(std::string_view name) const {
    HandlerId named = *this;
    named.name_ = name.data();
    named.name_size_ = static_cast<uint8_t>(name.size() < kMaxName ? name.size() : kMaxName);
    return named;
  }

  // The same id for a handler whose requests may be executed twice. A call that loses its connection is
  // then repeated once, on the next connection or at a group's next peer. Streams are not. The first
  // attempt may still run after the call has ended, and overwrite a newer write, unless the id is Ordered.
  // The repetition stays within the deadline. A call that starts during a reconnect waits for it, unless a
  // dial has already failed.
  constexpr HandlerId Idempotent() const {
    HandlerId marked = *this;
    marked.idempotent_ = true;
    return marked;
  }

  // The same id for a handler whose requests run one at a time, in the order in which one caller has
  // made them, for each subroute and priority (grid/docs/replication.md). Both ends must use it. A call
  // that fails may leave a gap, and is retried only until the caller makes the next one.
  // So with 16 calls in flight, a reconnect retries only one of them.
  // The mark is not sent. A server without it keeps the order with max_concurrent = 1, unless it holds
  // calls for a slow reader. A caller without it does not keep the order.
  constexpr HandlerId Ordered() const {
    HandlerId marked = *this;
    marked.ordered_ = true;
    return marked;
  }

  constexpr bool valid() const { return value_ != 0; }
  constexpr uint16_t value() const { return value_; }
  constexpr std::string_view name() const { return {name_, name_size_}; }  // empty: none
  // A hash of the method's name; 0: none. Comparisons ignore it.
  constexpr uint32_t fingerprint() const { return fingerprint_; }
  constexpr bool of_library() const { return of_library_; }  // comparisons ignore it
  constexpr bool idempotent() const { return idempotent_; }  // and this
  constexpr bool ordered() const { return ordered_; }        // and this

  friend constexpr bool operator==(HandlerId a, HandlerId b) { return a.value_ == b.value_; }
  friend constexpr auto operator<=>(HandlerId a, HandlerId b) { return a.value_ <=> b.value_; }

 private:
  uint16_t value_;
  uint8_t name_size_ = 0;
  bool of_library_ : 1 = false;
  bool idempotent_ : 1 = false;
  bool ordered_ : 1 = false;
  uint32_t fingerprint_ = 0;
  const char* name_ = nullptr;
};

namespace internal {
// Programs number their own handlers from 1 or 256 on.
inline constexpr int kFirstDerived = 16384;

// The id of a method, from the 64-bit FNV-1a hash of its full name. This can't change, because the ends of a
// connection may be of different releases.
constexpr int DerivedId(std::string_view method) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : method) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  const uint32_t folded = static_cast<uint32_t>(hash >> 32) ^ static_cast<uint32_t>(hash);
  return kFirstDerived + static_cast<int>(folded % (HandlerId::kMax + 1 - kFirstDerived));
}
}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_HANDLER_ID_H_
