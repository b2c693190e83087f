// RemoteConverters: a cache of the converters for actors' messages that other members have described.
// A process never changes the messages of its kinds, so an entry holds until its member restarts.
// Thread-safe.
#ifndef GRID_GRID_HTTP_REMOTE_CONVERTERS_H_
#define GRID_GRID_HTTP_REMOTE_CONVERTERS_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <tuple>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "grid/directory/name.h"
#include "grid/json/json_converter.h"
#include "grid/membership/member.h"

namespace grid::internal {

using Converters = std::shared_ptr<const SignatureJson>;

class RemoteConverters {
 public:
  // Callers choose the types of message. A full cache is emptied.
  static constexpr size_t kMaxEntries = 1'024;

  // Null if `host` has not described that message of the actor's kind.
  Converters Find(const Member& host, const Name& actor, std::string_view message);
  void Add(const Member& host, const Name& actor, std::string_view message, Converters converters);

 private:
  // The member and its incarnation, the kind's path and the type of message.
  using Key = std::tuple<std::string, uint64_t, std::string, std::string>;
  static Key KeyOf(const Member& host, const Name& actor, std::string_view message);

  std::mutex mutex_;
  absl::flat_hash_map<Key, Converters> entries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_REMOTE_CONVERTERS_H_
