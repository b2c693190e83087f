#include "serialization/buffer_pool.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstring>

#include "serialization/internal/pool_state.h"

namespace grid {

std::shared_ptr<BufferPool> BufferPool::Create(BufferPoolOptions options) {
  return std::shared_ptr<BufferPool>(new BufferPool(options));
}

BufferPool::BufferPool(const BufferPoolOptions& options)
    : state_(new internal::PoolState(options)) {}

BufferPool::~BufferPool() { state_->Shutdown(); }

Buffer BufferPool::Take(size_t size) { return Buffer(state_->Take(size), size); }

Buffer BufferPool::TryTake(size_t size, Overdraft overdraft) {
  if (state_->Fits(CapacityFor(size), overdraft)) {
    Buffer taken = Take(size);
    // Another thread may have taken a large block meanwhile. No page of this one is touched yet.
    if (size <= kMaxPooledBlock || state_->Fits(0, overdraft)) return taken;
  }
  state_->CountRefused();
  return Buffer();
}

Buffer BufferPool::TryTakeAligned(size_t size, Overdraft overdraft) {
  if (CapacityFor(size) >= kMinAlignedBlock) return TryTake(size, overdraft);
  Buffer taken = TryTake(size + kAlignment, overdraft);
  if (taken.is_nil()) return taken;
  taken.DropFront(-reinterpret_cast<uintptr_t>(taken.data()) % kAlignment);
  taken.Resize(size);
  return taken;
}

Buffer BufferPool::Copy(BytesView bytes) {
  if (IsNil(bytes)) return Buffer();
  if (bytes.empty()) return Buffer::Empty();
  Buffer copy = Take(bytes.size());
  std::memcpy(copy.data(), bytes.data(), bytes.size());
  return copy;
}

bool BufferPool::TryCopy(BytesView bytes, Buffer* copy, Overdraft overdraft) {
  if (!bytes.empty() && !state_->Fits(CapacityFor(bytes.size()), overdraft)) {
    state_->CountRefused();
    return false;
  }
  *copy = Copy(bytes);
  return true;
}

size_t BufferPool::CapacityFor(size_t size) {
  if (size > kMaxPooledBlock) return size;
  return std::bit_ceil(std::max(size, kMinBlock));
}

size_t BufferPool::Available() const { return budget() - std::min(budget(), InUse()); }

size_t BufferPool::InUse() const { return state_->InUse(); }

size_t BufferPool::budget() const { return state_->budget(); }

void BufferPool::Trim() { state_->Trim(); }

void BufferPool::TrimUnused(size_t most_bytes) { state_->TrimUnused(most_bytes); }

size_t BufferPool::Trimmable() const { return state_->Trimmable(); }

void BufferPool::Charge(ptrdiff_t bytes) { state_->CountHandedOver(-bytes); }

BufferPoolStats BufferPool::Stats() const { return state_->Stats(); }

BufferPool& internal::ProcessPool() {
  using Owner = std::shared_ptr<BufferPool>;
  static std::atomic<const Owner*> current = nullptr;
  // Give a forked child a new pool, because a thread of the parent may hold a lock of this one.
  [[maybe_unused]] static const int registered =
      pthread_atfork(nullptr, nullptr, [] { current = nullptr; });
  const Owner* pool = current;
  if (pool != nullptr) return **pool;
  auto made = std::make_unique<const Owner>(
      BufferPool::Create({.budget_bytes = SIZE_MAX, .retained_bytes = size_t{32} << 20}));
  return current.compare_exchange_strong(pool, made.get()) ? **made.release() : **pool;
}

}  // namespace grid
