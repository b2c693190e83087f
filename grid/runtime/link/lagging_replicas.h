// What a manager knows about the replicas that lag behind its uploads to a quorum.
#ifndef GRID_GRID_RUNTIME_LINK_LAGGING_REPLICAS_H_
#define GRID_GRID_RUNTIME_LINK_LAGGING_REPLICAS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "grid/base/clock.h"
#include "grid/options.h"

namespace grid::internal {

// TrailingStreams: the streams of one manager that go on after their uploads have reached a quorum.
// It bounds their number and bytes for each route, which is a peer and a subroute, by choosing streams
// to cancel. As a rule it cancels the newest, because a slow replica has nearly finished the oldest.
//
// A healthy replica may be the last one in a burst of uploads. So the bounds are wide at first, and
// narrow while a route completes none of its streams. A slow replica works on all its streams at once,
// and completes them in bursts. So a route that has proved slow keeps its number of streams.
//
// A replica that has read a whole upload is probably committing it. That stream counts for less, and
// the bounds narrow later. Thread-safe.
class TrailingStreams {
 public:
  using Cancel = absl::AnyInvocable<void()>;

  struct Stream {
    size_t bytes = 0;        // that it keeps in memory
    size_t upload_size = 0;  // in bytes, with the part that the replica has read
    // All its messages have been sent, so a cancellation would spare the replica no work.
    bool delivered = false;
    TimePoint since = {};  // its quorum
  };

  explicit TrailingStreams(const Limits& limits) : limits_(limits) {}

  // Returns the stream's number. Appends the functions of the streams that must be cancelled to `due`.
  uint64_t Add(const std::string& route, const Stream& stream, Cancel cancel,
               std::vector<Cancel>& due);
  // The replica has read the stream to its end. It may still keep its `largest` message, in bytes.
  void OnRead(const std::string& route, uint64_t number, size_t largest);
  // For each stream of an upload. `number` is 0 if it was not added.
  void OnEnded(const std::string& route, uint64_t number, bool succeeded, TimePoint now);

 private:
  struct Trailing : Stream {
    Cancel cancel;
    bool read = false;
  };
  using Streams = std::map<uint64_t, Trailing>;
  struct Route {
    TimePoint progress;  // its last success, or its first stream
    size_t bytes = 0;
    Streams streams = {};
    std::optional<Stream> last_success = {};
    TimePoint slow_until = {};
  };

  Streams::iterator ChooseVictim(Route& route, TimePoint now) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Limits& limits_;
  std::mutex mutex_;
  uint64_t added_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<std::string, Route> routes_ ABSL_GUARDED_BY(mutex_);
};

// Stragglers: the routes that have held up an upload of this manager, and accepted nothing meanwhile.
// A route is a peer and a subroute. While memory is short, further uploads wait only briefly for these.
//
// A replica that has recovered may need longer than that wait to show progress. So one upload at
// a time is a probe, which waits in full.
//
// Thread-safe.
class Stragglers {
 public:
  void Add(const std::string& route, TimePoint now);
  // The route has completed an upload, or accepted a message that had to wait.
  void OnProgress(const std::string& route);
  // Whether `upload`, which the route holds up, waits only briefly. It may become the probe instead.
  bool CutsShort(const std::string& route, const void* upload, TimePoint now);

 private:
  struct Record {
    TimePoint expiry;
    const void* probe = nullptr;
  };

  std::atomic<bool> any_{false};  // spares healthy uploads the lock
  std::mutex mutex_;
  std::map<std::string, Record> records_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_LAGGING_REPLICAS_H_
