// RecyclingAllocator<T>: an allocator for single objects that come and go often. Each thread
// reuses the memory that it has freed, and passes its surplus on to the other threads.
//
//   auto call = std::allocate_shared<Call>(RecyclingAllocator<Call>(), ...);
//
// A thread caches up to kMaxIdleBytes of each size, in steps of 64 bytes, until it ends. The process
// keeps up to 1 MiB more of each size for any thread. So nothing is allocated once warm, even where
// one thread makes the objects and another destroys them. Arrays, and objects larger than kMaxBytes,
// use operator new. Stateless and thread-safe. Under AddressSanitizer nothing is cached, so that a
// use after free is reported.
#ifndef GRID_HANDLERS_RECYCLING_ALLOCATOR_H_
#define GRID_HANDLERS_RECYCLING_ALLOCATOR_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <new>
#include <utility>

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

struct IdleBlock {
  IdleBlock* next;
};

// Full lists of blocks of one size, on their way from one thread to another. It has no lock, so a
// forked child can use it.
class BlockExchange {
 public:
  // False if all places are taken.
  bool Put(IdleBlock* list);
  // Null if there is none.
  IdleBlock* Take();

 private:
  std::array<std::atomic<IdleBlock*>, 16> lists_ = {};
};

// The blocks of one size that this thread keeps: a list of at most kPerList, and a full one in
// reserve, so that a thread whose demand swings around a list's end does not trade all the time.
template <size_t kBytes, size_t kPerList>
class IdleBlocks {
 public:
  static void* Take() {
    Lists& lists = lists_;
    if (lists.first == nullptr && !Refill()) return ::operator new(kBytes);
    ++lists.room;
    return std::exchange(lists.first, lists.first->next);
  }

  static void Give(void* memory) {
    Lists& lists = lists_;
    if (lists.room == 0 && !MakeRoom()) return ::operator delete(memory);
    lists.first = new (memory) IdleBlock{lists.first};
    --lists.room;
  }

 private:
  // One thread_local: in position-independent code each costs a call.
  struct Lists {
    IdleBlock* first = nullptr;
    size_t room = 0;  // for further blocks in `first`
    IdleBlock* reserve = nullptr;
    bool closed = false;
  };
  struct Closer {
    // Memory that is freed after this goes back to the system at once.
    ~Closer() {
      Free(lists_.first);
      Free(lists_.reserve);
      lists_ = {.closed = true};
    }
  };

  static void Free(IdleBlock* list) {
    while (list != nullptr) ::operator delete(std::exchange(list, list->next));
  }

  // False once the thread is ending. The usual paths don't come here, so they need not check
  // `closer`, a thread_local with a destructor.
  static bool Open() {
    if (lists_.closed) return false;
    static thread_local Closer closer;
    static_cast<void>(&closer);
    return true;
  }

  [[gnu::noinline]] static bool Refill() {
    if (!Open()) return false;
    IdleBlock* const reserve = std::exchange(lists_.reserve, nullptr);
    lists_.first = reserve != nullptr ? reserve : exchange_.Take();
    if (lists_.first != nullptr) lists_.room = 0;
    return lists_.first != nullptr;
  }

  [[gnu::noinline]] static bool MakeRoom() {
    if (!Open()) return false;
    IdleBlock* const surplus = std::exchange(lists_.reserve, std::exchange(lists_.first, nullptr));
    if (surplus != nullptr && !exchange_.Put(surplus)) Free(surplus);
    lists_.room = kPerList;
    return true;
  }

  static inline constinit thread_local Lists lists_ = {};
  static inline constinit BlockExchange exchange_ = {};
};

}  // namespace internal

template <typename T>
class RecyclingAllocator {
 public:
  static constexpr size_t kMaxBytes = 1024;
  static constexpr size_t kMaxIdleBytes = size_t{128} << 10;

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
  using Idle = internal::IdleBlocks<kBytes, kMaxIdleBytes / 2 / kBytes>;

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
