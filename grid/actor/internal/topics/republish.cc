// Sends a publication again to the subscribers that its report lists as failed. It uses no queue of the
// publisher. Any thread.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <map>
#include <mutex>
#include <set>

#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/gather_operation.h"
#include "grid/actor/internal/topic_filter.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Adds one to a counter of the publisher.
using CountRepublished = std::function<void(uint64_t PublisherStats::*)>;

// Starts one of several operations that share `cancellation`. `start` takes the operation's slot.
void StartCancellable(Cancellation& cancellation, const auto& start) {
  const auto signal = std::make_shared<asio::cancellation_signal>();
  start(signal->slot());
  cancellation.OnCancel([signal] { signal->emit(asio::cancellation_type::terminal); });
}

void AddToReport(PublishReport& report, const Target& target, const absl::Status& status,
                 const CountRepublished& count) {
  count(status.ok() ? &PublisherStats::reached : &PublisherStats::failed);
  if (status.ok()) return report.reached.push_back(target);
  report.failed.push_back({.target = target, .status = status});
}

// A failed subscriber, and the handle that reaches it or another worker of its group.
using Retry = std::pair<Target, std::shared_ptr<RecipientsCore>>;

// Empty unless `worker` belongs to a group below the path of `to`.
std::string_view GroupOfWorker(const RecipientsCore& to, const Target& worker) {
  const auto& topic = to.selector().under();
  if (to.routing().mode() != Routing::Mode::kOnePerNextSegment || !topic.has_value() ||
      worker.member.empty() || IsNameOfPattern(worker.name.text()) ||
      worker.name.size() <= topic->size())
    return {};
  return GroupOf(worker.name, topic->size() + 1);
}

// A retry goes by name, so it may also reach a holder without the attributes by which `to` selects.
bool HasAttributesOf(RecipientsCore& to, const Target& target) {
  return to.selector().where().empty() ||
         std::ranges::any_of(to.outbox().Holders(target.name),
                             [&](const CandidatePtr& holder) { return holder->target == target; });
}

std::shared_ptr<RecipientsCore> HandleOfGroup(const RecipientsCore& to, std::string_view path) {
  const Selector& topic = to.selector();
  Selector group = Selector::Under(*Path::Parse(path));
  group.Except({topic.except().begin(), topic.except().end()});
  for (const auto& [key, value] : topic.where()) group.Where(key, value);
  CallPolicy policy = to.policy();
  policy.wait_for_holder = false;  // report an empty group as gone, as for a single subscriber
  return RecipientsCore::Make(to.context().shared_from_this(), std::move(group),
                              Routing::RoundRobin(), policy, to.from());
}

// Sends `message` through each handle, and adds the outcomes to `report`.
void RepublishSingly(const std::shared_ptr<const EncodedMessage>& message,
                     const std::vector<Retry>& retries, PublishReport report,
                     const CountRepublished& count, Cancellation& cancellation,
                     PublishCompletion completion) {
  struct Result {
    std::mutex mutex;
    PublishReport report;
    PublishCompletion done;
  };
  const size_t all = report.meant() + retries.size();
  const std::shared_ptr<Result> result(new Result{{}, std::move(report), std::move(completion)});
  for (const Retry& retry : retries) {
    auto sent = [count, failed = retry.first, all, result](const RawResult& outcome) {
      const bool other_worker = outcome.target != nullptr && !failed.member.empty();
      absl::Status status = outcome.answer.status();
      // Mark a group without workers as gone, so that a producer can leave it out.
      if (!failed.member.empty() && absl::IsNotFound(status) &&
          DeliveryOf(status) == Delivery::kNotSent)
        status = WithFate(std::move(status), TargetFate::kEnded);
      {
        const std::lock_guard lock(result->mutex);
        AddToReport(result->report, other_worker ? *outcome.target : failed, status, count);
        if (result->report.meant() < all) return;
      }
      result->done(std::move(result->report));
    };
    StartCancellable(cancellation, [&](asio::cancellation_slot slot) {
      if (cancellation.cancelled()) return sent({.answer = NotSent(cancellation.why())});
      StartCall(retry.second, SamePublication(message),
                CallCompletion(asio::bind_cancellation_slot(slot, std::move(sent))));
    });
  }
}

