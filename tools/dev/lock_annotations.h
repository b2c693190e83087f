// Lets clang verify ABSL_GUARDED_BY (-Wthread-safety) with libstdc++, whose locks have no annotations.
// tools/dev/tidy includes it in front of each source. Nothing is ever built with it.
//
// The mutexes are declared as capabilities before their definitions. The guards of the standard library
// are renamed while its headers are read, and annotated classes take their names.
#ifndef GRID_TOOLS_DEV_LOCK_ANNOTATIONS_H_
#define GRID_TOOLS_DEV_LOCK_ANNOTATIONS_H_

#pragma clang system_header

namespace std {
class __attribute__((capability("mutex"))) mutex;
class __attribute__((capability("mutex"))) recursive_mutex;
class __attribute__((capability("mutex"))) shared_mutex;
}  // namespace std

#define lock_guard plain_lock_guard
#define unique_lock plain_unique_lock
#define shared_lock plain_shared_lock
#include <condition_variable>
#include <future>
#include <mutex>
#include <shared_mutex>
#undef lock_guard
#undef unique_lock
#undef shared_lock

namespace std {

template <typename Mutex>
class __attribute__((scoped_lockable)) lock_guard : public plain_lock_guard<Mutex> {
 public:
  explicit lock_guard(Mutex& mutex) __attribute__((acquire_capability(mutex)));
  lock_guard(Mutex& mutex, adopt_lock_t) __attribute__((requires_capability(mutex)));
  ~lock_guard() __attribute__((release_capability()));
};

template <typename Mutex>
class __attribute__((scoped_lockable)) unique_lock : public plain_unique_lock<Mutex> {
 public:
  unique_lock();
  explicit unique_lock(Mutex& mutex) __attribute__((acquire_capability(mutex)));
  unique_lock(Mutex& mutex, adopt_lock_t) __attribute__((requires_capability(mutex)));
  unique_lock(Mutex& mutex, defer_lock_t) __attribute__((locks_excluded(mutex)));
  // The analysis can't follow owns_lock, and so assumes success.
  unique_lock(Mutex& mutex, try_to_lock_t) __attribute__((acquire_capability(mutex)));
  unique_lock(unique_lock&&) noexcept;
  unique_lock& operator=(unique_lock&&) noexcept;
  ~unique_lock() __attribute__((release_capability()));

  void lock() __attribute__((acquire_capability()));
  void unlock() __attribute__((release_capability()));
};

template <typename Mutex>
class __attribute__((scoped_lockable)) shared_lock : public plain_shared_lock<Mutex> {
 public:
  explicit shared_lock(Mutex& mutex) __attribute__((acquire_shared_capability(mutex)));
  shared_lock(Mutex& mutex, try_to_lock_t) __attribute__((acquire_shared_capability(mutex)));
  ~shared_lock() __attribute__((release_capability()));

  void lock() __attribute__((acquire_shared_capability()));
  void unlock() __attribute__((release_capability()));
};

}  // namespace std

#endif  // GRID_TOOLS_DEV_LOCK_ANNOTATIONS_H_
