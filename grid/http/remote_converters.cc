#include "grid/http/remote_converters.h"

#include <utility>

#include "grid/actor/placement.h"

namespace grid::internal {

RemoteConverters::Key RemoteConverters::KeyOf(const Member& host, const Name& actor,
                                              std::string_view message) {
  return {host.name, host.incarnation, std::string(HostedKind(host, actor)), std::string(message)};
}

Converters RemoteConverters::Find(const Member& host, const Name& actor, std::string_view message) {
  const Key key = KeyOf(host, actor, message);
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(key);
  return found != entries_.end() ? found->second : nullptr;
}

void RemoteConverters::Add(const Member& host, const Name& actor, std::string_view message,
                           Converters converters) {
  // Without an incarnation, a restart would go unnoticed.
  if (host.incarnation == 0) return;
  Key key = KeyOf(host, actor, message);
  const std::lock_guard lock(mutex_);
  if (entries_.size() >= kMaxEntries) entries_.clear();
  entries_[std::move(key)] = std::move(converters);
}

}  // namespace grid::internal