void RepublishToFailed(const std::shared_ptr<RecipientsCore>& to, EncodedMessage&& message,
                       PublishReport report, const CountRepublished& count,
                       PublishCompletion completion) {
  std::vector<Retry> retries;
  std::multimap<Name, PublishReport::Failure> unanswered;
  std::vector<Name> names;
  const bool too_many = report.failed.size() > Selector::kMaxNames;
  std::set<std::string_view> served;  // groups in which a worker has the message
  for (const Target& one : report.reached)
    if (HasAttributesOf(*to, one)) served.insert(GroupOfWorker(*to, one));
  served.erase("");
  for (PublishReport::Failure& failure : std::exchange(report.failed, {})) {
    if (served.contains(GroupOfWorker(*to, failure.target))) continue;
    const Name name = failure.target.name;
    // The whole topic's list lacks the patterns.
    if (failure.target.member.empty() || (too_many && IsNameOfPattern(name.text()))) {
      retries.emplace_back(failure.target, HandleByName(*to, name));
    } else {
      names.push_back(name);
      unanswered.emplace(name, std::move(failure));
    }
  }
  auto those = RecipientsCore::Make(to->context().shared_from_this(), Selector::Of(names),
                                    Routing::All(), to->policy(), to->from());
  if (!those->check().ok()) those = to;  // a selector takes fewer names
  const auto cancellation = std::make_shared<Cancellation>();
  to->context().OnCancel(
      completion.cancellation_slot(), asio::cancellation_type::terminal,
      [cancellation] { cancellation->Cancel(absl::CancelledError("cancelled")); });
  const auto shared = std::make_shared<const EncodedMessage>(std::move(message));
  const std::set<Target> had(report.reached.begin(), report.reached.end());
  auto gathered = [to, count, shared, retries, unanswered = std::move(unanswered), cancellation,
                   report = std::move(report),
                   completion = std::move(completion)](const RawResults& results) mutable {
    count(&PublisherStats::republished);
    if (!results.status.ok() && results.results.empty()) {
      count(&PublisherStats::not_published);
      return completion(results.status);
    }
    std::set<std::string_view> asked;  // groups
    for (const RawResult& one : results.results) {
      asked.insert(GroupOfWorker(*to, *one.target));
      AddToReport(report, *one.target, one.answer.status(), count);
      if (const auto at = unanswered.find(one.target->name); at != unanswered.end())
        unanswered.erase(at);
    }
    for (const auto& [name, failure] : unanswered) {
      if (const std::string_view group = GroupOfWorker(*to, failure.target); !group.empty()) {
        if (asked.insert(group).second)
          retries.emplace_back(failure.target, HandleOfGroup(*to, group));
      } else {
        const absl::Status gone = WithFate(
            absl::NotFoundError(failure.target.ToString() + " has gone"), TargetFate::kEnded);
        AddToReport(report, failure.target, WithDelivery(gone, DeliveryOf(failure.status)), count);
      }
    }
    if (retries.empty()) return completion(std::move(report));
    RepublishSingly(shared, retries, std::move(report), count, *cancellation,
                    std::move(completion));
  };
  if (names.empty()) return gathered(RawResults());
  StartCancellable(*cancellation, [&](asio::cancellation_slot slot) {
    ResultsCompletion all(asio::bind_cancellation_slot(slot, std::move(gathered)));
    std::make_shared<GatherOperation>(those, SamePublication(shared), std::move(all), had)
        ->Start(&ActorStats::gathers, slot);
  });
}

}  // namespace

std::shared_ptr<RecipientsCore> HandleByName(const RecipientsCore& to, const Name& actor) {
  CallPolicy policy = to.policy();
  // The directory may report a marker before the membership reports its host.
  policy.wait_for_holder |= policy.hand_over.count() > 0;
  return RecipientsCore::Make(to.context().shared_from_this(), actor.text(), policy, to.from());
}

bool PublisherCore::ExpectsReturnOf(const Target& gone, const std::vector<Target>& reached) {
  const Lock lock(mutex_);
  bool expected = ExpectedStandIn(gone.name) != nullptr;
  for (const CandidatePtr& holder : to_->outbox().Holders(gone.name)) {
    expected |= holder->target.epoch > gone.epoch && !holder->draining &&
                !std::ranges::contains(reached, holder->target);
  }
  for (auto at = subscribers_.lower_bound({gone.name, gone.epoch});
       at != subscribers_.end() && at->first.first == gone.name; ++at)
    expected |= at->second->presence.expected() && IsAway(*at->second);
  now_.reset();
  return expected;
}

void PublisherCore::Republish(EncodedMessage&& message, PublishReport report,
                              PublishCompletion completion) {
  absl::Status refused = Check(message);
  if (refused.ok() &&
      (report.publication.publisher != id_ || report.publication.incarnation != incarnation_)) {
    refused = NotSent(absl::InvalidArgumentError("report: it belongs to another publisher"));
  }
  if (to_ == nullptr) return completion(std::move(refused));
  if (!refused.ok()) return context_->Complete(std::move(completion), std::move(refused));
  message.publication = report.publication;
  message.for_all = !audience_.grouped();
  message.topic = audience_.topic();
  const auto count = [self = shared_from_this()](uint64_t PublisherStats::*counter) {
    const Lock lock(self->mutex_);
    ++(self->stats_.*counter);
  };
  RepublishToFailed(to_, std::move(message), std::move(report), count, std::move(completion));
}

}  // namespace grid::internal
