#include "grid/actor/internal/host/letter_ledger.h"

#include <algorithm>
#include <mutex>

namespace grid::internal {

void LetterCounters::Times::Add(Duration time) {
  counts[Durations::BucketOf(time)].fetch_add(1, std::memory_order_relaxed);
  sum_ns.fetch_add(static_cast<uint64_t>(time.count()), std::memory_order_relaxed);
}

void LetterCounters::Times::AddTo(Durations* sum) const {
  for (size_t i = 0; i < counts.size(); ++i) sum->counts[i] += counts[i];
  sum->sum += std::chrono::nanoseconds(sum_ns.load());
}

LetterCounters::Stripe& LetterCounters::OwnStripe() {
  static std::atomic<size_t> threads = 0;
  static constinit thread_local size_t number = 0;  // from 1: an initialiser would cost a guard
  if (number == 0) number = ++threads;
  return stripes_[number % stripes_.size()];
}

void LetterCounters::Begin(size_t bytes, Duration waited) {
  Stripe& own = OwnStripe();
  own.request_bytes.fetch_add(bytes, std::memory_order_relaxed);
  own.waited.Add(waited);
}

void LetterCounters::End(Duration took) { OwnStripe().took.Add(std::max(took, Duration(0))); }

void LetterCounters::Answered(const absl::StatusOr<Buffer>& outcome) {
  if (outcome.ok()) {
    OwnStripe().response_bytes.fetch_add(outcome->size(), std::memory_order_relaxed);
  } else {
    ++errors_[static_cast<size_t>(outcome.status().code()) % errors_.size()];
  }
}

HandlerStats LetterCounters::Sum() const {
  HandlerStats sum{.kind = kind_, .message_type = type_};
  for (const Stripe& stripe : stripes_) {
    stripe.took.AddTo(&sum.duration);
    stripe.waited.AddTo(&sum.queued);
    sum.request_bytes += stripe.request_bytes;
    sum.response_bytes += stripe.response_bytes;
  }
  sum.in_handler = sum.duration;
  sum.calls = sum.queued.count();
  sum.running = sum.calls - std::min(sum.calls, sum.duration.count());  // letters go on meanwhile
  for (size_t code = 0; code < errors_.size(); ++code) {
    if (const uint64_t failed = errors_[code]; failed > 0) {
      sum.errors[absl::StatusCodeToString(static_cast<absl::StatusCode>(code))] = failed;
    }
  }
  return sum;
}

LetterCounters& LetterLedger::Of(std::string_view kind, std::string_view type) {
  Key key(kind, type);
  const auto find = [&] {
    const auto found = counters_.find(key);
    if (found != counters_.end() || counters_.size() < kMost) return found;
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

std::vector<HandlerStats> LetterLedger::Sums() const {
  std::vector<HandlerStats> sums;
  std::shared_lock lock(mutex_);
  sums.reserve(counters_.size());
  for (const auto& [key, counters] : counters_) sums.push_back(counters->Sum());
  return sums;
}

}  // namespace grid::internal
