// ResponseSizes: how large the responses of each handler to one peer have been. Not thread-safe.
#ifndef GRID_GRID_MUX_RESPONSE_SIZES_H_
#define GRID_GRID_MUX_RESPONSE_SIZES_H_

#include <algorithm>
#include <cstddef>

#include "absl/container/flat_hash_map.h"
#include "handlers/handler_table.h"

namespace grid {

class ResponseSizes {
 public:
  struct Estimate {
    size_t mean = 0;
    size_t low = 0;  // few of the recent responses were smaller
  };

  bool empty() const { return handlers_.empty(); }
  void Add(const HandlerEntry& entry, size_t bytes) {
    Estimate& sizes = handlers_.try_emplace(&entry, Estimate{bytes, bytes}).first->second;
    sizes.mean = Smoothed(sizes.mean, bytes);
    sizes.low = std::min(Smoothed(sizes.low, bytes), bytes);
  }
  // 0 for a handler without any.
  Estimate Of(const HandlerEntry& entry) const {
    const auto found = handlers_.find(&entry);
    return found == handlers_.end() ? Estimate() : found->second;
  }

 private:
  static size_t Smoothed(size_t old, size_t bytes) { return (7 * old + bytes) / 8; }

  absl::flat_hash_map<const HandlerEntry*, Estimate> handlers_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_RESPONSE_SIZES_H_
