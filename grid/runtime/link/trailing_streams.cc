#include "grid/runtime/link/trailing_streams.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "grid/base/invariant.h"

namespace grid::internal {

uint64_t TrailingStreams::Add(const std::string& route, size_t bytes, Cancel cancel, TimePoint now,
                              std::vector<Cancel>& due) {
  constexpr std::chrono::seconds kHungAfter{2};
  // Their initial windows take a quarter of the peer's default max_window_bytes.
  constexpr size_t kMostStreamsIfHung = 256;
  std::lock_guard lock(mutex_);
  Route& of = routes_.try_emplace(route, Route{now}).first->second;
  of.streams.emplace(++added_, Trailing{bytes, std::move(cancel)});
  of.bytes += bytes;
  const bool hung = now - of.progress >= kHungAfter;
  const size_t most_bytes = limits_.max_buffered_bytes / (hung ? 16 : 4);
  const size_t most_streams =
      std::min<size_t>(limits_.max_inflight / 4, hung ? kMostStreamsIfHung : SIZE_MAX);
  while (of.streams.size() > 1 && (of.bytes > most_bytes || of.streams.size() > most_streams)) {
    Trailing oldest = std::move(of.streams.extract(of.streams.begin()).mapped());
    Deduct(of.bytes, oldest.bytes);
    due.push_back(std::move(oldest.cancel));
  }
  return added_;
}

void TrailingStreams::OnEnded(const std::string& route, uint64_t number, bool succeeded,
                              TimePoint now) {
  std::lock_guard lock(mutex_);
  const auto found = routes_.find(route);
  if (found == routes_.end()) return;
  Route& of = found->second;
  if (succeeded) of.progress = now;
  if (const auto ended = of.streams.extract(number)) Deduct(of.bytes, ended.mapped().bytes);
  if (of.streams.empty()) routes_.erase(found);
}

}  // namespace grid::internal
