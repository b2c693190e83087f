#include "grid/actor/internal/send/gather_operation.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "grid/actor/internal/send/delivery_order.h"
#include "grid/actor/letter.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {

// --- The targets ---

void GatherOperation::Begin() {
  core_->IsListed() ? OnListed(absl::OkStatus()) : WaitForList();
}

void GatherOperation::WaitForList() {
  std::lock_guard lock(mutex_);
  if (!over_) listing_ = core_->WhenListed(IfAlive(this, &GatherOperation::OnListed));
}

void GatherOperation::OnListed(const absl::Status& listed) {
  if (!listed.ok()) return Fail(listed);
  core_->SetListed();
  // Ask the directory again if a publisher has found a target missing, or this would skip it. Do so only
  // once, because with constant changes some target is always missing.
  if (!std::exchange(checked_missing_, true)) core_->outbox().InvalidateIfMissing();
  std::optional<std::vector<CandidatePtr>> selected = core_->Select();
  if (!selected.has_value()) return WaitForList();
  RecipientsContext& context = core_->context();
  if (const absl::Status fits = core_->CheckTargets(selected->size()); !fits.ok())
    return Fail(fits);
  {
    std::lock_guard lock(mutex_);
    if (over_) return;
    // Of the targets that share a name, which come one after the other.
    std::vector<uint64_t> calls = {message_.call};
    size_t twin = 0;
    std::vector<size_t> all;
    for (CandidatePtr& candidate : *selected) {
      const Target& target = candidate->target;
      known_.emplace(target.name, target.epoch);
      const bool same = !slots_.empty() && slots_.back().candidate->target.name == target.name;
      twin = same && message_.call != 0 ? twin + 1 : 0;
      if (twin == calls.size()) calls.push_back(context.NextNumber());
      all.push_back(slots_.size());
      slots_.push_back({.candidate = std::move(candidate), .call = calls[twin]});
    }
    const Selector& selector = core_->selector();
    for (const Name& name : selector.names()) {
      const auto holder = known_.lower_bound({name, 0});
      if (holder != known_.end() && holder->first == name) continue;
      if (selector.MatchesName(name)) missing_.push_back(name);
    }
    open_ = slots_.size();
    Enqueue(all);
    const size_t most_members = context.limits().max_fan_out;
    if (queue_.size() > most_members) {
      context.counters()[&ActorStats::fan_out_limit] += queue_.size() - most_members;
    }
  }
  GoOn();
}

void GatherOperation::Enqueue(const std::vector<size_t>& slots) {
  std::map<Group, std::vector<size_t>> groups;
  for (const size_t slot : slots) {
    groups[Group(slots_[slot].candidate->target.member, slots_[slot].call)].push_back(slot);
  }
  for (auto& [group, members] : groups) queue_.emplace_back(group, std::move(members));
}

CandidatePtr GatherOperation::NextTarget(Slot& slot) {
  // What may have been executed is remembered by that member alone.
  const bool only_there = message_.deduplicate.count() > 0 && slot.attempts.MayHaveRun();
  slot.tried.push_back(slot.candidate);
  CandidatePtr next = only_there ? nullptr : core_->Another(slot.tried);
  if (next == nullptr) {
    const Target& before = slot.candidate->target;
    for (CandidatePtr& holder : core_->outbox().Holders(before.name)) {
      if (holder->follows_actor && holder->closed) continue;
      if (holder->target == before) return holder;
      if (only_there && holder->target.member != before.member) continue;
      if (!known_.contains({before.name, holder->target.epoch})) next = std::move(holder);
    }
  }
  if (next != nullptr) known_.emplace(next->target.name, next->target.epoch);
  return next;
}

// --- On its way ---

void GatherOperation::Pump() {
  std::unique_lock lock(mutex_);
  // What completes inside DeliverMany comes back here: the loop below goes on for it.
  if (std::exchange(pumping_, true)) return;
  const size_t most = std::max<size_t>(core_->context().limits().max_fan_out, 1);
  while (!over_ && !queue_.empty() && messages_ < most) {
    const auto [group, slots] = std::move(queue_.front());
    queue_.pop_front();
    ++messages_;
    message_.call = group.second;
    const auto open = std::make_shared<size_t>(slots.size());
    std::vector<Target> targets;
    std::vector<std::unique_ptr<OutcomeSink>> sinks;
    for (const size_t slot : slots) {
      Slot& at = slots_[slot];
      at.open = open;
      at.failed = false;
      ++at.attempts.made;
      at.candidate->outstanding.fetch_add(1, std::memory_order_relaxed);
      message_.follows_actors |= at.candidate->follows_actor;
      targets.push_back(at.candidate->target);
      sinks.push_back(SinkFor(slot));
    }
    lock.unlock();
    carrier_->DeliverMany(group.first, targets, message_, std::move(sinks));
    lock.lock();
  }
  pumping_ = false;
}

void GatherOperation::OnOutcome(size_t slot, LetterOutcome&& outcome) {
  const absl::Status failure = outcome.status();
  Outbox& outbox = core_->outbox();
  const CandidatePtr candidate = [&] {
    std::lock_guard lock(mutex_);
    return slots_[slot].candidate;
  }();
  candidate->outstanding.fetch_sub(1, std::memory_order_relaxed);
  failure.ok() ? outbox.Answered(*candidate) : outbox.Failed(*candidate, failure);
  if (!failure.ok()) outbox.InvalidateIfMissing();
  // Republish must report such a subscriber as failed.
  const bool moves = candidate->follows_actor && IsClosed(failure) && IsVanished(failure) &&
                     !message_.publication.has_value() && core_->selector().under().has_value();
  {
    std::lock_guard lock(mutex_);
    Slot& at = slots_[slot];
    if (--*at.open == 0) --messages_;
    at.open = nullptr;
    if (!at.over && moves && !at.attempts.MayHaveRun()) {
      // The subscription has ended, and is listed only for publishers. It counts as no target.
      if (CandidatePtr other = NextTarget(at)) {
        at.candidate = std::move(other);
        --at.attempts.made;
        Enqueue({slot});
      } else {
        at.over = true;
        --open_;
      }
    } else if (!at.over && !failure.ok()) {
      const NextStep next = outbox.Decide({.status = failure,
                                           .target = candidate->target,
                                           .policy = core_->policy(),
                                           .deadline = message_.deadline,
                                           .budgeted_attempt = budgeted_attempt_},
                                          at.attempts);
      at.gone = next.kind == NextStep::kLookUp ? failure : absl::OkStatus();
      next.kind == NextStep::kFail ? AddResult(slot, failure) : Schedule(slot, next);
    } else if (!at.over) {
      AddResult(slot, std::move(outcome));
    }
  }
  GoOn();
}

bool GatherOperation::ClaimFailure(size_t slot) {
  std::lock_guard lock(mutex_);
  return !std::exchange(slots_[slot].failed, true);
}

void GatherOperation::Schedule(size_t slot, NextStep step) {
  const RetryKey key({slots_[slot].candidate->target.member, slots_[slot].call}, step.kind);
  Retry& retry = retries_[key];
  retry.slots.push_back(slot);
  if (retry.ticket != nullptr) return;
  retry.ticket = core_->outbox().WhenDue(step, IfAlive(this, &GatherOperation::TryAgain, key));
}

void GatherOperation::TryAgain(const RetryKey& key, const absl::Status& /*due*/) {
  {
    std::lock_guard lock(mutex_);
    const auto retry = retries_.extract(key);
    if (retry.empty()) return;
    std::vector<size_t> again;
    for (const size_t slot : retry.mapped().slots) {
      Slot& at = slots_[slot];
      CandidatePtr next = NextTarget(at);
      if (next == nullptr && !at.gone.ok()) {
        AddResult(slot, at.gone);
        continue;
      }
      if (next != nullptr) at.candidate = std::move(next);
      again.push_back(slot);
    }
    Enqueue(again);
  }
  GoOn();
}

void GatherOperation::GoOn() {
  const bool finished = [this] {
    std::lock_guard lock(mutex_);
    return open_ == 0 || Enough();
  }();
  if (finished) {
    Finish(absl::OkStatus(), /*show_open=*/false);
    return;
  }
  Tell();
  Pump();
}

// --- The results ---

void GatherOperation::AddResult(size_t slot, absl::StatusOr<Buffer> answer) {
  Slot& at = slots_[slot];
  const Target* const target = &at.candidate->target;
  at.over = true;
  --open_;
  if (answer.ok()) ++succeeded_;
  if (!answer.ok()) {
    const absl::Status last = answer.status();
    answer = at.attempts.Error(last, target);
    if (EndsHere(answer.status(), last) && !std::exchange(at.failed, true))
      RecordEnd(target, answer.status());
  }
  results_.push_back({.answer = std::move(answer), .target = {at.candidate, target}});
}

