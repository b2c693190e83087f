#include "bench/micro/allocations.h"

#include <array>
#include <atomic>
#include <cstdlib>
#include <new>

namespace {

thread_local uint64_t allocations = 0;
// Threads count apart, because a shared cache line would slow down the benchmarks that have several.
struct alignas(64) Shard {
  std::atomic<uint64_t> allocations = 0;
};
std::array<Shard, 256> shards;
std::atomic<size_t> threads = 0;

}  // namespace

uint64_t grid::bench::Allocations() { return allocations; }
uint64_t grid::bench::AllocationsOfProcess() {
  uint64_t sum = 0;
  for (const Shard& shard : shards) sum += shard.allocations;
  return sum;
}

void* operator new(size_t size) {
  ++allocations;
  thread_local Shard& shard = shards[threads++ % shards.size()];
  shard.allocations.fetch_add(1, std::memory_order_relaxed);
  if (void* memory = std::malloc(size)) return memory;
  throw std::bad_alloc();
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }
