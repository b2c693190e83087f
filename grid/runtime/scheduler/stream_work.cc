#include "grid/runtime/scheduler/stream_work.h"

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
  if (event == Event::kAbandoned) stream.abandoned = true;

  if (event == Event::kSubmitted && route.waiting++ == 0) route.progress = now;
  if (event == Event::kStarted || event == Event::kRejected) internal::Deduct(route.waiting, 1);
  // Count a start as progress, because a burst of healthy streams waits while the pool grows. If the
  // stream is abandoned by then, the pool grows too slowly to bound the memory.
  if (event == Event::kFinished || (event == Event::kStarted && !stream.abandoned))
    route.progress = now;

  route.unfinished += stream.unfinished;
  if (stream.abandoned) {
    stream.counted_bytes = stream.unfinished > 0 ? stream.last_message.load() : 0;
    route.abandoned_bytes += stream.counted_bytes;
    internal::Recount(abandoned_, before, stream.unfinished);
  }
  if (route.unfinished == 0) routes_.erase(stream.route.get());
}

bool StreamWork::IsStuck(const HandlerEntry& route, TimePoint now) const {
  constexpr std::chrono::milliseconds kStuckAfter{100};
  std::lock_guard lock(mutex_);
  const auto found = routes_.find(&route);
  if (found == routes_.end()) return false;
  const Route& work = found->second;
  return work.waiting > 0 && now - work.progress >= kStuckAfter &&
         work.abandoned_bytes > most_bytes_;
}

}  // namespace grid