bool GatherOperation::Enough() const {
  const Routing& routing = core_->routing();
  return routing.mode() == Routing::Mode::kFirst && succeeded_ >= routing.count();
}

void GatherOperation::Next(NextCompletion completion) {
  RecipientsContext& context = core_->context();
  {
    std::unique_lock lock(mutex_);
    if (next_) {
      lock.unlock();
      return context.Complete(std::move(completion),
                              absl::FailedPreconditionError("another Next is in progress"));
    }
    context.OnCancel(completion.cancellation_slot(), asio::cancellation_type::all,
                     IfAlive(this, &GatherOperation::CancelNext, ++next_number_));
    next_ = std::move(completion);
  }
  Tell();
}

void GatherOperation::CancelNext(uint64_t number) {
  NextCompletion next;
  {
    std::lock_guard lock(mutex_);
    if (!next_ || next_number_ != number) return;
    next = std::move(next_);
  }
  next(absl::CancelledError("cancelled"));
}

void GatherOperation::Tell() {
  NextCompletion next;
  ResultsCompletion all;
  absl::StatusOr<std::optional<RawResult>> result(std::nullopt);
  RawResults results;
  {
    std::lock_guard lock(mutex_);
    if (next_ && !results_.empty()) {
      result = std::move(results_.front());
      results_.pop_front();
      next = std::move(next_);
    } else if (next_ && over_) {
      if (!status_.ok()) result = status_;
      next = std::move(next_);
    }
    if (all_ && over_) {
      results = {.status = status_, .cancelled = cancelled_, .enough = Enough()};
      results.missing.swap(missing_);
      results.results.assign(std::make_move_iterator(results_.begin()),
                             std::make_move_iterator(results_.end()));
      results_.clear();
      all = std::move(all_);
    }
  }
  if (next) core_->context().Complete(std::move(next), std::move(result));
  if (all) core_->context().Complete(std::move(all), std::move(results));
}

// --- The end ---

bool GatherOperation::End(absl::Status why) {
  const bool cancelled = absl::IsCancelled(why);
  if (!Finish(std::move(why), /*show_open=*/true)) return false;
  if (cancelled) ++core_->context().counters()[&ActorStats::verbs_cancelled];
  return true;
}

void GatherOperation::Drop() {
  if (Finish(absl::CancelledError("the results were dropped"), /*show_open=*/false)) {
    ++core_->context().counters()[&ActorStats::verbs_cancelled];
  }
}

bool GatherOperation::Finish(absl::Status status, bool show_open) {
  bool under_way = false;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(over_, true)) return false;
    if (listing_ != nullptr && slots_.empty()) {
      status = WithObstacle(status, core_->outbox().Withdraw(*listing_).obstacle);
    }
    for (const auto& [key, retry] : std::exchange(retries_, {})) {
      core_->outbox().Withdraw(*retry.ticket);
    }
    queue_.clear();
    under_way = messages_ > 0;
    // Where nobody was asked the status is that of all.
    if (slots_.empty() && show_open) status = NotSent(std::move(status));
    if (slots_.empty() || absl::IsCancelled(status)) status_ = status;
    if (slots_.empty() && !status.ok() && core_->check().ok() && EndsHere(status, status))
      RecordEnd(nullptr, status);
    for (size_t slot = 0; slot < slots_.size(); ++slot) {
      Slot& at = slots_[slot];
      if (at.over) continue;
      if (!show_open) {
        at.over = true;
        ++cancelled_;
        continue;
      }
      if (at.open != nullptr) at.attempts.Failed(Delivery::kMaybeExecuted);
      if (at.open != nullptr && HasTimedOut() && !std::exchange(at.failed, true)) {
        carrier_->OnTimeout(at.candidate->target, message_, begun_);
      }
      AddResult(slot, status);
    }
    open_ = 0;
  }
  if (under_way) {
    cancellation_.Cancel(status.ok() ? absl::CancelledError("enough other targets have responded")
                                     : status);
  }
  core_->context().in_flight().Remove(*this);
  Tell();
  return true;
}

}  // namespace grid::internal
