// Orders the pointers in a set or map by the creation of their objects. The order of addresses differs
// between processes, so the same seed would give different runs of a simulation. Any thread.
#ifndef GRID_GRID_BASE_CREATION_ORDER_H_
#define GRID_GRID_BASE_CREATION_ORDER_H_

#include <atomic>
#include <cstdint>

namespace grid::internal {

// The base class of such objects.
class CreationNumber {
 public:
  uint64_t creation_number() const { return creation_; }
  // Orders an event in the same way.
  static uint64_t Next() { return next_creation_++; }

 private:
  static inline std::atomic<uint64_t> next_creation_{0};
  const uint64_t creation_ = Next();
};

// Both objects must still exist.
struct OldestFirst {
  bool operator()(const auto& a, const auto& b) const {
    return a->creation_number() < b->creation_number();
  }
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_CREATION_ORDER_H_
