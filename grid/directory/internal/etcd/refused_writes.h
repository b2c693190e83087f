// RefusedWrites: for each etcd that this process uses, the write that it refuses. A state store belongs to
// no node, so each node of the process reports and retries all of them, also another node's. Any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ETCD_REFUSED_WRITES_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ETCD_REFUSED_WRITES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"

namespace grid::internal {

class RefusedWrites {
 public:
  struct Write {
    absl::Status result;  // kPermissionDenied concerns only this key, other errors all keys
    std::string key;
    const void* writer;
    TimePoint until;                        // when it is forgotten
    std::function<void()> retry = nullptr;  // posts a probe to the writer's thread
  };

  static RefusedWrites& OfProcess();

  // `etcd`: the id of its cluster. A write that has succeeded ends the refusal that it disproves.
  void Note(uint64_t etcd, Write write);
  void ForgetWriter(const void* writer);
  void Retry(TimePoint now) const;

  std::optional<Write> Find(uint64_t etcd, TimePoint now) const;
  // The error of any etcd, or OK.
  absl::Status Error(TimePoint now) const;

 private:
  mutable std::mutex mutex_;
  std::map<uint64_t, Write> writes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ETCD_REFUSED_WRITES_H_
