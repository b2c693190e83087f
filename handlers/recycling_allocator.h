// RecyclingAllocator<T>: an allocator for single objects that come and go often. Each thread
// reuses the memory that it has freed.
//
//   auto call = std::allocate_shared<Call>(RecyclingAllocator<Call>(), ...);
//
// A thread caches up to kMaxIdleBytes of each size, in steps of 64 bytes, until it ends. Arrays,
// and objects larger than kMaxBytes, use operator new. Stateless and thread-safe: an object may be
// freed on another thread than the one that allocated it. Under AddressSanitizer nothing is cached,
// so that a use after free is reported.
#ifndef GRID_HANDLERS_RECYCLING_ALLOCATOR_H_
#define GRID_HANDLERS_RECYCLING_ALLOCATOR_H_

#include <cstddef>
#include <new>

namespace grid {

namespace internal {

inline constexpr size_t kRecycledStep = 64;

#if defined(__SANITIZE_ADDRESS__)
inline constexpr bool kRecycles = false;
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
inline constexpr bool kRecycles = false;
#else
inline constexpr bool kRecycles = true;
#endif
#else
inline constexpr bool kRecycles = true;
#endif

// The blocks of one size that this thread keeps.
template <size_t kBytes, size_t kMost>
class IdleBlocks {
 public:
  static void* Take() {
    List& list = list_;
    Block* const block = list.first;
    if (block == nullptr) return ::operator new(kBytes);
    list.first = block->next;
    ++list.room;
    return block;
  }

  static void Give(void* memory) {
    List& list = list_;
    if (list.room == 0 && !Open()) return ::operator delete(memory);
    list.first = new (memory) Block{list.first};
    --list.room;
  }

 private:
  struct Block {
    Block* next;
  };
  // One thread_local: in position-independent code each costs a call.
  struct List {
    Block* first = nullptr;
    size_t room = 0;  // for further blocks
    bool opened = false;
  };
  struct Closer {
    // Memory that is freed after this goes back to the system at once.
    ~Closer() {
      while (list_.first != nullptr) ::operator delete(Take());
      list_.room = 0;
    }
  };

  // Opens the cache for the first block of this thread; false if it was opened before. So the usual
  // path checks only `room`, and not `closer`, a thread_local with a destructor.
  [[gnu::cold, gnu::noinline]] static bool Open() {
    if (list_.opened) return false;
    static thread_local Closer closer;
    static_cast<void>(&closer);
    list_.opened = true;
    list_.room = kMost;
    return true;
  }

  static inline constinit thread_local List list_ = {};
};

}  // namespace internal

template <typename T>
class RecyclingAllocator {
 public:
  static constexpr size_t kMaxBytes = 1024;
  static constexpr size_t kMaxIdleBytes = size_t{256} << 10;

  using value_type = T;

  RecyclingAllocator() = default;
  template <typename U>
  RecyclingAllocator(const RecyclingAllocator<U>&) {}  // NOLINT(google-explicit-constructor)

  T* allocate(size_t count) {
    if constexpr (Recycles()) {
      if (count == 1) return static_cast<T*>(Idle<Bytes()>::Take());
    }
    return static_cast<T*>(::operator new(count * sizeof(T)));
  }
  void deallocate(T* memory, size_t count) {
    if constexpr (Recycles()) {
      if (count == 1) return Idle<Bytes()>::Give(memory);
    }
    ::operator delete(memory);
  }

  friend bool operator==(RecyclingAllocator, RecyclingAllocator) { return true; }

 private:
  template <size_t kBytes>
  using Idle = internal::IdleBlocks<kBytes, kMaxIdleBytes / kBytes>;

  // Functions, as T need not be complete before it is allocated.
  static constexpr size_t Bytes() {
    return (sizeof(T) + internal::kRecycledStep - 1) / internal::kRecycledStep *
           internal::kRecycledStep;
  }
  static constexpr bool Recycles() {
    return internal::kRecycles && Bytes() <= kMaxBytes &&
           alignof(T) <= __STDCPP_DEFAULT_NEW_ALIGNMENT__;
  }
};

// Until it is rebound to a type.
template <>
class RecyclingAllocator<void> {
 public:
  using value_type = void;
  RecyclingAllocator() = default;
  template <typename U>
  RecyclingAllocator(const RecyclingAllocator<U>&) {}  // NOLINT(google-explicit-constructor)
  friend bool operator==(RecyclingAllocator, RecyclingAllocator) { return true; }
};

}  // namespace grid

#endif  // GRID_HANDLERS_RECYCLING_ALLOCATOR_H_
