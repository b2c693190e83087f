#include "grid/actor/internal/locate/target_cache.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "grid/actor/letter.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {

bool IsUnreachable(const absl::Status& status) {
  return absl::IsUnavailable(status) && DeliveryOf(status) != Delivery::kExecuted;
}

TargetCache::TargetCache(std::shared_ptr<RecipientsContext> env, const Selector& selector,
                         const Routing& routing, std::chrono::milliseconds timeout)
    : env_(std::move(env)),
      selector_(selector),
      timeout_(timeout),
      rotation_(selector, routing, env_->self(), env_->Random()) {}

TargetCache::~TargetCache() { Close(); }

// --- The directory ---

bool TargetCache::Current() {
  if (current_.load(std::memory_order_acquire)) return true;
  if (uses_.fetch_add(1) > 0) StartWatch(/*again=*/true);
  return false;
}

void TargetCache::Refresh(Asked asked) {
  std::lock_guard lock(mutex_);
  if (closed_) return;
  next_.push_back(std::move(asked));
  if (!std::exchange(asking_, true)) Ask();
}

void TargetCache::Ask() {
  asked_.swap(next_);
  told_all_ = false;
  removed_.clear();
  ++env_->counters()[&ActorStats::resolved];
  env_->WithDirectory([&](Directory& directory) {
    directory.Resolve(selector_, timeout_, IfAlive(this, &TargetCache::OnResolved));
  });
}

void TargetCache::OnResolved(absl::StatusOr<Resolution> resolution) {
  const absl::Status status = resolution.status();
  std::vector<Asked> asked;
  Resumes resumed;
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    asked.swap(asked_);
    if (resolution.ok()) Take(*resolution);
    resumed = Changed();
    asking_ = !next_.empty();
    if (asking_) Ask();
  }
  for (auto& [place, resume] : resumed) resume();
  for (Asked& one : asked) one(status);
}

void TargetCache::Take(const Resolution& resolution) {
  incomplete_ = !resolution.complete;
  if (resolution.stale) ++env_->counters()[&ActorStats::stale];
  if (!current_.load(std::memory_order_relaxed)) {
    return rotation_.Reset(resolution.entries, /*news=*/false);
  }
  // The watch knows as much, and perhaps more: only who is missing here is taken from the answer,
  // unless the watch has removed it meanwhile.
  if (resolution.stale || told_all_) return;
  for (const Entry& entry : resolution.entries) {
    if (rotation_.Find(entry.name, entry.epoch) != nullptr) continue;
    if (!removed_.contains({entry.name, entry.epoch})) rotation_.Put(entry);
  }
}

void TargetCache::StartWatch(bool again) {
  std::lock_guard lock(mutex_);
  if (closed_ || watcher_.has_value() || (refused_ && !again)) return;
  Totals<ActorStats>& counters = env_->counters();
  absl::StatusOr<Watcher> watcher = absl::UnavailableError("no watch");
  if (counters[&ActorStats::watches].fetch_add(1) < env_->limits().max_handles) {
    env_->WithDirectory([&](Directory& directory) { watcher = directory.Watch(selector_); });
  } else {
    ++counters[&ActorStats::handle_limit];
  }
  if (!watcher.ok()) {
    --counters[&ActorStats::watches];
    return;
  }
  watcher_ = *std::move(watcher);
  watcher_->Next(IfAlive(this, &TargetCache::OnEvent));
}

void TargetCache::OnEvent(absl::StatusOr<WatchEvent> event) {
  Resumes resumed;
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    refused_ = !event.ok();
    if (event.ok()) {
      Take(*event);
      resumed = Changed();
      watcher_->Next(IfAlive(this, &TargetCache::OnEvent));
    } else {
      watcher_.reset();
      current_ = false;
      resumed = TakeWaiting();
      --env_->counters()[&ActorStats::watches];
    }
  }
  for (auto& [place, resume] : resumed) resume();
}

void TargetCache::Take(const WatchEvent& event) {
  switch (event.kind) {
    case WatchEvent::Kind::kSnapshot:
    case WatchEvent::Kind::kResynchronised:
      rotation_.Reset(event.entries, /*news=*/true);
      for (const Entry& entry : event.entries) learned_.erase({entry.name, entry.epoch});
      for (const auto& [key, entry] : learned_) rotation_.Put(entry);
      told_all_ = true;
      current_.store(true, std::memory_order_release);
      break;
    case WatchEvent::Kind::kAdded:
    case WatchEvent::Kind::kChanged:
      for (const Entry& entry : event.entries) {
        rotation_.Put(entry);
        removed_.erase({entry.name, entry.epoch});
        learned_.erase({entry.name, entry.epoch});
      }
      break;
    case WatchEvent::Kind::kRemoved:
      for (const Entry& entry : event.entries) {
        rotation_.Remove(entry.name, entry.epoch);
        if (asking_) removed_.insert({entry.name, entry.epoch});
      }
      break;
  }
}

void TargetCache::Close() {
  std::optional<Watcher> watcher;
  std::vector<Asked> dropped, too;
  Resumes dropped_as_well;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(closed_, true)) return;
    watcher.swap(watcher_);
    current_ = false;
    dropped.swap(asked_);
    too.swap(next_);
    dropped_as_well = TakeWaiting();
  }
  if (watcher.has_value()) --env_->counters()[&ActorStats::watches];
}

