// LoopLock: lets another thread use the sessions of an I/O thread, and their counters, while that
// thread does not.
//
// The I/O thread has the lock from the start. It takes the lock again whenever it enters a link, and
// releases it only where it returns to its io_context. A missed release costs speed, never safety.
// Other threads only try the lock, and under it make no system call and run no code of the program.
#ifndef GRID_GRID_RUNTIME_IO_LOOP_LOCK_H_
#define GRID_GRID_RUNTIME_IO_LOOP_LOCK_H_

#include <utility>

#include "grid/base/light_mutex.h"

namespace grid {

class LoopLock {
 public:
  LoopLock() { mutex_.lock(); }

  // On the loop. Both are idempotent.
  void Hold() {
    if (held_) return;
    mutex_.lock();
    held_ = true;
  }
  void Release() {
    if (std::exchange(held_, false)) mutex_.unlock();
  }

  // For other threads, through std::unique_lock.
  bool try_lock() { return mutex_.try_lock(); }
  void unlock() { mutex_.unlock(); }

 private:
  internal::LightMutex mutex_;
  bool held_ = true;  // by the loop
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_LOOP_LOCK_H_
