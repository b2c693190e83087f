#include "grid/actor/internal/host/letter_ledger.h"

#include <algorithm>
#include <mutex>

#include "grid/base/light_mutex.h"
#include "grid/base/totals.h"
#include "grid/directory/name.h"
#include "grid/runtime/link/stats_sum.h"

namespace grid::internal {

struct LetterCounters::Stripe {
  LightMutex mutex;
  CallCounters calls{CallCounters::Side::kServed, 0, ""};
};

LetterCounters::LetterCounters(std::string_view kind, std::string_view type)
    : stripes_(std::make_unique<Stripe[]>(kStripes)), kind_(kind), type_(type) {}

LetterCounters::~LetterCounters() = default;

LetterCounters::Stripe& LetterCounters::OwnStripe() { return stripes_[ThreadNumber() % kStripes]; }

void LetterCounters::Begin(size_t bytes, Duration waited) {
  Stripe& own = OwnStripe();
  std::lock_guard lock(own.mutex);
  own.calls.Begin(bytes);
  own.calls.AddQueued(waited);
}

void LetterCounters::Add(size_t bytes) {
  Stripe& own = OwnStripe();
  std::lock_guard lock(own.mutex);
  own.calls.Begin(bytes);
}

void LetterCounters::End(Duration took) {
  Stripe& own = OwnStripe();
  std::lock_guard lock(own.mutex);
  own.calls.AddDuration(std::max(took, Duration(0)));
}

void LetterCounters::Answered(const absl::StatusOr<Buffer>& outcome) {
  if (outcome.ok() && outcome->size() == 0) return;
  Stripe& own = OwnStripe();
  std::lock_guard lock(own.mutex);
  outcome.ok() ? own.calls.AddResponseBytes(outcome->size())
               : own.calls.End(outcome.status().code());
}

HandlerStats LetterCounters::Sum() const {
  HandlerStats sum{.kind = kind_, .message_type = type_};
  for (size_t i = 0; i < kStripes; ++i) AddCallStats(stripes_[i].calls, &sum);
  sum.in_handler = sum.duration;
  // A letter may begin on one thread and end on another, and letters go on meanwhile.
  sum.running = sum.queued.count() - std::min(sum.queued.count(), sum.duration.count());
  return sum;
}

void LetterLedger::Hold(std::string_view kind) {
  std::lock_guard lock(mutex_);
  if (holders_[std::string(kind)]++ == 0) std::erase(ended_, kind);
}

void LetterLedger::Release(std::string_view kind) {
  std::lock_guard lock(mutex_);
  const auto held = holders_.find(kind);
  if (--held->second > 0) return;
  ended_.push_back(std::move(holders_.extract(held).key()));
  if (ended_.size() <= kMaxEndedKinds) return;
  auto at = counters_.lower_bound(Key(ended_.front(), ""));
  while (at != counters_.end() && at->first.first == ended_.front()) at = counters_.erase(at);
  ended_.erase(ended_.begin());
}

LetterCounters& LetterLedger::Of(std::string_view kind, std::string_view type, size_t most) {
  Key key(kind, type);
  const auto find = [&] {
    const auto found = counters_.find(key);
    if (found != counters_.end() || counters_.size() < most) return found;
    key = {"*", "*"};
    return counters_.find(key);
  };
  {
    std::shared_lock lock(mutex_);
    if (const auto found = find(); found != counters_.end()) return *found->second;
  }
  std::lock_guard lock(mutex_);
  if (const auto found = find(); found != counters_.end()) return *found->second;
  auto made = std::make_unique<LetterCounters>(key.first, key.second);
  key = {made->kind(), made->type()};
  return *counters_.emplace(key, std::move(made)).first->second;
}

void LetterLedger::Count(std::string_view name, std::string_view type,
                         absl::FunctionRef<void(LetterCounters&)> count) {
  const std::string_view kind = KindOfName(name.substr(0, Path::kMaxBytes));
  {
    std::shared_lock lock(mutex_);
    if (const auto found = counters_.find(Key(kind, type)); found != counters_.end())
      return count(*found->second);
  }
  Hold(kind);
  count(Of(kind, type, kMost / 2));
  Release(kind);
}

std::vector<HandlerStats> LetterLedger::Sums() const {
  std::vector<HandlerStats> sums;
  std::shared_lock lock(mutex_);
  sums.reserve(counters_.size());
  for (const auto& [key, counters] : counters_) sums.push_back(counters->Sum());
  return sums;
}

}  // namespace grid::internal
