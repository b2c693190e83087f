#include "handlers/recycling_allocator.h"

namespace grid::internal {

bool BlockExchange::Put(IdleBlock* list) {
  for (std::atomic<IdleBlock*>& place : lists_) {
    IdleBlock* empty = nullptr;
    if (place.compare_exchange_strong(empty, list)) return true;
  }
  return false;
}

IdleBlock* BlockExchange::Take() {
  for (std::atomic<IdleBlock*>& place : lists_) {
    if (place.load(std::memory_order_relaxed) == nullptr) continue;
    if (IdleBlock* const list = place.exchange(nullptr)) return list;
  }
  return nullptr;
}

}  // namespace grid::internal
