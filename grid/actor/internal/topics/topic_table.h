// TopicTable: the shared Publishers of ActorSystem::Topic, by path. Any thread.
//
// Beyond its limit it evicts publishers that were not used recently. It never evicts one with a handle or
// with work, so a topic has one publisher at a time, and keeps its order. Nor does it evict by age,
// because a new publisher keeps no messages for a subscriber that has vanished.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_TABLE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_TABLE_H_

#include <cstddef>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "grid/actor/publisher.h"
#include "grid/base/ring.h"

namespace grid::internal {

class TopicTable {
 public:
  explicit TopicTable(size_t limit) : limit_(limit) {}

  // `to` makes the handle for a new topic. An invalid `path` gives a publisher that fails.
  Publisher Of(std::string_view path, absl::FunctionRef<Recipients(Path)> to) {
    std::vector<Publisher> evicted;  // destroyed without the lock
    const std::lock_guard lock(mutex_);
    if (const auto found = topics_.find(absl::string_view(path.data(), path.size()));
        found != topics_.end()) {
      found->second.used = true;
      return found->second.publisher;
    }
    absl::StatusOr<Path> parsed = Path::Parse(path);
    if (!parsed.ok()) return Publisher(Recipients::Refusing(parsed.status()));
    MakeRoom(evicted);
    clock_.PushBack(std::string(path));
    return topics_.emplace(path, Topic{Publisher(to(*std::move(parsed)))}).first->second.publisher;
  }

 private:
  struct Topic {
    Publisher publisher;
    bool used = false;  // since the clock's hand last passed it
  };

  // The clock algorithm. It skips only a few busy publishers for each new topic, because all may be busy.
  void MakeRoom(std::vector<Publisher>& evicted) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    for (size_t busy = 0; busy < 16 && !clock_.empty() && topics_.size() >= limit_;) {
      std::string path = clock_.PopFront();
      const auto at = topics_.find(path);
      const bool is_busy = at->second.publisher.core_.use_count() > 1;
      busy += is_busy;
      if (is_busy || std::exchange(at->second.used, false)) {
        clock_.PushBack(std::move(path));
      } else {
        evicted.push_back(std::move(topics_.extract(at).mapped().publisher));
      }
    }
  }

  const size_t limit_;
  std::mutex mutex_;
  absl::flat_hash_map<std::string, Topic> topics_ ABSL_GUARDED_BY(mutex_);
  Ring<std::string> clock_ ABSL_GUARDED_BY(mutex_);  // the same paths; the hand is at the front
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_TABLE_H_
