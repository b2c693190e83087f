// BufferPool hands out blocks of bytes in size classes, keeps freed blocks for reuse, and counts
// what is in use against a budget.
//
// One pool serves a Manager (or a whole process); any thread may take and return blocks. Each
// thread caches a few free blocks per class, and adds its changes to the shared counters only now
// and then, so the usual Take and return write no shared state.
//
// Blocks may outlive the pool. They are then freed as soon as they are dropped, on any thread.
// Blocks in the cache of another thread are freed when that thread ends or first uses another pool.
//
//   auto pool = BufferPool::Create({.budget_bytes = 256 << 20});
//   Buffer b = pool->Take(512);          // uninitialised, size() == 512
#ifndef GRID_SERIALIZATION_BUFFER_POOL_H_
#define GRID_SERIALIZATION_BUFFER_POOL_H_

#include <cstddef>
#include <cstdint>
#include <memory>

#include "serialization/buffer.h"

namespace grid {

struct BufferPoolOptions {
  // Most bytes in use, counted in block capacities. TryTake refuses to exceed it; Take does not. A
  // thread sees its own blocks at once, and those of others with a lag of at most 64 KiB (and 1/256
  // of this budget) per thread.
  size_t budget_bytes = size_t{1} << 30;
  // Most bytes of free blocks that are kept for reuse, over all classes and threads. Beyond it, blocks
  // of the class that was used longest ago go back to the system. Counted with the same lag. One
  // thread caches at most 256 KiB of a class, and no block that is larger. The caches of all threads
  // together take at most half.
  size_t retained_bytes = size_t{64} << 20;
};

// Exact while no other thread takes or returns blocks; otherwise close.
struct BufferPoolStats {
  uint64_t bytes_in_use = 0;       // capacities of the live blocks that count against the budget
  uint64_t bytes_retained = 0;     // capacities of free blocks kept for reuse
  uint64_t taken = 0;              // blocks handed out since the start
  uint64_t allocated = 0;          // of these, how many came from the system's allocator
  uint64_t refused = 0;            // TryTake calls turned down by the budget
  uint64_t bytes_handed_over = 0;  // capacities of the other live blocks, which the program keeps
};

// With kAllowed, the bytes in use may reach twice the budget.
enum class Overdraft : bool { kRefused, kAllowed };

class BufferPool : public std::enable_shared_from_this<BufferPool> {
 public:
  // Size classes are powers of two from kMinBlock to kMaxPooledBlock; larger blocks are allocated
  // exactly, freed at once, and counted all the same.
  static constexpr size_t kMinBlock = 64;
  static constexpr size_t kMaxPooledBlock = size_t{8} << 20;
  // Blocks of kMinAlignedBlock bytes and more begin at a multiple of kAlignment, as O_DIRECT demands.
  static constexpr size_t kAlignment = 4096;
  static constexpr size_t kMinAlignedBlock = size_t{64} << 10;

  static std::shared_ptr<BufferPool> Create(BufferPoolOptions options = {});
  ~BufferPool();
  BufferPool(const BufferPool&) = delete;
  BufferPool& operator=(const BufferPool&) = delete;

  // A Buffer of `size` uninitialised bytes whose capacity is the class's. Never fails (short of
  // std::bad_alloc), even over the budget: for bytes that must not be refused, such as control
  // messages.
  Buffer Take(size_t size);

  // As Take, but a nil Buffer when the budget would be exceeded.
  Buffer TryTake(size_t size, Overdraft overdraft = Overdraft::kRefused);
  // The same, and data() is a multiple of kAlignment for any size.
  Buffer TryTakeAligned(size_t size, Overdraft overdraft = Overdraft::kRefused);

  // A pooled copy of `bytes`; nil for nil, empty for empty.
  Buffer Copy(BytesView bytes);
  // The same, unless the budget would be exceeded: then false, and nothing changes.
  bool TryCopy(BytesView bytes, Buffer* copy, Overdraft overdraft = Overdraft::kRefused);

  // Bytes of the budget that are not in use, as this thread sees it.
  size_t Available() const;
  // The bytes that count against the budget, which they may exceed.
  size_t InUse() const;
  size_t budget() const;  // BufferPoolOptions::budget_bytes

  // Capacity that a Take(size) gets. While over an eighth of the budget is in use, a size above 256 KiB
  // may be rounded up only to whole pages.
  static size_t CapacityFor(size_t size);

  // Gives retained free blocks back to the system, except those that other threads hold in their
  // caches.
  void Trim();
  // Gives back those of them that have not been used since the last call, but stops after about
  // `most_bytes`. For a caller that repeats it at intervals.
  void TrimUnused(size_t most_bytes);
  // The bytes that Trim would give back.
  size_t Trimmable() const;

  // For the library: counts `bytes` against the budget that no block counts, until it is called with
  // their negative.
  void Charge(ptrdiff_t bytes);

  BufferPoolStats Stats() const;

 private:
  explicit BufferPool(const BufferPoolOptions& options);

  internal::PoolState* const state_;  // counts its references itself; see pool_state.h
};

namespace internal {

// For blocks that are filled before a manager is involved: ranges of files, and encoded
// payloads. Fresh memory would cost a page fault for every 4 KiB, which is more than filling them. This
// pool has no budget, because the program decides how many such blocks it holds.
BufferPool& ProcessPool();

}  // namespace internal
}  // namespace grid

#endif  // GRID_SERIALIZATION_BUFFER_POOL_H_
