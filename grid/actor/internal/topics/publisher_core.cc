#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/gather_operation.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

absl::Status CheckPublisher(const RecipientsCore* to, const PublisherOptions& options) {
  if (to == nullptr) return absl::FailedPreconditionError("there is no actor system");
  const Routing& routing = to->routing();
  if (routing.one() || routing.mode() == Routing::Mode::kFirst) {
    return absl::InvalidArgumentError(
        absl::StrCat("routing: ", routing.ToString(), " does not select all subscribers"));
  }
  return options.Check();
}

// Who was reached stays so; who is not a subscriber any more is left out.
PublishReport ReportOf(const Publication& publication, std::optional<PublishReport> before,
                       const RawResults& results) {
  PublishReport report{.publication = publication, .reached = {}, .failed = {}};
  if (before.has_value()) report.reached = std::move(before->reached);
  const std::set<Target> had(report.reached.begin(), report.reached.end());
  for (const RawResult& result : results.results) {
    if (had.contains(*result.target)) continue;
    if (result.answer.ok()) {
      report.reached.push_back(*result.target);
    } else {
      report.failed.push_back({.target = *result.target, .status = result.answer.status()});
    }
  }
  return report;
}

}  // namespace

PublisherCore::PublisherCore(std::shared_ptr<RecipientsCore> to, const PublisherOptions& options)
    : to_(std::move(to)),
      options_(options),
      check_(CheckPublisher(to_.get(), options_)),
      id_(options_.id == 0 && to_ != nullptr ? to_->env().NextNumber() : options_.id),
      incarnation_(to_ != nullptr ? to_->env().NextNumber() : 0),
      paced_(options_.slow == PublisherOptions::Slow::kWaitFor
                 ? nullptr
                 : std::make_shared<PacedTopic>(
                       to_, options_,
                       Publication{.publisher = id_, .incarnation = incarnation_, .sequence = 1})) {
}

absl::Status PublisherCore::Check(const EncodedMessage& message,
                                  const std::optional<PublishReport>& again) const {
  if (!check_.ok()) return NotSent(check_);
  if (again.has_value() &&
      (again->publication.publisher != id_ || again->publication.incarnation != incarnation_)) {
    return NotSent(absl::InvalidArgumentError("report: it belongs to another publisher"));
  }
  return to_->Check(message, /*one=*/false);
}

void PublisherCore::Publish(EncodedMessage&& message, std::optional<PublishReport> again,
                            PublishCompletion completion) {
  absl::Status refused = Check(message, again);
  if (to_ == nullptr) return completion(std::move(refused));
  RecipientsContext& env = to_->env();
  if (!refused.ok()) return env.Complete(std::move(completion), std::move(refused));
  if (paced_ != nullptr && !again.has_value()) {
    return paced_->Publish(std::move(message), std::move(completion));
  }
  auto to = again.has_value() ? ToThose(*again) : to_;
  const auto item = std::make_shared<Item>(Item{.again = std::move(again),
                                                .completion = std::move(completion),
                                                .bytes = message.body.view().size()});
  auto gather = std::make_shared<GatherOperation>(
      std::move(to), std::move(message),
      ResultsCompletion([self = shared_from_this(), item](const RawResults& results) {
        self->OnResults(item, results);
      }));
  {
    std::lock_guard lock(mutex_);
    refused = CheckRoom(item->bytes);
    if (refused.ok()) {
      // Under the lock: no other thread can complete it yet, with whom the slot may go.
      env.OnCancel(item->completion.cancellation_slot(), asio::cancellation_type::terminal,
                   IfAlive(this, &PublisherCore::Cancel, std::weak_ptr<GatherOperation>(gather)));
      waiting_.push_back({.item = item, .gather = std::move(gather)});
      waiting_bytes_ += item->bytes;
    }
  }
  if (!refused.ok()) return env.Complete(std::move(item->completion), std::move(refused));
  Pump();
}

absl::Status PublisherCore::CheckRoom(size_t bytes) {
  const bool its_turn = waiting_.empty() && under_way_ < options_.max_under_way;
  const bool full = waiting_.size() >= options_.max_queue && !its_turn;
  if (!full && (waiting_.empty() || waiting_bytes_ + bytes <= options_.max_queue_bytes)) {
    return absl::OkStatus();
  }
  ++stats_.queue_limit;
  return WithDelivery(absl::ResourceExhaustedError(absl::StrCat(
                          waiting_.size(), " publications of ", waiting_bytes_,
                          " bytes wait (PublisherOptions::max_queue ", options_.max_queue,
                          ", max_queue_bytes ", options_.max_queue_bytes, ")")),
                      Delivery::kRejected);
}

void PublisherCore::Pump() {
  std::unique_lock lock(mutex_);
  // What is over inside Start comes back here: the loop below goes on for it, and nothing of the
  // order is lost to another thread.
  if (std::exchange(pumping_, true)) return;
  while (!waiting_.empty() && under_way_ < options_.max_under_way) {
    const auto [item, gather] = std::move(waiting_.front());
    waiting_.pop_front();
    waiting_bytes_ -= item->bytes;
    ++under_way_;
    ++(item->again.has_value() ? stats_.republished : stats_.published);
    item->publication =
        item->again.has_value()
            ? item->again->publication
            : Publication{.publisher = id_, .incarnation = incarnation_, .sequence = ++sequence_};
    gather->SetPublication(item->publication);
    lock.unlock();
    gather->Start(&ActorStats::gathers);
    lock.lock();
  }
  pumping_ = false;
}

std::shared_ptr<RecipientsCore> PublisherCore::ToThose(const PublishReport& report) const {
  std::vector<Name> names;
  for (const PublishReport::Failure& failure : report.failed) names.push_back(failure.target.name);
  auto those = RecipientsCore::Make(to_->env().shared_from_this(), Selector::Of(names),
                                    Routing::All(), to_->policy(), to_->from());
  if (!those->check().ok()) return to_;  // too many names for a selector
  return those;
}

void PublisherCore::OnResults(const ItemPtr& item, const RawResults& results) {
  const bool asked = results.status.ok() || !results.results.empty();
  absl::StatusOr<PublishReport> report =
      asked ? ReportOf(item->publication, std::move(item->again), results)
            : absl::StatusOr<PublishReport>(results.status);
  {
    std::lock_guard lock(mutex_);
    if (item->publication.sequence == 0) {
      // Cancelled before its turn.
      waiting_bytes_ -= item->bytes;
      std::erase_if(waiting_, [&](const Waiting& one) { return one.item == item; });
    } else {
      --under_way_;
      if (report.ok()) {
        stats_.reached += report->reached.size();
        stats_.failed += report->failed.size();
      } else {
        ++stats_.not_published;
      }
    }
  }
  to_->env().Complete(std::move(item->completion), std::move(report));
  Pump();
}

void PublisherCore::Cancel(const std::weak_ptr<GatherOperation>& which) {
  const std::shared_ptr<GatherOperation> gather = which.lock();
  if (gather == nullptr || !gather->End(absl::CancelledError("cancelled"))) return;
  std::lock_guard lock(mutex_);
  ++stats_.cancelled;
}

PublisherStats PublisherCore::Stats() const {
  std::lock_guard lock(mutex_);
  PublisherStats stats = stats_;
  stats.waiting = waiting_.size();
  stats.under_way = under_way_;
  if (paced_ != nullptr) paced_->AddTo(stats);
  return stats;
}

}  // namespace grid::internal
