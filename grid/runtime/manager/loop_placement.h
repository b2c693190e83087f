// LoopPlacement: counts the connections of each I/O thread, and chooses the thread for a new one.
//
// A Peer dials on its home thread, so it takes its place there before it is connected. An accepted
// connection gets its thread before its peer is known. Thread-safe.
#ifndef GRID_GRID_RUNTIME_MANAGER_LOOP_PLACEMENT_H_
#define GRID_GRID_RUNTIME_MANAGER_LOOP_PLACEMENT_H_

#include <array>
#include <cstddef>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/base/thread_annotations.h"

namespace grid::internal {

class LoopPlacement final : public std::enable_shared_from_this<LoopPlacement> {
 public:
  enum Use {
    kConnection,  // also an incoming one in its handshake
    kWillDial,
    kMayDial,  // the other end usually dials, or it is our own node
    kUses,
  };

  // Counts for one thread until it is destroyed.
  class Place {
   public:
    // Chooses the thread.
    Place(LoopPlacement& placement, Use use);
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;
    ~Place();

    size_t loop() const { return loop_; }
    void Set(size_t loop, Use use);

   private:
    const std::shared_ptr<LoopPlacement> placement_;
    size_t loop_ = 0;
    Use use_;
  };

  explicit LoopPlacement(size_t loops) : counts_(loops) {}

  std::shared_ptr<Place> Take(Use use) { return std::make_shared<Place>(*this, use); }

 private:
  using Counts = std::array<size_t, kUses>;

  std::mutex mutex_;
  std::vector<Counts> counts_ ABSL_GUARDED_BY(mutex_);  // of each thread
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_LOOP_PLACEMENT_H_