// --- Who waits for somebody ---

TargetCache::Resumes TargetCache::Changed() {
  const bool anybody = rotation_.anybody();
  if (!anybody && anybody_) nobody_since_ = env_->clock().Now();
  if (anybody) nobody_since_.reset();
  anybody_ = anybody;
  return anybody ? TakeWaiting() : Resumes();
}

TargetCache::Resumes TargetCache::TakeWaiting() {
  env_->counters()[&ActorStats::waiting_calls] -= waiting_.size();
  return std::exchange(waiting_, {});
}

std::optional<TimePoint> TargetCache::nobody_since() {
  std::lock_guard lock(mutex_);
  return nobody_since_;
}

absl::StatusOr<uint64_t> TargetCache::Wait(absl::AnyInvocable<void()> resume) {
  // Whoever waits does not ask again and again for a watch that is refused.
  StartWatch(/*again=*/false);
  Totals<ActorStats>& counters = env_->counters();
  const size_t most = env_->limits().max_waiting_calls;
  std::lock_guard lock(mutex_);
  if (anybody_) {
    env_->OnControl(std::move(resume));
    return 0;
  }
  if (counters[&ActorStats::waiting_calls].fetch_add(1) >= most) {
    --counters[&ActorStats::waiting_calls];
    ++counters[&ActorStats::waiting_limit];
    return WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat(
            "no actor matches ", selector_.ToString(),
            ", and too many calls are waiting: the limit max_waiting_calls is ", most)),
        Delivery::kNotSent);
  }
  waiting_.emplace(++last_place_, std::move(resume));
  return last_place_;
}

void TargetCache::StopWaiting(uint64_t place) {
  Resumes dropped;
  std::lock_guard lock(mutex_);
  const auto found = waiting_.find(place);
  if (found == waiting_.end()) return;
  dropped.insert(waiting_.extract(found));
  --env_->counters()[&ActorStats::waiting_calls];
}

bool TargetCache::watching() {
  std::lock_guard lock(mutex_);
  return watcher_.has_value();
}

// --- The rotation ---

CandidatePtr TargetCache::Pick(std::span<const CandidatePtr> tried) {
  std::lock_guard lock(mutex_);
  return rotation_.Pick(tried);
}

CandidatePtr TargetCache::Pick(std::shared_ptr<LetterBox>& box) {
  std::lock_guard lock(mutex_);
  CandidatePtr picked = rotation_.Pick({});
  if (picked != nullptr) box = picked->box.lock();
  return picked;
}

void TargetCache::KeepBox(Candidate& candidate, std::weak_ptr<LetterBox> box) {
  std::lock_guard lock(mutex_);
  candidate.box = std::move(box);
}

std::vector<CandidatePtr> TargetCache::Select() {
  std::lock_guard lock(mutex_);
  return rotation_.Select();
}

CandidatePtr TargetCache::Another(std::span<const CandidatePtr> tried) {
  std::lock_guard lock(mutex_);
  return rotation_.Another(tried);
}

std::vector<CandidatePtr> TargetCache::Holders(const Name& name) {
  std::lock_guard lock(mutex_);
  return rotation_.Holders(name);
}

void TargetCache::Failed(Candidate& candidate, const absl::Status& failure) {
  if (DeliveryOf(failure) == Delivery::kExecuted) return Answered(candidate);
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    if (IsNoSuchTarget(failure)) {
      rotation_.Remove(candidate.target.name, candidate.target.epoch);
      learned_.erase({candidate.target.name, candidate.target.epoch});
    } else if (IsClosed(failure)) {
      if (candidate.closed) return;
      rotation_.Shut(candidate);
    } else if (IsUnreachable(failure)) {
      if (candidate.left) return;
      rotation_.Leave(candidate);
    } else {
      return;
    }
    ++env_->counters()[&ActorStats::targets_failed];
    Changed();  // nobody comes by this
  }
  if (IsDisconnected(failure)) env_->TellWhenConnected(candidate.target.member, weak_from_this());
}

void TargetCache::Learn(const Entry& entry) {
  Resumes resumed;
  {
    std::lock_guard lock(mutex_);
    // Without a watch the directory is asked before each use.
    if (closed_ || !watcher_.has_value()) return;
    if (rotation_.Find(entry.name, entry.epoch) != nullptr) return;
    rotation_.Put(entry);
    learned_.emplace(std::pair(entry.name, entry.epoch), entry);
    resumed = Changed();
  }
  for (auto& [place, resume] : resumed) resume();
}

void TargetCache::Forget(const Entry& entry) {
  std::lock_guard lock(mutex_);
  learned_.erase({entry.name, entry.epoch});
}

void TargetCache::Reached(const std::string& member) {
  std::lock_guard lock(mutex_);
  rotation_.Reached(member);
}

void TargetCache::Rejoin(Candidate& candidate) {
  std::lock_guard lock(mutex_);
  rotation_.Join(candidate);
}

}  // namespace grid::internal
