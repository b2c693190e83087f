// LoadProbe: notices whether the holder with an epoch calls Load of any StateStore in this process.
// Any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_LOAD_PROBE_H_
#define GRID_GRID_DIRECTORY_INTERNAL_LOAD_PROBE_H_

#include <atomic>
#include <cstdint>

namespace grid::internal {

class LoadProbe {
 public:
  explicit LoadProbe(uint64_t epoch);
  ~LoadProbe();
  LoadProbe(const LoadProbe&) = delete;
  LoadProbe& operator=(const LoadProbe&) = delete;

  static void OnLoad(uint64_t epoch);
  bool loaded() const { return loaded_; }

 private:
  const uint64_t epoch_;
  std::atomic<bool> loaded_{false};
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_LOAD_PROBE_H_
