// Counts the allocations of the program that links this file, where a CountMeter can read them. It
// wraps malloc and not operator new, because Asio and OpenSSL call the former directly. The memory
// comes from glibc, or from an allocator in LD_PRELOAD.
#include <dlfcn.h>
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

thread_local volatile bool in_dlsym = false;

// The definition that the program would use without this file.
template <typename... Arguments>
auto NextDefinition(const char* name) {
  in_dlsym = true;
  void* const function = dlsym(RTLD_NEXT, name);
  in_dlsym = false;
  return reinterpret_cast<void* (*)(Arguments...)>(function);
}

}  // namespace

// NOLINTBEGIN: glibc chooses these names.
extern "C" {

void* malloc(size_t size) noexcept {
  static const auto next = NextDefinition<size_t>("malloc");
  return Counted(next(size));
}
void* calloc(size_t count, size_t size) noexcept {
  if (in_dlsym) return nullptr;  // before glibc 2.34, dlsym calls it and tolerates a failure
  static const auto next = NextDefinition<size_t, size_t>("calloc");
  return Counted(next(count, size));
}
void* realloc(void* memory, size_t size) noexcept {
  static const auto next = NextDefinition<void*, size_t>("realloc");
  return Counted(next(memory, size));
}
void* aligned_alloc(size_t alignment, size_t size) noexcept {
  static const auto next = NextDefinition<size_t, size_t>("memalign");
  return Counted(next(alignment, size));
}
int posix_memalign(void** memory, size_t alignment, size_t size) noexcept {
  *memory = aligned_alloc(alignment, size);
  return *memory == nullptr ? ENOMEM : 0;
}
}
// NOLINTEND

#endif
