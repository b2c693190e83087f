// Counts the allocations of the program that links this file, where a CountMeter can read them. It
// wraps glibc's allocator and not operator new, because Asio and OpenSSL call the former directly.
#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdlib>

#include "bench/common/count_meter.h"

// A sanitizer brings its own allocator.
#if defined(__GLIBC__) && !defined(GRID_BENCH_SANITIZED)

namespace {

uint64_t* MapCounter() {
  const int fd = memfd_create(grid::bench::kAllocationsFile, MFD_CLOEXEC);
  if (fd < 0 || ftruncate(fd, sizeof(uint64_t)) != 0) return nullptr;
  void* const memory = mmap(nullptr, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  return memory == MAP_FAILED ? nullptr : static_cast<uint64_t*>(memory);
}

// Null while the libraries are initialised.
uint64_t* const counter = MapCounter();

void* Counted(void* memory) {
  if (counter != nullptr) std::atomic_ref(*counter).fetch_add(1, std::memory_order_relaxed);
  return memory;
}

}  // namespace

// NOLINTBEGIN: glibc chooses these names.
extern "C" {

void* __libc_malloc(size_t size);
void* __libc_calloc(size_t count, size_t size);
void* __libc_realloc(void* memory, size_t size);
void* __libc_memalign(size_t alignment, size_t size);

void* malloc(size_t size) noexcept { return Counted(__libc_malloc(size)); }
void* calloc(size_t count, size_t size) noexcept { return Counted(__libc_calloc(count, size)); }
void* realloc(void* memory, size_t size) noexcept { return Counted(__libc_realloc(memory, size)); }
void* aligned_alloc(size_t alignment, size_t size) noexcept {
  return Counted(__libc_memalign(alignment, size));
}
int posix_memalign(void** memory, size_t alignment, size_t size) noexcept {
  *memory = aligned_alloc(alignment, size);
  return *memory == nullptr ? ENOMEM : 0;
}
}
// NOLINTEND

#endif
