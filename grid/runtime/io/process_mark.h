// ProcessMark: remembers which process something belongs to, so that a forked child can tell that
// it only has a copy.
//
// A child has the memory and the sockets of its parent, but none of its threads: a call that waits
// for them would wait for ever, and a lock that one of them held stays locked. So code that uses
// threads asks first:
//
//   if (mark_.Inherited()) return InheritedError();
#ifndef GRID_GRID_RUNTIME_IO_PROCESS_MARK_H_
#define GRID_GRID_RUNTIME_IO_PROCESS_MARK_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>

#include "absl/status/status.h"

namespace grid {

class ProcessMark {
 public:
  // Marks the present process as the owner.
  void Set();
  bool is_set() const { return made_.load(std::memory_order_relaxed) != 0; }
  // A fork waits while this is held, so that the child inherits none of the locks taken inside it.
  // Some mark must have been set before.
  static std::unique_lock<std::mutex> DelayForks();
  // True in a child that was forked since Set. Any thread; costs two loads, and no system call.
  bool Inherited() const {
    const uint32_t made = made_.load(std::memory_order_relaxed);
    return made != 0 && made != generation_.load(std::memory_order_relaxed);
  }

 private:
  static void OnFork();

  // Of this process: one more than that of the process that forked it.
  static std::atomic<uint32_t> generation_;
  std::atomic<uint32_t> made_{0};  // 0: not set
};

// What operations on an inherited Manager, and on all that belongs to it, fail with.
absl::Status InheritedError();
// Keeps `object` for ever: in a forked child its destructor would wait for missing threads.
void KeepInherited(std::shared_ptr<void> object);

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_PROCESS_MARK_H_
