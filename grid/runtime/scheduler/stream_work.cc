#include "grid/runtime/scheduler/stream_work.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "grid/base/invariant.h"

namespace grid {

void StreamWork::Record(Share& stream, Event event, TimePoint now) {
  std::lock_guard lock(mutex_);
  Route& route = routes_.try_emplace(stream.route.get(), Route{now}).first->second;
  // Take the stream out of the totals, change it, and add it again.
  internal::Deduct(route.unfinished, stream.unfinished);
  internal::Deduct(route.abandoned_bytes, std::exchange(stream.counted_bytes, 0));
  const size_t before = stream.abandoned ? stream.unfinished : 0;

  if (event == Event::kSubmitted) ++stream.unfinished;
  if (event == Event::kFinished || event == Event::kRejected)
    internal::Deduct(stream.unfinished, 1);
  if (event == Event::kFinished) route.progress = now;
  if (event == Event::kAbandoned) stream.abandoned = true;

  route.unfinished += stream.unfinished;
  if (stream.abandoned) {
    stream.counted_bytes = stream.unfinished > 0 ? stream.last_message.load() : 0;
    route.abandoned_bytes += stream.counted_bytes;
    internal::Recount(abandoned_, before, stream.unfinished);
  }
  route.excused_bytes = std::min(route.excused_bytes, route.abandoned_bytes);
  if (event == Event::kFinished && !stream.abandoned) {
    route.excused_bytes = route.abandoned_bytes;
    route.probes = {};
  }
  if (route.unfinished == 0) routes_.erase(stream.route.get());
}

bool StreamWork::Admit(const HandlerEntry& route, TimePoint now) {
  constexpr Duration kStuckAfter = std::chrono::milliseconds(100);
  std::lock_guard lock(mutex_);
  const auto found = routes_.find(&route);
  if (found == routes_.end()) return true;
  Route& work = found->second;
  if (now - work.progress < kStuckAfter || work.abandoned_bytes - work.excused_bytes <= most_bytes_)
    return true;
  Probes& probes = work.probes;
  if (probes.last > now - probes.pause) return false;
  const bool last_hangs = work.unfinished > probes.unfinished;
  probes = {now, work.unfinished, std::max(kStuckAfter, probes.pause * (last_hangs ? 2 : 1))};
  return true;
}

}  // namespace grid
