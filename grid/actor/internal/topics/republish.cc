#include "grid/actor/internal/topics/republish.h"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <mutex>
#include <set>

#include "grid/actor/internal/topic_filter.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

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

// Sends `message` again to these actors of Kind::subscriptions, and adds them to `report`.
void RepublishByName(const RecipientsCore& to, const std::shared_ptr<const EncodedMessage>& message,
                     const std::vector<Target>& actors, PublishReport report,
                     const CountRepublished& count, Cancellation& cancellation,
                     PublishCompletion completion) {
  struct Result {
    std::mutex mutex;
    PublishReport report;
    PublishCompletion done;
  };
  const size_t all = report.meant() + actors.size();
  const std::shared_ptr<Result> result(new Result{{}, std::move(report), std::move(completion)});
  for (const Target& actor : actors) {
    auto sent = [count, actor, all, result](const absl::Status& status) {
      {
        const std::lock_guard lock(result->mutex);
        AddToReport(result->report, actor, status, count);
        if (result->report.meant() < all) return;
      }
      result->done(std::move(result->report));
    };
    StartCancellable(cancellation, [&](asio::cancellation_slot slot) {
      if (cancellation.cancelled()) return sent(NotSent(cancellation.why()));
      StartSend(HandleByName(to, actor.name), SamePublication(message),
                SendCompletion(asio::bind_cancellation_slot(slot, std::move(sent))));
    });
  }
}

}  // namespace

std::shared_ptr<RecipientsCore> HandleByName(const RecipientsCore& to, const Name& actor) {
  CallPolicy policy = to.policy();
  // The directory may report a marker before the membership reports its host.
  policy.wait_for_holder |= policy.hand_over.count() > 0;
  return RecipientsCore::Make(to.context().shared_from_this(), actor.text(), policy, to.from());
}

void RepublishToFailed(const std::shared_ptr<RecipientsCore>& to, EncodedMessage&& message,
                       PublishReport report, const CountRepublished& count,
                       PublishCompletion completion) {
  std::vector<Name> names;
  std::vector<Target> declared;
  for (const PublishReport::Failure& failure : report.failed) {
    if (failure.target.member.empty()) {
      declared.push_back(failure.target);
    } else {
      names.push_back(failure.target.name);
    }
  }
  auto those = RecipientsCore::Make(to->context().shared_from_this(), Selector::Of(names),
                                    Routing::All(), to->policy(), to->from());
  if (!those->check().ok()) {
    // Use the whole topic, because a selector takes fewer names. Its list lacks the patterns.
    those = to;
    for (const PublishReport::Failure& failure : report.failed) {
      if (IsNameOfPattern(failure.target.name.text())) declared.push_back(failure.target);
    }
  }
  report.failed.clear();
  const auto cancellation = std::make_shared<Cancellation>();
  to->context().OnCancel(
      completion.cancellation_slot(), asio::cancellation_type::terminal,
      [cancellation] { cancellation->Cancel(absl::CancelledError("cancelled")); });
  const auto shared = std::make_shared<const EncodedMessage>(std::move(message));
  auto gathered = [to, count, shared, declared, cancellation, report = std::move(report),
                   completion = std::move(completion)](const RawResults& results) mutable {
    count(&PublisherStats::republished);
    if (!results.status.ok() && results.results.empty()) {
      count(&PublisherStats::not_published);
      return completion(results.status);
    }
    // Subscribers that were reached stay in the report, and those that have gone are left out.
    const std::set<Target> had(report.reached.begin(), report.reached.end());
    for (const RawResult& one : results.results) {
      if (!had.contains(*one.target)) AddToReport(report, *one.target, one.answer.status(), count);
    }
    if (declared.empty()) return completion(std::move(report));
    RepublishByName(*to, shared, declared, std::move(report), count, *cancellation,
                    std::move(completion));
  };
  if (names.empty() && !declared.empty()) return gathered(RawResults());
  StartCancellable(*cancellation, [&](asio::cancellation_slot slot) {
    StartGatherAll(those, SamePublication(shared),
                   ResultsCompletion(asio::bind_cancellation_slot(slot, std::move(gathered))));
  });
}

}  // namespace grid::internal
