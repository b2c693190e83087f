// PoolTrimmer: gives the memory that a burst has left in a manager's pool, and in the process's, back
// to the system.
//
// Its alarm runs only while the pool has free blocks worth mentioning, so an idle manager has none.
// Thread-safe.
//
// Each run frees a bounded amount of the blocks that were not used since the previous run.
#ifndef GRID_GRID_RUNTIME_IO_POOL_TRIMMER_H_
#define GRID_GRID_RUNTIME_IO_POOL_TRIMMER_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <utility>

#include "grid/base/if_alive.h"
#include "grid/loop/alarms.h"
#include "serialization/buffer_pool.h"

namespace grid {

class PoolTrimmer : public std::enable_shared_from_this<PoolTrimmer> {
 public:
  PoolTrimmer(std::shared_ptr<BufferPool> pool, std::shared_ptr<internal::Alarms> alarms)
      : pool_(std::move(pool)), alarms_(std::move(alarms)) {}

  // Sets the alarm if it is needed. Cheap enough for each event.
  void Check() {
    if (armed_.load(std::memory_order_relaxed) ||
        pool_->Trimmable() + process_pool_.Trimmable() <= kNegligible) {
      return;
    }
    if (!armed_.exchange(true)) alarms_->After(kEvery, internal::IfAlive(this, &PoolTrimmer::Trim));
  }

 private:
  static constexpr size_t kNegligible = size_t{1} << 20;
  static constexpr std::chrono::seconds kEvery{1};
  // Unmapping this much holds up the I/O thread for about a millisecond.
  static constexpr size_t kAtOnce = size_t{16} << 20;

  void Trim() {
    pool_->TrimUnused(kAtOnce);
    process_pool_.TrimUnused(kAtOnce);
    armed_ = false;
    Check();
  }

  const std::shared_ptr<BufferPool> pool_;
  BufferPool& process_pool_ = internal::ProcessPool();
  const std::shared_ptr<internal::Alarms> alarms_;
  std::atomic<bool> armed_{false};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_POOL_TRIMMER_H_
