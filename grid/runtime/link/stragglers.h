// Stragglers: the routes that have held up an upload of this manager, and accepted nothing meanwhile.
// A route is a peer and a subroute. Further uploads wait only briefly for these.
//
// A record also expires, because a distant replica may need longer than that wait to show progress.
// Thread-safe.
#ifndef GRID_GRID_RUNTIME_LINK_STRAGGLERS_H_
#define GRID_GRID_RUNTIME_LINK_STRAGGLERS_H_

#include <atomic>
#include <map>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"

namespace grid::internal {

class Stragglers {
 public:
  // Does not extend a record that has not expired.
  void Add(const std::string& route, TimePoint now);
  // The route has completed an upload, or accepted a message that had to wait.
  void OnProgress(const std::string& route);
  bool Contains(const std::string& route, TimePoint now) const;

 private:
  std::atomic<bool> any_{false};  // spares healthy uploads the lock
  mutable std::mutex mutex_;
  std::map<std::string, TimePoint> expiries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_STRAGGLERS_H_
