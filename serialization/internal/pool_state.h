// PoolState: the implementation of BufferPool, which threads share; and ThreadCache, the part that
// each thread has of its own. Internal to serialization/; any thread.
//
//   thread A             PoolState                thread B
//   ThreadCache  <-----  shared list per class  ----->  ThreadCache
//   free list per class  (mutex, whole batches)         free list per class
//
// A Take pops from the thread's own list and a return pushes onto it, whichever thread took the
// block; only when a list runs empty or full a batch moves from or to the shared list.
//
// The BufferPool, every ThreadCache and every allocated block, in use or free, hold one reference
// each to the PoolState, so a Take counts none. When the BufferPool goes, the retained limit falls
// below zero, so that returned blocks are freed instead of kept, and the last reference frees the
// state.
//
//   live bytes         = in_use_ + untold_in_use of every ThreadCache
//   bytes retained     = allocated_bytes_ - live bytes
//   against the budget = live bytes - (handed_over_ + untold_handed_over of every ThreadCache)
#ifndef GRID_SERIALIZATION_INTERNAL_POOL_STATE_H_
#define GRID_SERIALIZATION_INTERNAL_POOL_STATE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <vector>

#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"

namespace grid::internal {

// Size classes: powers of two from kMinBlock to kMaxPooledBlock.
inline constexpr int kPoolClasses = 18;
static_assert(BufferPool::kMinBlock << (kPoolClasses - 1) == BufferPool::kMaxPooledBlock);

// A stack of free blocks of one class, linked through their headers. Under AddressSanitizer the
// bytes of the blocks in it are poisoned, so that a view kept too long is reported like a use after
// free.
struct FreeList {
  BufferBlock* head = nullptr;
  size_t count = 0;

  void Push(BufferBlock* block);
  // Must not be called on an empty list.
  BufferBlock* Pop();
  // Keeps the `keep` blocks that were pushed last, and returns the others without touching them:
  // they are the least likely to be in the CPU's cache.
  FreeList SplitOff(size_t keep);
};

// One thread's free blocks of one pool. Only its thread touches the lists; the counters are read by
// others for the statistics.
struct ThreadCache {
  explicit ThreadCache(PoolState* owner) : state(owner) {}

  PoolState* const state;
  std::atomic<int64_t> untold_in_use{0};  // may be negative: blocks taken by others, returned here
  std::atomic<int64_t> untold_handed_over{0};
  std::atomic<uint64_t> taken{0};
  FreeList lists[kPoolClasses];
};

class PoolState {
 public:
  explicit PoolState(const BufferPoolOptions& options);

  BufferBlock* Take(size_t size);
  void Return(BufferBlock* block);
  // Whether a block of this capacity fits into the budget.
  bool Fits(size_t capacity, Overdraft overdraft);
  size_t InUse();
  size_t budget() const { return static_cast<size_t>(budget_); }
  void CountRefused();
  void CountHandedOver(int64_t bytes);
  void Trim();
  void TrimUnused(size_t most_bytes);
  size_t Trimmable() const { return shared_bytes_.load(std::memory_order_relaxed); }
  // For the BufferPool's destructor; gives up its reference.
  void Shutdown();
  bool IsGone() const;
  BufferPoolStats Stats();

  // For the thread's table of caches. Detach takes the cache back from a thread that ends, or from
  // one that drops it because the pool is gone.
  ThreadCache* Attach();
  void Detach(ThreadCache* cache);

 private:
  struct alignas(64) SharedList {
    std::mutex mutex;
    std::vector<FreeList> batches;  // none is empty; the oldest is first
    size_t unused = 0;              // so many of the oldest have stayed since the last TrimUnused
    std::atomic<size_t> size{0};    // of `batches`
    std::atomic<uint64_t> wanted_at{0};  // wants_, when a thread last needed blocks of this class
  };

  BufferBlock* TakeSlow(ThreadCache* cache, int size_class, size_t size);
  BufferBlock* Allocate(ThreadCache* cache, size_t capacity);
  size_t NeededCapacity(int size_class, size_t size);
  void Free(BufferBlock* block);
  void CountFreed(size_t capacity);
  void FreeAll(FreeList* list);
  // Adds `batch` to the shared list, or frees it when the pool is gone.
  void Share(int size_class, FreeList batch);
  // Frees the oldest batch of the shared list, and returns its bytes; 0: there is none.
  size_t FreeOldest(int size_class, bool only_unused);
  // Frees blocks of classes that were used longer ago than `size_class`. False: fewer than `bytes`.
  bool EvictFor(int size_class, int64_t bytes);
  void Unref();

  // With no cache (the thread is ending) the counts go straight to the shared counters.
  void CountTaken(ThreadCache* cache, size_t capacity);
  void CountInUse(ThreadCache* cache, int64_t bytes);
  void Count(std::atomic<int64_t>* untold, std::atomic<int64_t>& total, int64_t bytes) const;
  int64_t InUseSeenBy(const ThreadCache* cache) const;
  int64_t BudgetInUse();
  int64_t RetainedSeenBy(const ThreadCache* cache) const;
  // How many blocks of the class a thread may cache while the pool retains so many bytes.
  size_t CacheRoom(int size_class, int64_t retained, int64_t limit) const;

  // Read on every Take and return, hardly ever written.
  const int64_t budget_;
  const int64_t max_untold_;
  std::atomic<int64_t> retained_limit_;

  // Written now and then.
  alignas(64) std::atomic<int64_t> in_use_{0};
  std::atomic<int64_t> handed_over_{0};
  std::atomic<int64_t> allocated_bytes_{0};
  std::atomic<size_t> shared_bytes_{0};
  std::atomic<uint64_t> wants_{0};
  std::atomic<int64_t> references_{1};
  std::atomic<uint64_t> taken_{0};
  std::atomic<uint64_t> allocated_{0};
  std::atomic<uint64_t> refused_{0};

  SharedList shared_[kPoolClasses];

  std::mutex caches_mutex_;
  std::vector<ThreadCache*> caches_;  // guarded by caches_mutex_
};

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_POOL_STATE_H_
