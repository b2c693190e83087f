// Stragglers: the routes that have held up an upload of this manager, and accepted nothing meanwhile.
// A route is a peer and a subroute. Further uploads wait only briefly for these.
//
// A replica that has recovered may need longer than that wait to show progress. So now and then one
// upload is a probe, which waits in full.
//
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
  // The route has accepted nothing for the time `waited`.
  void Add(const std::string& route, Duration waited, TimePoint now);
  // The route has completed an upload, or accepted a message that had to wait.
  void OnProgress(const std::string& route);
  // Whether `upload`, which the route holds up, waits only briefly. It may become the probe instead.
  bool CutsShort(const std::string& route, const void* upload, TimePoint now);

 private:
  struct Record {
    TimePoint hung_since, next_probe;
    const void* probe = nullptr;
  };

  std::atomic<bool> any_{false};  // spares healthy uploads the lock
  std::mutex mutex_;
  std::map<std::string, Record> records_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_STRAGGLERS_H_
