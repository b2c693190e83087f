// ChangeFeeds: keeps any number of plain Under selectors current with a few watches, and queues the
// lookups of all selectors.
//
// A feed reports the changes below one path, without a snapshot. A Location is current once it has the
// complete answer to a lookup that began after its feed. Whenever a feed begins again, as after a
// failover, an overflow or a widening of its path, it may have missed changes. After such a gap
// ActorLimits::max_handles Locations refresh in the background, and as many more at each Sweep. The others
// refresh at their next use. Messages wait for the refresh. While the directory is unavailable, they
// continue with the known targets.
//
// A member of its LocationTable. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_CHANGE_FEEDS_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_CHANGE_FEEDS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/directory/directory.h"

namespace grid::internal {

class Location;
class LocationTable;

class ChangeFeeds {
 public:
  ChangeFeeds(LocationTable& table, Directory* directory) : table_(table), directory_(directory) {}

  // Whether a feed could serve `selector`: it has a path with a first segment, and nothing else.
  static bool IsPlain(const Selector& selector);

  // --- For Locations, which may hold their lock ---

  // Whether a feed serves `selector` from now on. One is opened or widened for it if the table has many
  // selectors, or if the selector was `denied` a watch of its own.
  bool Serve(const Selector& selector, bool denied);
  // Asks the directory, and passes the answer to Location::OnResolved.
  void LookUp(const std::shared_ptr<Location>& location, const Selector& selector);
  // Whether the directory is unreachable, silent or incomplete. Only known while there is a feed.
  bool unavailable() const { return unavailable_; }

  // --- For the table, without its lock ---

  // Closes the feeds without a selector, allows another try after a refusal, and refreshes old lists.
  void Sweep();
  // The directory is not used afterwards.
  void Close();

 private:
  struct Feed {
    Path path;
    Watcher watcher;
    uint64_t number = 0;
    uint64_t generation = 0;  // changes with each gap; 0 until the feed has begun
  };

  // A callback that calls `function` unless the table is gone.
  template <typename Function, typename... Arguments>
  auto Callback(Function function, Arguments... arguments);
  // 0 unless a running feed serves `selector`.
  uint64_t GenerationOf(const Selector& selector) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnEvent(uint64_t number, const absl::StatusOr<WatchEvent>& event);

  void Ask(const std::weak_ptr<Location>& location, const Selector& selector)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnResolved(const std::weak_ptr<Location>& weak, uint64_t generation,
                  const absl::StatusOr<Resolution>& resolution);

  void SetUnavailable();
  void CheckLater() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Check();
  void OnProbed(const absl::StatusOr<Resolution>& resolution);

  LocationTable& table_;
  std::atomic<bool> unavailable_{false};

  // Taken after the lock of a Location, and before that of the table.
  std::mutex mutex_;
  Directory* directory_ ABSL_GUARDED_BY(mutex_);                            // null: closed
  std::map<std::string, Feed, std::less<>> feeds_ ABSL_GUARDED_BY(mutex_);  // by first segment
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 0;  // of feeds and generations
  bool refused_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<std::pair<std::weak_ptr<Location>, Selector>> unasked_ ABSL_GUARDED_BY(mutex_);
  size_t lookups_ ABSL_GUARDED_BY(mutex_) = 0;      // in flight
  TimePoint silent_since_ ABSL_GUARDED_BY(mutex_);  // while there are lookups
  bool checking_ ABSL_GUARDED_BY(mutex_) = false;   // an alarm or a probe is pending
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_CHANGE_FEEDS_H_
