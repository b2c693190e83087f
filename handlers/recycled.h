// Recycled<T>: a default T that reuses the memory of a T which this thread has used before.
//
// A value is recycled only if it is known to be reset completely, so that nothing of one caller's
// request reaches another's. That holds for std::string, std::vector, std::map and messages of
// Protocol Buffers. Another type can opt in, if its Clear() leaves every field like a new one's:
//
//   struct Listing {
//     static constexpr bool kRecycle = true;
//     void Clear() { names.clear(); }
//     std::vector<std::string> names;
//   };
//
// Any other T is constructed each time. Each thread keeps at most kMaxIdle values of a type. A
// Recycled may be destroyed on another thread than the one that made it.
#ifndef GRID_HANDLERS_RECYCLED_H_
#define GRID_HANDLERS_RECYCLED_H_

#include <concepts>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "serialization/codec.h"

namespace grid {

namespace internal {

// The idle values of this thread. Null once the thread has destroyed them: objects that are
// destroyed later, such as those of static duration, are not recycled.
template <typename T>
std::vector<T>* ThreadIdle() {
  static thread_local bool gone = false;  // outlives the list, which has a destructor
  struct List {
    std::vector<T> values;
    ~List() { gone = true; }
  };
  static thread_local List list;
  return gone ? nullptr : &list.values;
}

// Whether T::Clear() resets a value completely, by the word of T or of its codec. A derived class
// may have more fields than the Clear() that it inherits knows of, so it does not inherit the word.
template <typename T>
concept ClearResets =
    (T::kRecycle && std::is_same_v<decltype(&T::Clear), void (T::*)()>) ||
    (T::kRecycle && std::is_same_v<decltype(&T::Clear), void (T::*)() noexcept>) || kClearResets<T>;

template <typename T>
inline constexpr bool kIsContainer = false;
template <typename... Ts>
inline constexpr bool kIsContainer<std::basic_string<Ts...>> = true;
template <typename... Ts>
inline constexpr bool kIsContainer<std::vector<Ts...>> = true;
template <typename... Ts>
inline constexpr bool kIsContainer<std::map<Ts...>> = true;

}  // namespace internal

template <typename T>
inline constexpr bool kRecyclable = internal::ClearResets<T> || internal::kIsContainer<T>;

template <std::default_initializable T>
class Recycled {
 public:
  Recycled() = default;
  Recycled(const Recycled&) = delete;
  Recycled& operator=(const Recycled&) = delete;

  T& operator*() { return value_; }
  // Tells how many bytes of payload the value has held. Without this call, or above kMaxBytes, the
  // value is not recycled: a thread must not hold on to the memory of a large payload.
  void Saw(size_t /*bytes*/) {}

 private:
  T value_{};
};

template <std::default_initializable T>
requires kRecyclable<T>
class Recycled<T> {
 public:
  static constexpr size_t kMaxIdle = 16;
  static constexpr size_t kMaxBytes = size_t{64} << 10;

  Recycled() : value_(Take()) {}
  Recycled(const Recycled&) = delete;
  Recycled& operator=(const Recycled&) = delete;
  ~Recycled() {
    std::vector<std::unique_ptr<T>>* idle = internal::ThreadIdle<std::unique_ptr<T>>();
    if (!keep_ || idle == nullptr || idle->size() == kMaxIdle) return;
    if constexpr (internal::ClearResets<T>) {
      value_->Clear();
    } else {
      value_->clear();
    }
    idle->push_back(std::move(value_));
  }

  T& operator*() { return *value_; }
  void Saw(size_t bytes) { keep_ = bytes <= kMaxBytes; }

 private:
  static std::unique_ptr<T> Take() {
    std::vector<std::unique_ptr<T>>* idle = internal::ThreadIdle<std::unique_ptr<T>>();
    if (idle == nullptr || idle->empty()) return std::make_unique<T>();
    std::unique_ptr<T> value = std::move(idle->back());
    idle->pop_back();
    return value;
  }

  std::unique_ptr<T> value_;
  bool keep_ = false;
};

}  // namespace grid

#endif  // GRID_HANDLERS_RECYCLED_H_
