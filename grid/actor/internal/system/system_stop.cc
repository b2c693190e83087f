#include "grid/actor/internal/system/system_stop.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/actor/internal/host/actor_cell.h"
#include "grid/actor/internal/system/subscription_ends.h"
#include "grid/actor/internal/topic_filter.h"

namespace grid::internal {
namespace {

class DrainMarks final : public std::enable_shared_from_this<DrainMarks> {
 public:
  DrainMarks(ResidentList residents, bool member_stops)
      : residents_(WithoutSubscriptions(std::move(residents))),
        reason_(member_stops ? kMemberStops : kMayReturn) {}

  void Begin() {
    // Mark single-use names at once: if one ends unmarked, publishers treat it as vanished.
    std::erase_if(residents_, [this](const std::shared_ptr<Resident>& resident) {
      const bool subscription = resident->entry().attributes.contains(kSingleUseName);
      if (subscription) resident->MarkDraining(reason_);
      return subscription;
    });
    for (int i = 0; i < kBackgroundRequests; ++i) MarkNext();
  }

 private:
  void MarkNext() {
    for (size_t i = next_++; i < residents_.size(); i = next_++) {
      if (residents_[i]->stopping() && residents_[i]->box() == nullptr) continue;
      return residents_[i]->MarkDraining(reason_,
                                         [self = shared_from_this()] { self->MarkNext(); });
    }
  }

  ResidentList residents_;
  const char* const reason_;
  std::atomic<size_t> next_{0};
};

}  // namespace

ResidentList WithoutSubscriptions(ResidentList residents) {
  std::erase_if(residents, [](const auto& resident) {
    return resident->entry().attributes.contains(kFollowsActor);
  });
  return residents;
}

ResidentList BusyFirst(ResidentList residents) {
  std::stable_partition(residents.begin(), residents.end(), [](const auto& resident) {
    const std::shared_ptr<ActorCell> cell = CellOf(*resident);
    return cell != nullptr && !cell->IdleSince().has_value();
  });
  return residents;
}

void MarkDrainingGradually(ResidentList residents, bool member_stops) {
  std::make_shared<DrainMarks>(std::move(residents), member_stops)->Begin();
}

void SystemStop::Announce(Duration limit, std::function<void()> cut_backlogs) {
  if (phase_ != Phase::kRunning) return;
  phase_ = Phase::kAnnounced;
  runtime_.member_stops = true;
  hooks_failed_before_ = runtime_.counters[&ActorStats::stop_hooks_failed].load();
  runtime_.alarms->After(limit - limit / 10, std::move(cut_backlogs));
}

void SystemStop::BeginDrain(Duration limit, std::function<void()> on_timeout) {
  GRID_INVARIANT(phase_ == Phase::kAnnounced);
  phase_ = Phase::kDraining;
  end_ = runtime_.clock->Now() + limit;
  on_timeout_ = std::move(on_timeout);
  SetTimeout(limit);
}

void SystemStop::SetTimeout(Duration delay) {
  runtime_.alarms->Cancel(timeout_);
  timeout_ = runtime_.alarms->After(delay, on_timeout_);
}

void SystemStop::OnTimeout(const ResidentIndex& index) {
  GRID_INVARIANT(phase_ >= Phase::kDraining);
  if (phase_ == Phase::kDraining && !index.any_running()) phase_ = Phase::kReleaseTimedOut;
  if (phase_ != Phase::kDraining) return;
  for (const std::shared_ptr<Resident>& resident : index.Under(Path::Root())) {
    if (resident->box() != nullptr && SubscriptionOf(*resident) == nullptr)
      killed_.push_back(resident->target().name.text());
  }
}

std::optional<absl::Status> SystemStop::TryFinish(const ResidentIndex& index) {
  GRID_INVARIANT(phase_ <= Phase::kDraining || !index.any_running());
  if (phase_ < Phase::kDraining || phase_ == Phase::kStopped || index.any_running())
    return std::nullopt;
  if (phase_ == Phase::kDraining && index.occupied() > 0) {
    SetTimeout(std::clamp<Duration>(end_ - runtime_.clock->Now(), Duration(kNameReleaseWait) / 4,
                                    kNameReleaseWait));
    return std::nullopt;
  }
  phase_ = Phase::kStopped;
  runtime_.alarms->Cancel(timeout_);
  return Result();
}

absl::Status SystemStop::Result() const {
  absl::Status result;
  if (!killed_.empty()) {
    result = absl::DeadlineExceededError(absl::StrCat("killed actors that did not finish within ",
                                                      drain_.count(),
                                                      " ms: ", absl::StrJoin(killed_, ", ")));
  } else if (lost_before_.has_value() && runtime_.lost > *lost_before_) {
    result = absl::DataLossError(absl::StrCat(runtime_.lost - *lost_before_,
                                              " acknowledged messages were not handled: the "
                                              "lease was lost, or their mailbox was closed"));
  }
  const uint64_t hooks =
      runtime_.counters[&ActorStats::stop_hooks_failed].load() - hooks_failed_before_;
  if (hooks > 0) {
    result =
        absl::Status(result.ok() ? absl::StatusCode::kDataLoss : result.code(),
                     absl::StrCat(result.message(), result.ok() ? "" : "; ", hooks,
                                  " stop hooks failed or were skipped: see the log; the last was ",
                                  runtime_.failed_stop_hook.Get()));
  }
  return result;
}

}  // namespace grid::internal
