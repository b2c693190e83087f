// Ring: a queue that keeps its memory: it allocates only when it gets longer than ever before.
//
// Not thread-safe. `T` must be movable.
#ifndef GRID_GRID_BASE_RING_H_
#define GRID_GRID_BASE_RING_H_

#include <algorithm>
#include <bit>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

namespace grid {

template <typename T>
class Ring {
 public:
  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }
  // How long it can get without an allocation.
  size_t places() const { return places_.size(); }

  // Must not be called on an empty ring. A reference is valid until its value is removed, or until
  // the next PushBack or Reserve.
  T& front() { return *places_[head_]; }
  const T& front() const { return *places_[head_]; }
  T& back() { return *places_[Place(count_ - 1)]; }
  const T& back() const { return *places_[Place(count_ - 1)]; }

  T& PushBack(T&& value) {
    if (count_ == places_.size()) Reserve(std::max<size_t>(4, count_ * 2));
    return places_[Place(count_++)].emplace(std::move(value));
  }
  T& PushBack(const T& value) { return PushBack(T(value)); }
  T PopFront() {
    T value = std::move(front());
    DropFront();
    return value;
  }
  void DropFront() {
    places_[head_].reset();
    head_ = Place(1);
    --count_;
  }
  // The oldest first.
  template <typename Visit>
  void ForEach(Visit&& visit) const {
    for (size_t i = 0; i < count_; ++i) visit(*places_[Place(i)]);
  }
  void Clear() {
    while (!empty()) DropFront();
  }
  // Makes room for `count` values in all.
  void Reserve(size_t count) {
    if (count <= places_.size()) return;
    std::vector<std::optional<T>> larger(std::bit_ceil(count));
    for (size_t i = 0; i < count_; ++i) larger[i].emplace(*std::move(places_[Place(i)]));
    places_ = std::move(larger);
    head_ = 0;
  }

 private:
  size_t Place(size_t index) const { return (head_ + index) & (places_.size() - 1); }

  std::vector<std::optional<T>> places_;  // their number is a power of two
  size_t head_ = 0;
  size_t count_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_BASE_RING_H_
