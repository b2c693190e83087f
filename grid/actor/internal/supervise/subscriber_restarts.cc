#include "grid/actor/internal/supervise/subscriber_restarts.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/directory/internal/away.h"
#include "grid/loop/io_strand.h"
#include "handlers/retry.h"

namespace grid::internal {
namespace {

constexpr BackOff kRestartBackOff{.first = std::chrono::seconds(1),
                                  .most = std::chrono::seconds(16)};
// The pause once the publishers no longer wait. A name that is held for this long has a running actor.
constexpr std::chrono::minutes kLongRestartPause{5};
// A tick repeats only one start while all fail, so that a broken version can't flood the log.
constexpr size_t kRestartsPerTick = 256;

bool HasFailedOrMoved(const Entry& removed) {
  const auto mark = removed.attributes.find(kUnsubscribed);
  return mark != removed.attributes.end() ? mark->second == "false"
                                          : removed.attributes.contains(kMemberStops);
}

}  // namespace

void SubscriberRestarts::Start(StartRequest request) {
  const Name name = request.name;
  Request(down_.insert_or_assign(name, Subscriber{std::move(request), clock_.Now()}).first->second);
}

void SubscriberRestarts::Request(Subscriber& subscriber) {
  subscriber.due = TimePoint::max();
  starter_.Start(subscriber.request, BindTo(io_, IfAlive(this, &SubscriberRestarts::OnResponse,
                                                         subscriber.request.name)));
}

void SubscriberRestarts::OnResponse(const Name& name, const absl::StatusOr<StartResult>& started) {
  const auto found = down_.find(name);
  if (found == down_.end()) return;
  Subscriber& subscriber = found->second;
  const TimePoint now = clock_.Now();
  const bool has_publishers = now < subscriber.since + kAwayTime;
  failing_ = failing_ && !started.ok();
  if (started.ok() && (!started->already_running || (subscriber.held && !has_publishers))) {
    down_.erase(found);
    return;
  }
  // Leave further watches to the next tick, because thousands of starts may fail at once.
  lacks_watch_ = lacks_watch_ || subscriber.attempts == 0;
  if (!names_.has_value()) WatchNames();
  subscriber.held = subscriber.held || started.ok();
  ++subscriber.attempts;
  const bool is_urgent = has_publishers || started.ok();
  subscriber.due = now + (is_urgent ? kRestartBackOff.Pause(subscriber.attempts + 1, /*random=*/0)
                                    : Duration(kLongRestartPause));
  if (is_urgent || std::exchange(subscriber.abandoned, true)) return;
  log_->Log(LogLevel::kError,
            absl::StrCat("the subscriber ", name.text(), " has not started for ", kAwayTime.count(),
                         " s, so publications now skip it; the start is repeated every ",
                         kLongRestartPause.count(),
                         " min and at the next reload: ", started.status().message()));
}

void SubscriberRestarts::Tick() {
  if (down_.empty()) return names_.reset();
  if (lacks_watch_) WatchNames();
  const TimePoint now = clock_.Now();
  std::vector<Subscriber*> due;
  for (auto& [name, subscriber] : down_) {
    if (subscriber.due <= (subscriber.held ? now - kLongRestartPause : now))
      due.push_back(&subscriber);
  }
  if (due.empty()) return;
  std::ranges::stable_sort(due, {}, &Subscriber::due);
  const size_t most = std::exchange(failing_, true) ? 1 : kRestartsPerTick;
  for (Subscriber* const subscriber : due | std::views::take(most)) Request(*subscriber);
}

void SubscriberRestarts::OnReload() {
  failing_ = false;
  for (auto& [name, subscriber] : down_) {
    subscriber.since = clock_.Now();
    if (subscriber.due != TimePoint::max()) subscriber.due = subscriber.since;
    subscriber.attempts = std::min(subscriber.attempts, 1U);
  }
}

void SubscriberRestarts::WatchNames() {
  const auto names = down_ | std::views::keys | std::views::take(Selector::kMaxNames);
  absl::StatusOr<Watcher> watcher =
      directory_.Watch(Selector::Of(std::ranges::to<std::vector>(names)));
  lacks_watch_ = !watcher.ok();
  if (lacks_watch_) return;
  names_.emplace(*std::move(watcher))
      .Next(BindTo(io_, IfAlive(this, &SubscriberRestarts::OnNames, ++watches_)));
}

void SubscriberRestarts::OnNames(uint64_t watch, const absl::StatusOr<WatchEvent>& event) {
  if (watch != watches_ || !names_.has_value()) return;
  if (!event.ok()) {
    lacks_watch_ = true;
    return;
  }
  if (event->whole()) {
    for (auto& [name, subscriber] : down_) subscriber.held = false;
  }
  const bool removed = event->kind == WatchEvent::Kind::kRemoved;
  for (const Entry& entry : event->entries) {
    const auto found = down_.find(entry.name);
    if (found == down_.end()) continue;
    found->second.held = !removed;
    if (removed && !event->replaced && !HasFailedOrMoved(entry)) down_.erase(found);
  }
  names_->Next(BindTo(io_, IfAlive(this, &SubscriberRestarts::OnNames, watch)));
}

}  // namespace grid::internal
