#include "grid/runtime/link/lagging_replicas.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "grid/base/invariant.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kRouteHungAfter{2};
constexpr std::chrono::seconds kCommitHungAfter{10};

}  // namespace

uint64_t TrailingStreams::Add(const std::string& route, const Stream& stream, Cancel cancel,
                              std::vector<Cancel>& due) {
  const TimePoint now = stream.since;
  // Their initial windows take a quarter of the peer's default max_window_bytes.
  constexpr size_t kMostStreamsIfHung = 256;
  std::lock_guard lock(mutex_);
  Route& of = routes_[route];
  if (of.streams.empty()) of = {.progress = now, .slow_until = of.slow_until};
  of.streams.emplace(++added_, Trailing{stream, std::move(cancel)});
  of.bytes += stream.bytes;
  const bool commits = of.streams.begin()->second.read;
  const bool narrow = now - of.progress >= (commits ? kCommitHungAfter : kRouteHungAfter);
  const size_t most_bytes = limits_.max_buffered_bytes / (narrow ? 16 : 4);
  const size_t most_streams =
      std::min<size_t>(limits_.max_inflight / 4, narrow ? kMostStreamsIfHung : SIZE_MAX);
  while (of.streams.size() > 2 && (of.bytes > most_bytes || of.streams.size() > most_streams)) {
    Trailing victim = std::move(of.streams.extract(ChooseVictim(of, now)).mapped());
    Deduct(of.bytes, victim.bytes);
    due.push_back(std::move(victim.cancel));
    // Cancel only one stream of a slow route, because the others may be nearly done.
    if (now < of.slow_until && of.bytes <= limits_.max_buffered_bytes / 4) break;
  }
  return added_;
}

// Always spares the oldest stream, so that the slowest replica completes some and does not count as hung.
TrailingStreams::Streams::iterator TrailingStreams::ChooseVictim(Route& route,
                                                                 TimePoint now) const {
  const auto old = std::next(route.streams.begin()), newest = std::prev(route.streams.end());
  // A stream is stuck if a much later upload that is no smaller has overtaken it.
  const std::optional<Stream>& success = route.last_success;
  const bool stuck = success.has_value() && success->since - old->second.since >= kRouteHungAfter &&
                     success->upload_size >= old->second.upload_size;
  // Of the delivered streams, an old one is the most likely to be committed despite its cancellation.
  if (stuck || old->second.delivered) return old;
  // Admit a new stream now and then, because only its success can show that the others are stuck.
  const auto previous = std::prev(newest);
  const bool probes = newest->first == added_ && now - previous->second.since >= kRouteHungAfter;
  return probes ? previous : newest;
}

void TrailingStreams::OnRead(const std::string& route, uint64_t number, size_t largest) {
  std::lock_guard lock(mutex_);
  const auto of = routes_.find(route);
  if (of == routes_.end()) return;
  const auto found = of->second.streams.find(number);
  if (found == of->second.streams.end()) return;
  Trailing& stream = found->second;
  stream.read = stream.delivered = true;
  // Charge a part of one message, because a handler whose disk hangs keeps the last one. Those messages
  // then stay within max_buffered_bytes.
  const size_t charge = std::min(stream.bytes, largest / 4);
  Deduct(of->second.bytes, std::exchange(stream.bytes, charge) - charge);
}

void TrailingStreams::OnEnded(const std::string& route, uint64_t number, bool succeeded,
                              TimePoint now) {
  std::lock_guard lock(mutex_);
  const auto found = routes_.find(route);
  if (found == routes_.end()) return;
  Route& of = found->second;
  if (succeeded) of.progress = now;
  if (const auto ended = of.streams.extract(number)) {
    const Stream& stream = ended.mapped();
    Deduct(of.bytes, stream.bytes);
    if (succeeded) {
      of.last_success = stream;
      // The wide bound holds four times the narrow one's bytes, so streams may take that much longer.
      of.slow_until = std::max(of.slow_until, now + 4 * (now - stream.since));
    }
  }
  if (!of.streams.empty()) return;
  // Keep a slow route, because it may be empty for a moment between two bursts.
  std::erase_if(routes_, [now](const auto& entry) {
    return entry.second.streams.empty() && now >= entry.second.slow_until;
  });
}

namespace {

// A record lasts until its probe has had time to end.
constexpr std::chrono::seconds kLongestUploadProbe{3};

}  // namespace

void Stragglers::Add(const std::string& route, TimePoint now) {
  std::lock_guard lock(mutex_);
  std::erase_if(records_, [&](const auto& entry) { return entry.second.expiry <= now; });
  records_[route] = {now + kLongestUploadProbe};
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
  if (found == records_.end() || found->second.expiry <= now) return false;
  Record& record = found->second;
  if (record.probe == nullptr) record = {now + kLongestUploadProbe, upload};
  return record.probe != upload;
}

}  // namespace grid::internal
