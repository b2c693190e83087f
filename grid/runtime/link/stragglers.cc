#include "grid/runtime/link/stragglers.h"

#include <algorithm>
#include <chrono>

namespace grid::internal {
namespace {

// A probe ends within this time. A record expires if no upload becomes its probe for as long.
constexpr std::chrono::seconds kLongestUploadProbe{3};

}  // namespace

void Stragglers::Add(const std::string& route, Duration waited, TimePoint now) {
  constexpr Duration kLongestPause = std::chrono::seconds(30);
  std::lock_guard lock(mutex_);
  std::erase_if(records_, [&](const auto& entry) {
    return entry.second.next_probe + kLongestUploadProbe <= now;
  });
  Record& record = records_.try_emplace(route, Record{now - waited, now}).first->second;
  // Scale the pause with the outage, so that it adds little to the objects that the replica misses.
  record = {record.hung_since, now + std::min((now - record.hung_since) / 4, kLongestPause)};
  any_ = true;
}

void Stragglers::OnProgress(const std::string& route) {
  if (!any_) return;
  std::lock_guard lock(mutex_);
  records_.erase(route);
  any_ = !records_.empty();
}

bool Stragglers::CutsShort(const std::string& route, const void* upload, TimePoint now) {
  std::lock_guard lock(mutex_);
  const auto found = records_.find(route);
  if (found == records_.end()) return false;
  Record& record = found->second;
  if (record.next_probe + kLongestUploadProbe <= now) return false;
  if (record.next_probe <= now) record = {record.hung_since, now + kLongestUploadProbe, upload};
  return record.probe != upload;
}

}  // namespace grid::internal
