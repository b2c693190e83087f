#include "grid/runtime/link/orphans.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <exception>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/base/timeouts.h"
#include "handlers/recycling_allocator.h"

namespace grid {
namespace {

// A handler without a deadline may look for its cancellation only now and then.
constexpr std::chrono::seconds kStuckPastEnd{20};

std::chrono::seconds TimeUntilStuck(TimePoint deadline) {
  return deadline == TimePoint::max() ? kStuckPastEnd : internal::kStuckPastDeadline;
}

}  // namespace

CoroutineSignal NewCoroutineSignal() {
  return std::allocate_shared<asio::cancellation_signal>(
      RecyclingAllocator<asio::cancellation_signal>());
}

void SpawnHandler(IoLoop& loop, asio::awaitable<void> coroutine, CoroutineSignal signal) {
  const asio::cancellation_slot slot = signal->slot();
  // The signal owns the coroutine's cancellation state, so the completion keeps it.
  asio::co_spawn(loop.executor(), std::move(coroutine),
                 asio::bind_cancellation_slot(
                     slot, [signal = std::move(signal)](const std::exception_ptr&) {}));
}

std::shared_ptr<void> Orphans::Add(const HandlerEntry& entry, const RequestContext& context,
                                   LoopRef home,
                                   std::weak_ptr<asio::cancellation_signal> coroutine) {
  Orphan orphan{entry.self.lock(),     std::move(home),    std::move(coroutine),
                context.caller().host, context.received(), context.deadline()};
  std::lock_guard lock(mutex_);
  if (cancelling_) Cancel(orphan);
  const uint64_t number = ++added_;
  const auto report = internal::IfAlive(this, &Orphans::Report, number);
  orphan.alarm = orphan.deadline == TimePoint::max()
                     ? alarms_->After(kStuckPastEnd, report)
                     : alarms_->At(orphan.deadline + internal::kStuckPastDeadline, report);
  orphans_.emplace(number, std::move(orphan));
  return {this, [self = shared_from_this(), number](void*) { self->Remove(number); }};
}

void Orphans::Remove(uint64_t number) {
  std::lock_guard lock(mutex_);
  const Orphan& orphan = orphans_.at(number);
  alarms_->Cancel(orphan.alarm);
  if (orphan.reported && --reported_[orphan.entry.get()] == 0) reported_.erase(orphan.entry.get());
  orphans_.erase(number);
}

// A route is logged again only after all of its stuck calls have returned.
void Orphans::Report(uint64_t number) {
  std::unique_lock lock(mutex_);
  const auto found = orphans_.find(number);
  if (found == orphans_.end()) return;
  Orphan& orphan = found->second;
  orphan.reported = true;
  if (++reported_[orphan.entry.get()] > 1 || !log_limit_.Due("", orphan.alarm.first)) return;
  const std::string line =
      absl::StrCat(orphan.entry->Describe(), " is stuck: it still runs ",
                   TimeUntilStuck(orphan.deadline).count(), " s after the ",
                   orphan.deadline == TimePoint::max() ? "end" : "deadline", " of a call from ",
                   orphan.peer, "; check the disk, lock or service that it waits for");
  lock.unlock();
  log_->Log(LogLevel::kWarning, line);
}

void Orphans::ListIn(CallList& list, TimePoint now) const {
  std::lock_guard lock(mutex_);
  for (const auto& [number, orphan] : orphans_) {
    list.Add({.peer = orphan.peer, .ended = true, .stuck = now >= orphan.alarm.first},
             orphan.received, orphan.deadline, orphan.entry.get());
  }
}

// It compares the times itself, because the thread of the alarms may hang too.
std::vector<StuckHandlers> Orphans::Stuck(TimePoint now) const {
  std::vector<StuckHandlers> routes;
  std::map<std::pair<HandlerId, std::string_view>, size_t> places;
  std::lock_guard lock(mutex_);
  for (const auto& [number, orphan] : orphans_) {
    if (now < orphan.alarm.first) continue;
    const HandlerEntry& entry = *orphan.entry;
    const auto [place, is_new] = places.try_emplace({entry.id, entry.subroute}, routes.size());
    if (is_new) routes.push_back({HandlerId(entry.id.value()), entry.name, entry.subroute});
    StuckHandlers& route = routes[place->second];
    ++route.calls;
    route.longest =
        std::max(route.longest, now - orphan.alarm.first + TimeUntilStuck(orphan.deadline));
  }
  std::sort(routes.begin(), routes.end(),
            [](const auto& a, const auto& b) { return a.longest > b.longest; });
  return routes;
}

void Orphans::CancelCoroutines() {
  std::lock_guard lock(mutex_);
  cancelling_ = true;
  for (const auto& [number, orphan] : orphans_) Cancel(orphan);
}

// In an event of its own: a handler that ends because its stream or context has ended comes first.
void Orphans::Cancel(const Orphan& orphan) {
  if (orphan.coroutine.expired()) return;
  orphan.home.PostIfRunning([coroutine = orphan.coroutine] {
    if (const CoroutineSignal signal = coroutine.lock()) {
      signal->emit(asio::cancellation_type::terminal);
    }
  });
}

std::string Orphans::Describe() const {
  std::map<std::string, size_t> calls;
  {
    std::lock_guard lock(mutex_);
    for (const auto& [number, orphan] : orphans_) ++calls[orphan.entry->Describe()];
  }
  return DescribeCalls(calls);
}

std::string Orphans::DescribeCalls(const std::map<std::string, size_t>& calls) {
  constexpr size_t kMostNamed = 10;
  std::string text;
  size_t named = 0;
  for (const auto& [handler, count] : calls) {
    if (named == kMostNamed) return absl::StrCat(text, " and ", calls.size() - named, " more");
    absl::StrAppend(&text, named++ == 0 ? "" : ", ", handler, " (", count,
                    count == 1 ? " call)" : " calls)");
  }
  return text;
}

}  // namespace grid
