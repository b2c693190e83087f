// LinkTable: the links of a manager that may still start handlers, also those whose Peer has been
// replaced or removed. Any thread.
#ifndef GRID_GRID_RUNTIME_LINK_LINK_TABLE_H_
#define GRID_GRID_RUNTIME_LINK_LINK_TABLE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"

namespace grid {

class Link;

class LinkTable {
 public:
  // The name of a member or client, which is empty for other links, and Caller::connection.
  using Key = std::pair<std::string, uint64_t>;

  void Add(const Key& key, const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(mutex_);
    links_.emplace(key, link);
  }
  void Remove(const Key& key) {
    const std::lock_guard lock(mutex_);
    links_.erase(key);
  }
  // Null if that member or client has none.
  std::shared_ptr<Link> Find(const std::string& name) const {
    const std::lock_guard lock(mutex_);
    const auto found = links_.lower_bound({name, 0});
    return found != links_.end() && found->first.first == name ? found->second.lock() : nullptr;
  }
  std::vector<std::shared_ptr<Link>> All() const {
    std::vector<std::shared_ptr<Link>> all;
    const std::lock_guard lock(mutex_);
    for (const auto& [key, weak] : links_) {
      if (auto link = weak.lock()) all.push_back(std::move(link));
    }
    return all;
  }

 private:
  mutable std::mutex mutex_;
  std::map<Key, std::weak_ptr<Link>> links_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_LINK_TABLE_H_
