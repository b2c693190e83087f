#include "serialization/internal/pool_state.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <limits>
#include <memory>
#include <new>
#include <utility>

#include "serialization/attachment.h"

#if defined(__SANITIZE_ADDRESS__)
#define GRID_POOL_ASAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define GRID_POOL_ASAN 1
#endif
#endif
#ifdef GRID_POOL_ASAN
#include <sanitizer/asan_interface.h>
#endif

namespace grid::internal {
namespace {

constexpr size_t kCacheBytesPerClass = size_t{256} << 10;
// A pool has a backlog while more than one of so many parts of its budget is in use.
constexpr int64_t kBacklogsPerBudget = 8;
constexpr int64_t kMaxUntold = int64_t{64} << 10;
constexpr int64_t kPoolIsGone = std::numeric_limits<int64_t>::min();
constexpr auto kRelaxed = std::memory_order_relaxed;

// `capacity` is at least kMinBlock and at most kMaxPooledBlock.
int SizeClassOf(size_t capacity) {
  return std::bit_width(capacity - 1) - std::bit_width(BufferPool::kMinBlock - 1);
}

constexpr size_t ClassCapacity(int size_class) { return BufferPool::kMinBlock << size_class; }

// Blocks of the class that a thread keeps before it gives some to the others. It keeps no large ones:
// they could be neither evicted nor trimmed there.
constexpr size_t CacheLimit(int size_class) {
  return std::min<size_t>((kCacheBytesPerClass / BufferPool::kMinBlock) >> size_class, 256);
}

int64_t ToSigned(size_t bytes) {
  return static_cast<int64_t>(
      std::min<size_t>(bytes, static_cast<size_t>(std::numeric_limits<int64_t>::max()) / 2));
}

void Poison([[maybe_unused]] BufferBlock* block) {
#ifdef GRID_POOL_ASAN
  ASAN_POISON_MEMORY_REGION(block->bytes(), block->capacity);
#endif
}

void Unpoison([[maybe_unused]] BufferBlock* block) {
#ifdef GRID_POOL_ASAN
  ASAN_UNPOISON_MEMORY_REGION(block->bytes(), block->capacity);
#endif
}

BufferBlock* NewBlock(size_t capacity) {
  const size_t alignment =
      capacity >= BufferPool::kMinAlignedBlock ? BufferPool::kAlignment : alignof(BufferBlock);
  const size_t front = sizeof(BufferBlock) + alignment - alignof(BufferBlock);
  if (capacity > static_cast<size_t>(std::numeric_limits<ptrdiff_t>::max()) - front) {
    throw std::bad_alloc();
  }
  auto* const allocation = static_cast<uint8_t*>(::operator new(front + capacity));
  const size_t gap = -(reinterpret_cast<uintptr_t>(allocation) + sizeof(BufferBlock)) % alignment;
  auto* const block = new (allocation + gap) BufferBlock;
  block->capacity = capacity;
  block->attachment = nullptr;
  block->gap = static_cast<uint16_t>(gap);
  block->handed_over = false;
  return block;
}

void DeleteBlock(BufferBlock* block) {
  ::operator delete(reinterpret_cast<uint8_t*>(block) - block->gap);
}

// malloc keeps the pages of a block that lies between others, however large it is.
void ReturnPages(BufferBlock* block) {
  if (block->capacity < BufferPool::kMinAlignedBlock) return;
  // Name only the pages that lie within the block, because the kernel rounds the length up, and a page may be
  // larger than kAlignment.
  const auto page = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  const size_t before = -reinterpret_cast<uintptr_t>(block->bytes()) % page;
  if (before + page > block->capacity) return;
  madvise(block->bytes() + before, (block->capacity - before) / page * page, MADV_DONTNEED);
}

[[gnu::cold, gnu::noinline]] void DropAttachment(BufferBlock* block) {
  delete std::exchange(block->attachment, nullptr);
}

}  // namespace

inline void FreeList::Push(BufferBlock* block) {
  Poison(block);
  block->next = head;
  head = block;
  ++count;
}

inline BufferBlock* FreeList::Pop() {
  BufferBlock* const block = head;
  head = block->next;
  --count;
  Unpoison(block);
  return block;
}

FreeList FreeList::SplitOff(size_t keep) {
  if (keep >= count) return {};
  BufferBlock** link = &head;
  for (size_t i = 0; i < keep; ++i) link = &(*link)->next;
  return {std::exchange(*link, nullptr), std::exchange(count, keep) - keep};
}

namespace {

// The thread's caches, one per pool that it used.
struct ThreadCaches {
  std::vector<ThreadCache*> caches;
  ~ThreadCaches();
};

// The cache used last, and whether ThreadCaches was destroyed already: other thread-local objects
// may drop Buffers after it. Both have no destructor, so they stay readable to the end.
constinit thread_local ThreadCache* last_cache = nullptr;
constinit thread_local bool thread_is_ending = false;
thread_local ThreadCaches thread_caches;

ThreadCaches::~ThreadCaches() {
  thread_is_ending = true;
  last_cache = nullptr;
  for (ThreadCache* cache : caches) cache->state->Detach(cache);
}

[[gnu::noinline]] ThreadCache* FindCache(PoolState* state) {
  if (thread_is_ending) return nullptr;
  std::vector<ThreadCache*>& caches = thread_caches.caches;
  for (ThreadCache* cache : caches) {
    if (cache->state == state) return last_cache = cache;
  }
  if (state->IsGone()) return nullptr;
  // A new pool is a good moment to let go of what is kept for those that went.
  last_cache = nullptr;
  std::erase_if(caches, [](ThreadCache* cache) {
    if (!cache->state->IsGone()) return false;
    cache->state->Detach(cache);
    return true;
  });
  caches.reserve(caches.size() + 1);
  caches.push_back(state->Attach());
  return last_cache = caches.back();
}

inline ThreadCache* LocalCache(PoolState* state) {
  ThreadCache* const cache = last_cache;
  if (cache != nullptr && cache->state == state) [[likely]] {
    return cache;
  }
  return FindCache(state);
}

// Gives up this thread's cache of a pool that is gone.
void DropCache(PoolState* state) {
  if (thread_is_ending) return;
  last_cache = nullptr;
  std::erase_if(thread_caches.caches, [state](ThreadCache* cache) {
    if (cache->state != state) return false;
    state->Detach(cache);
    return true;
  });
}

}  // namespace

PoolState::PoolState(const BufferPoolOptions& options)
    : budget_(ToSigned(options.budget_bytes)),
      max_untold_(std::min({kMaxUntold, budget_ / 256, ToSigned(options.retained_bytes) / 16})),
      retained_limit_(ToSigned(options.retained_bytes)) {}

bool PoolState::IsGone() const { return retained_limit_.load(kRelaxed) == kPoolIsGone; }

void PoolState::CountRefused() { refused_.fetch_add(1, kRelaxed); }

inline void PoolState::CountTaken(ThreadCache* cache, size_t capacity) {
  if (cache != nullptr) [[likely]] {
    cache->taken.store(cache->taken.load(kRelaxed) + 1, kRelaxed);
  } else {
    taken_.fetch_add(1, kRelaxed);
  }
  CountInUse(cache, static_cast<int64_t>(capacity));
}

inline void PoolState::Count(std::atomic<int64_t>* untold, std::atomic<int64_t>& total,
                             int64_t bytes) const {
  if (untold != nullptr) [[likely]] {
    bytes += untold->load(kRelaxed);
    if (bytes <= max_untold_ && bytes >= -max_untold_) [[likely]] {
      return untold->store(bytes, kRelaxed);
    }
    untold->store(0, kRelaxed);
  }
  total.fetch_add(bytes, kRelaxed);
}

inline void PoolState::CountInUse(ThreadCache* cache, int64_t bytes) {
  Count(cache == nullptr ? nullptr : &cache->untold_in_use, in_use_, bytes);
}

void PoolState::CountHandedOver(int64_t bytes) {
  ThreadCache* const cache = LocalCache(this);
  Count(cache == nullptr ? nullptr : &cache->untold_handed_over, handed_over_, bytes);
}

inline int64_t PoolState::BudgetInUse() {
  const ThreadCache* const cache = LocalCache(this);
  const int64_t untold = cache == nullptr ? 0 : cache->untold_handed_over.load(kRelaxed);
  return InUseSeenBy(cache) - handed_over_.load(kRelaxed) - untold;
}

inline int64_t PoolState::InUseSeenBy(const ThreadCache* cache) const {
  return in_use_.load(kRelaxed) + (cache == nullptr ? 0 : cache->untold_in_use.load(kRelaxed));
}

inline int64_t PoolState::RetainedSeenBy(const ThreadCache* cache) const {
  return allocated_bytes_.load(kRelaxed) - InUseSeenBy(cache);
}

// Nothing can evict the cache of another thread. So all caches together stop at half of the limit, and
// leave the rest to large blocks. They shrink before that, so that later threads still get small ones.
inline size_t PoolState::CacheRoom(int size_class, int64_t retained, int64_t limit) const {
  const int64_t cached = retained - static_cast<int64_t>(shared_bytes_.load(kRelaxed));
  if (cached <= (limit >> 3) * 3) [[likely]] {
    return CacheLimit(size_class);
  }
  return cached <= limit / 2 ? CacheLimit(size_class) / 16 : 0;
}

BufferBlock* PoolState::Take(size_t size) {
  ThreadCache* const cache = LocalCache(this);
  if (size > BufferPool::kMaxPooledBlock) [[unlikely]] {
    return Allocate(cache, size);
  }
  const int size_class = SizeClassOf(std::max(size, BufferPool::kMinBlock));
  if (cache == nullptr || cache->lists[size_class].head == nullptr) [[unlikely]] {
    return TakeSlow(cache, size_class, size);
  }
  BufferBlock* const block = cache->lists[size_class].Pop();
  block->owner = this;
  CountTaken(cache, ClassCapacity(size_class));
  return block;
}

BufferBlock* PoolState::TakeSlow(ThreadCache* cache, int size_class, size_t size) {
  FreeList batch;
  const size_t room = CacheRoom(size_class, RetainedSeenBy(cache), retained_limit_.load(kRelaxed));
  {
    SharedList& shared = shared_[size_class];
    shared.wanted_at.store(wants_.fetch_add(1, kRelaxed) + 1, kRelaxed);
    std::lock_guard lock(shared.mutex);
    if (!shared.batches.empty()) {
      batch = shared.batches.back();
      shared.batches.back() = batch.SplitOff(1 + room);
      if (shared.batches.back().head == nullptr) shared.batches.pop_back();
      shared.size.store(shared.batches.size(), kRelaxed);
      shared.unused = std::min(shared.unused, shared.batches.size());
      shared_bytes_.fetch_sub(batch.count * ClassCapacity(size_class), kRelaxed);
    }
  }
  const size_t needed = NeededCapacity(size_class, size);
  if (batch.head == nullptr) return Allocate(cache, needed);
  BufferBlock* const block = batch.Pop();
  block->owner = this;
  if (cache != nullptr) {
    cache->lists[size_class] = batch;  // it was empty
  } else {
    Share(size_class, batch);
  }
  if (block->capacity < needed) {
    Free(block);
    return Allocate(cache, needed);
  }
  if (const size_t cut = ClassCapacity(size_class) - block->capacity; cut != 0)
    allocated_bytes_.fetch_sub(static_cast<int64_t>(cut), kRelaxed);
  CountTaken(cache, block->capacity);
  return block;
}

// In a backlog, a new large block gets only the pages for `size`, because rounding up would waste up to half
// of the budget. With huge pages even an untouched tail takes memory. The block stays in its class.
size_t PoolState::NeededCapacity(int size_class, size_t size) {
  const size_t whole = ClassCapacity(size_class);
  if (size <= kCacheBytesPerClass ||
      BudgetInUse() + static_cast<int64_t>(whole) <= budget_ / kBacklogsPerBudget)
    return whole;
  return (size + BufferPool::kAlignment - 1) / BufferPool::kAlignment * BufferPool::kAlignment;
}

BufferBlock* PoolState::Allocate(ThreadCache* cache, size_t capacity) {
  BufferBlock* const block = NewBlock(capacity);
  block->owner = this;
  references_.fetch_add(1, kRelaxed);
  allocated_bytes_.fetch_add(static_cast<int64_t>(capacity), kRelaxed);
  allocated_.fetch_add(1, kRelaxed);
  CountTaken(cache, capacity);
  return block;
}

void PoolState::Return(BufferBlock* block) {
  const size_t capacity = block->capacity;
  const bool handed_over = std::exchange(block->handed_over, false);
  // Unmapping a large block takes milliseconds, during which it must still count for the budget.
  const bool large = capacity > BufferPool::kMaxPooledBlock;
  if (large) [[unlikely]] {
    DeleteBlock(block);
  } else if (capacity > kCacheBytesPerClass) [[unlikely]] {
    // Count a free block with the size of its class, even if it is shorter (NeededCapacity).
    allocated_bytes_.fetch_add(static_cast<int64_t>(std::bit_ceil(capacity) - capacity), kRelaxed);
  }
  if (handed_over) CountHandedOver(-static_cast<int64_t>(capacity));
  ThreadCache* const cache = LocalCache(this);
  CountInUse(cache, -static_cast<int64_t>(capacity));
  const int64_t retained = RetainedSeenBy(cache);
  const int64_t limit = retained_limit_.load(kRelaxed);
  if (large || retained > limit) [[unlikely]] {
    if (large || limit == kPoolIsGone || !EvictFor(SizeClassOf(capacity), retained - limit)) {
      if (IsGone()) DropCache(this);
      large ? CountFreed(capacity) : Free(block);  // may have been the last reference
      return;
    }
  }
  const int size_class = SizeClassOf(capacity);
  if (cache == nullptr) {
    FreeList one;
    one.Push(block);
    Share(size_class, one);
    return;
  }
  FreeList& list = cache->lists[size_class];
  list.Push(block);
  const size_t cached = CacheRoom(size_class, retained, limit);
  if (list.count > cached) [[unlikely]] {
    Share(size_class, list.SplitOff(cached / 2));
  }
}

void PoolState::Share(int size_class, FreeList batch) {
  if (batch.head == nullptr) return;
  {
    SharedList& shared = shared_[size_class];
    std::lock_guard lock(shared.mutex);
    // Shutdown sets the limit before it empties this list, so a block put here after that would
    // stay.
    if (!IsGone()) {
      shared_bytes_.fetch_add(batch.count * ClassCapacity(size_class), kRelaxed);
      // Threads without room in their caches return single blocks, which would make the list long.
      if (shared.batches.size() > shared.unused &&
          shared.batches.back().count + batch.count <= CacheLimit(size_class) / 2) {
        while (batch.head != nullptr) shared.batches.back().Push(batch.Pop());
      } else {
        shared.batches.push_back(batch);
      }
      shared.size.store(shared.batches.size(), kRelaxed);
      return;  // nothing may be touched from here on: the blocks kept the state alive
    }
  }
  FreeAll(&batch);
}

size_t PoolState::FreeOldest(int size_class, bool only_unused) {
  FreeList batch;
  {
    SharedList& shared = shared_[size_class];
    std::lock_guard lock(shared.mutex);
    if (only_unused ? shared.unused == 0 : shared.batches.empty()) return 0;
    batch = shared.batches.front();
    shared.batches.erase(shared.batches.begin());
    shared.size.store(shared.batches.size(), kRelaxed);
    shared.unused -= std::min<size_t>(shared.unused, 1);
  }
  const size_t bytes = batch.count * ClassCapacity(size_class);
  shared_bytes_.fetch_sub(bytes, kRelaxed);
  FreeAll(&batch);
  return bytes;
}

[[gnu::noinline]] bool PoolState::EvictFor(int size_class, int64_t bytes) {
  while (bytes > 0) {
    int stalest = size_class;
    for (int other = 0; other < kPoolClasses; ++other) {
      if (shared_[other].size.load(kRelaxed) > 0 &&
          shared_[other].wanted_at.load(kRelaxed) < shared_[stalest].wanted_at.load(kRelaxed)) {
        stalest = other;
      }
    }
    if (stalest == size_class) return false;
    bytes -= static_cast<int64_t>(FreeOldest(stalest, /*only_unused=*/false));
  }
  return true;
}

void PoolState::Free(BufferBlock* block) {
  const size_t capacity = std::bit_ceil(block->capacity);
  ReturnPages(block);
  DeleteBlock(block);
  CountFreed(capacity);
}

void PoolState::CountFreed(size_t capacity) {
  allocated_bytes_.fetch_sub(static_cast<int64_t>(capacity), kRelaxed);
  Unref();
}

void PoolState::FreeAll(FreeList* list) {
  while (list->head != nullptr) Free(list->Pop());
}

void PoolState::Unref() {
  if (references_.fetch_sub(1, std::memory_order_acq_rel) == 1) delete this;
}

bool PoolState::Fits(size_t capacity, Overdraft overdraft) {
  const int64_t limit = overdraft == Overdraft::kAllowed ? 2 * budget_ : budget_;
  return ToSigned(capacity) <= budget_ && BudgetInUse() <= limit - ToSigned(capacity);
}

size_t PoolState::InUse() { return static_cast<size_t>(std::max<int64_t>(BudgetInUse(), 0)); }

void PoolState::Trim() {
  if (ThreadCache* const cache = LocalCache(this); cache != nullptr) {
    for (FreeList& list : cache->lists) FreeAll(&list);
  }
  for (int size_class = 0; size_class < kPoolClasses; ++size_class) {
    while (FreeOldest(size_class, /*only_unused=*/false) > 0) continue;
  }
}

void PoolState::TrimUnused(size_t most_bytes) {
  size_t freed = 0;
  for (int size_class = kPoolClasses - 1; size_class >= 0; --size_class) {
    for (size_t bytes = 1; bytes > 0 && freed < most_bytes; freed += bytes) {
      bytes = FreeOldest(size_class, /*only_unused=*/true);
    }
    SharedList& shared = shared_[size_class];
    std::lock_guard lock(shared.mutex);
    shared.unused = shared.batches.size();
  }
}

void PoolState::Shutdown() {
  Trim();
  retained_limit_.store(kPoolIsGone, kRelaxed);
  DropCache(this);
  Trim();  // what was shared before the limit fell
  Unref();
}

BufferPoolStats PoolState::Stats() {
  BufferPoolStats stats;
  std::lock_guard lock(caches_mutex_);
  int64_t in_use = in_use_.load(kRelaxed);
  int64_t handed_over = handed_over_.load(kRelaxed);
  stats.taken = taken_.load(kRelaxed);
  for (const ThreadCache* cache : caches_) {
    in_use += cache->untold_in_use.load(kRelaxed);
    handed_over += cache->untold_handed_over.load(kRelaxed);
    stats.taken += cache->taken.load(kRelaxed);
  }
  const int64_t retained = allocated_bytes_.load(kRelaxed) - in_use;
  stats.bytes_in_use = static_cast<uint64_t>(std::max<int64_t>(0, in_use - handed_over));
  stats.bytes_handed_over = static_cast<uint64_t>(std::max<int64_t>(0, handed_over));
  stats.bytes_retained = static_cast<uint64_t>(std::max<int64_t>(0, retained));
  stats.allocated = allocated_.load(kRelaxed);
  stats.refused = refused_.load(kRelaxed);
  return stats;
}

ThreadCache* PoolState::Attach() {
  auto cache = std::make_unique<ThreadCache>(this);
  std::lock_guard lock(caches_mutex_);
  caches_.push_back(cache.get());
  references_.fetch_add(1, kRelaxed);
  return cache.release();
}

void PoolState::Detach(ThreadCache* cache) {
  {
    std::lock_guard lock(caches_mutex_);
    in_use_.fetch_add(cache->untold_in_use.load(kRelaxed), kRelaxed);
    handed_over_.fetch_add(cache->untold_handed_over.load(kRelaxed), kRelaxed);
    taken_.fetch_add(cache->taken.load(kRelaxed), kRelaxed);
    std::erase(caches_, cache);
  }
  for (int i = 0; i < kPoolClasses; ++i) {
    Share(i, cache->lists[i]);
  }
  delete cache;
  Unref();
}

BufferBlock* AllocateBlock(PoolState* owner, size_t capacity) {
  if (owner != nullptr) return owner->Take(capacity);
  BufferBlock* const block = NewBlock(capacity);
  block->owner = nullptr;
  return block;
}

size_t HandOverBlock(BufferBlock* block) {
  if (block->owner == nullptr || block->handed_over) return 0;
  block->handed_over = true;
  block->owner->CountHandedOver(static_cast<int64_t>(block->capacity));
  return block->capacity;
}

void ReleaseBlock(BufferBlock* block) {
  for (uint32_t others = block->shares; others > 0;) {
    if (block->shares.compare_exchange_weak(others, others - 1)) return;
  }
  if (block->attachment != nullptr) DropAttachment(block);
  if (block->owner != nullptr) {
    block->owner->Return(block);
  } else {
    DeleteBlock(block);
  }
}

}  // namespace grid::internal
