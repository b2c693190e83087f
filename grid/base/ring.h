// Ring: a queue that keeps its memory: it allocates only when it gets longer than ever before.
//
// Not thread-safe. `T` must be movable.
#ifndef GRID_GRID_BASE_RING_H_
#define GRID_GRID_BASE_RING_H_

#include <algorithm>
#include <bit>
#include <cstddef>
#include <memory>
#include <utility>

namespace grid {

template <typename T>
class Ring {
 public:
  Ring() = default;
  Ring(const Ring& other) : Ring() {
    other.ForEach([this](const T& value) { PushBack(value); });
  }
  Ring(Ring&& other) noexcept { Swap(other); }
  Ring& operator=(Ring other) noexcept {
    Swap(other);
    return *this;
  }
  ~Ring() {
    Clear();
    if (values_ != nullptr) std::allocator<T>().deallocate(values_, places_);
  }

  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }
  // How long it can get without an allocation.
  size_t places() const { return places_; }

  // Must not be called on an empty ring. A reference is valid until its value is removed, or until
  // the next PushBack or Reserve.
  T& front() { return values_[head_]; }
  const T& front() const { return values_[head_]; }
  T& operator[](size_t index) { return values_[Place(index)]; }  // 0 is the oldest
  T& back() { return values_[Place(count_ - 1)]; }
  const T& back() const { return values_[Place(count_ - 1)]; }

  T& PushBack(T&& value) {
    if (count_ == places_) Reserve(std::max<size_t>(4, count_ * 2));
    return Append(std::move(value));
  }
  T& PushBack(const T& value) { return PushBack(T(value)); }
  T PopFront() {
    T value = std::move(front());
    DropFront();
    return value;
  }
  void DropFront() {
    std::destroy_at(&front());
    // A ring that is mostly empty then keeps to its first cache lines.
    head_ = --count_ == 0 ? 0 : Place(1);
  }
  // The oldest first.
  template <typename Visit>
  void ForEach(Visit&& visit) const {
    for (size_t i = 0; i < count_; ++i) visit(std::as_const(values_[Place(i)]));
  }
  void Clear() {
    while (!empty()) DropFront();
  }
  // Makes room for `count` values in all.
  void Reserve(size_t count) {
    if (count <= places_) return;
    Ring larger;
    larger.places_ = std::bit_ceil(count);
    larger.values_ = std::allocator<T>().allocate(larger.places_);
    for (; !empty(); DropFront()) larger.Append(std::move(front()));
    Swap(larger);
  }

 private:
  size_t Place(size_t index) const { return (head_ + index) & (places_ - 1); }
  // There is room.
  T& Append(T&& value) {
    T* const made = std::construct_at(&values_[Place(count_)], std::move(value));
    ++count_;
    return *made;
  }
  void Swap(Ring& other) {
    std::swap(values_, other.values_);
    std::swap(places_, other.places_);
    std::swap(head_, other.head_);
    std::swap(count_, other.count_);
  }

  // Raw memory: a place that is not in use is neither read nor written, so room costs no time.
  T* values_ = nullptr;
  size_t places_ = 0;  // a power of two, or 0
  size_t head_ = 0;
  size_t count_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_BASE_RING_H_
