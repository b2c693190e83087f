#include "bench/micro/allocations.h"

#include <atomic>
#include <cstdlib>
#include <new>

namespace {

thread_local uint64_t allocations = 0;
std::atomic<uint64_t> allocations_of_process = 0;

}  // namespace

uint64_t grid::bench::Allocations() { return allocations; }
uint64_t grid::bench::AllocationsOfProcess() { return allocations_of_process; }

void* operator new(size_t size) {
  ++allocations;
  allocations_of_process.fetch_add(1, std::memory_order_relaxed);
  if (void* memory = std::malloc(size)) return memory;
  throw std::bad_alloc();
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }
