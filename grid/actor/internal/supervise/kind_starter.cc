#include "grid/actor/kind_starter.h"

#include <algorithm>
#include <boost/asio/executor_work_guard.hpp>
#include <random>
#include <set>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_metrics.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/actor/internal/supervise/hosted_kinds.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/neighbour_counts.h"
#include "grid/actor/internal/supervise/start_failures.h"
#include "grid/actor/internal/supervise/starter_access.h"
#include "grid/base/host_url.h"
#include "grid/base/if_alive.h"
#include "grid/base/totals.h"
#include "grid/loop/io_gate.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/loop/retries.h"
#include "grid/manager.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"

namespace grid {

using internal::ForwardedClient;
using internal::IfAlive;
using internal::KindPathOf;
using internal::KindStarterOptions;
using internal::StartAnswer;
using internal::StopAnswer;

namespace {

std::chrono::milliseconds Millis(Duration duration) {
  return std::max(std::chrono::milliseconds(1),
                  std::chrono::ceil<std::chrono::milliseconds>(duration));
}

// A start for a message is extended while its member holds the name. The directory is asked this long
// before the deadline, so that the error of a start that has just released the name still arrives.
constexpr std::chrono::seconds kClaimCheck{1};
constexpr std::chrono::minutes kLongestOnStart{2};

absl::Status EndedError() { return absl::CancelledError("the starter has stopped"); }
absl::Status EndedUnsentError() { return WithDelivery(EndedError(), Delivery::kNotSent); }

// Whether a message may wait after this failure of a start, and ask for another start.
bool MayPassWithTime(const absl::Status& failure) {
  return (absl::IsUnavailable(failure) || absl::IsCancelled(failure)) &&
         DeliveryOf(failure) != Delivery::kExecuted;
}

// Asks over grid; our own process without a connection.
class ManagerCaller final : public internal::MemberCaller {
 public:
  ManagerCaller(Manager& manager, KindHost* host) : manager_(manager), host_(host) {}

  void Start(const std::string& member, const internal::StartMessage& message,
             std::chrono::milliseconds timeout,
             Completion<absl::StatusOr<StartAnswer>> completion) override {
    if (message.client != nullptr) return Forward(member, message, timeout, std::move(completion));
    if (!IsOwn(member)) {
      return internal::kActorStart.Call(manager_.Connection(member), message, {.timeout = timeout},
                                        std::move(completion));
    }
    absl::StatusOr<StartArguments> arguments = internal::FromMessage(message);
    if (!arguments.ok()) {
      return completion(
          internal::ToAnswer(StartAnswer::kFailed, arguments.status(), Delivery::kRejected));
    }
    if (const auto later = host_->Postpone(arguments->name); later && message.supervised)
      return completion(*later);
    arguments->caller = {.host = manager_.local(), .identity = {.role = CallerRole::kMember}};
    host_->Start(*std::move(arguments), Completion<StartAnswer>(std::move(completion)));
  }

  void Stop(const std::string& member, const internal::StopMessage& message,
            std::chrono::milliseconds timeout,
            Completion<absl::StatusOr<StopAnswer>> completion) override {
    if (!IsOwn(member)) {
      return internal::kActorStop.Call(manager_.Connection(member), message, {.timeout = timeout},
                                       std::move(completion));
    }
    host_->Stop(message, Completion<StopAnswer>(std::move(completion)));
  }

 private:
  void Forward(const std::string& member, const internal::StartMessage& message,
               std::chrono::milliseconds timeout,
               Completion<absl::StatusOr<StartAnswer>> completion) {
    Buffer start;
    Encode(message, start).IgnoreError();  // it has only the name
    Buffer request = internal::EncodeForwarded(*message.client->caller, internal::kActorStart.id(),
                                               start.view());
    // Without our client interceptors, which could add this member's credentials to the client's call.
    const TimePoint deadline = internal::CoreAccess::Of(manager_)->context().clock->Now() + timeout;
    manager_.Connection(member).peer()->StartAttempt(
        internal::reserved::kForward, std::move(request), {.metadata = message.client->metadata},
        deadline, Priority::kDefault,
        ReplyHandler(std::move(completion), internal::kActorStart.decoder()), nullptr);
  }

  bool IsOwn(const std::string& member) const {
    return host_ != nullptr && member == manager_.local();
  }

  Manager& manager_;
  KindHost* const host_;
};

}  // namespace

// One start, through all of its attempts. On the starter's thread.
struct KindStarter::Starting {
  StartRequest request;
  Placement placement;
  TimePoint deadline;
  Completion<absl::StatusOr<StartResult>> completion;  // null once it is over
  internal::RetryProgress attempts = {};
  bool asked = false;                             // an attempt was sent to a member
  std::set<std::string, std::less<>> tried = {};  // members that did not take it
  absl::Status last = {};
  std::unique_ptr<LoopTimer> timer = {};  // of the pause, and of the deadline
  bool pausing = false;
  std::string kind = {};                                    // its path
  std::set<std::string, std::less<>> beside = {};           // see PlacementQuery
  std::shared_ptr<const ForwardedClient> client = nullptr;  // as in StartMessage
  std::string at = {};                                      // the member that is asked; empty: none
  bool for_message = false;
  bool extended = false;  // see kClaimCheck
  uint64_t number = 0;    // see Core::sequence_

  // The path whose actors it needs to know next: first its kind, then that of Beside.
  const std::string& needs() const { return request.running ? placement.argument() : kind; }
  // Whether the request asks for a process of its own. The host checks the Kind's placement.
  bool isolated() const { return request.placement.has_value() && placement.isolated(); }
  // Adds the delivery class to the error that ends the start early.
  absl::Status GivenUp(absl::Status why) const {
    return WithDelivery(std::move(why), asked ? Delivery::kMaybeExecuted : Delivery::kNotSent);
  }
};

class KindStarter::Core final : public std::enable_shared_from_this<Core> {
 public:
  using Operation = std::shared_ptr<Starting>;

  Core(Directory& directory, Membership& members, std::shared_ptr<internal::MemberCaller> caller,
       KindStarterOptions options)
      : directory_(directory),
        members_(members),
        caller_(std::move(caller)),
        options_(std::move(options)),
        clock_(options_.clock != nullptr ? options_.clock : RealClock()),
        random_(options_.seed != 0 ? options_.seed : std::random_device()()) {}

  asio::io_context& io() { return *options_.io; }
  const std::shared_ptr<internal::IoGate>& gate() const { return gate_; }
  KindStarterStats Stats() const {
    KindStarterStats stats;
    totals_.AddTo(KindStarterMetrics(), &stats);
    return stats;
  }

  void Begin(StartRequest request, Completion<absl::StatusOr<StartResult>> completion,
             std::shared_ptr<const ForwardedClient> client = nullptr, bool for_message = false);
  // See CalleeStarter.
  void StartCallee(const Name& name, std::shared_ptr<const ForwardedClient> client,
                   std::chrono::milliseconds limit, internal::CalleeStarted started);
  void Observe(std::function<void(const MembershipView&)> observer);
  void Stop(const StopRequest& request, Completion<absl::StatusOr<StopResult>> completion);
  void Close();

 private:
  struct PendingStop {
    std::string member;
    Completion<absl::StatusOr<StopResult>> completion;
    asio::executor_work_guard<asio::io_context::executor_type> work;
  };

  // A completion that passes its result to `function` on the starter's thread, unless the starter is
  // closed by then. A response may arrive on any thread, even after the io_context is destroyed.
  template <typename Result, typename Function>
  Completion<Result> ThroughGate(Function function) {
    return Completion<Result>([gate = gate_, function = std::move(function)](Result result) {
      gate->Post([function, result = std::move(result)]() mutable { function(std::move(result)); });
    });
  }
  // No effect on a stop that has completed.
  void EndStop(uint64_t number, const absl::StatusOr<StopAnswer>& answer);

  double RandomFraction() { return std::uniform_real_distribution<double>(0, 1)(random_); }
  // Pauses a start for a message, and returns true, if the actor's next attempt is not due yet.
  bool BacksOff(Starting& operation);
  void OnView(const absl::StatusOr<MembershipWatcher::ViewPtr>& view);
  // CalleeStart::expected_from, after a start has failed with `why`.
  std::optional<TimePoint> ExpectedAfter(const Name& name, const absl::Status& why) const;

  void FindNeighbours(const Operation& operation);
  void OnNeighbours(const std::string& path, uint64_t number, TimePoint deadline,
                    const absl::StatusOr<Resolution>& found);
  void UseNeighbours(const Operation& operation, const std::map<std::string, size_t>& members);
  // These have no effect on an operation that is over.
  void OnCancelled(const Operation& operation);
  void Attempt(const Operation& operation);
  absl::StatusOr<std::string> Pick(Starting& operation);
  void OnAnswer(const Operation& operation, absl::StatusOr<StartAnswer> answer);
  // Tries again after a pause, or gives up.
  void OnFailed(const Operation& operation, absl::Status status);
  void OnTimer(const Operation& operation);
  void OnClaimChecked(const Operation& operation, const absl::StatusOr<Resolution>& found);
  void TimeOut(const Operation& operation);
  // Takes `operation` by value, because the caller's pointer may be destroyed during the call.
  void End(Operation operation, absl::StatusOr<StartResult> result);

  Directory& directory_;
  Membership& members_;
  const std::shared_ptr<internal::MemberCaller> caller_;
  const KindStarterOptions options_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<internal::IoGate> gate_ = std::make_shared<internal::IoGate>(*options_.io);
  std::mt19937_64 random_;
  uint64_t turn_ = 0;
  uint64_t sequence_ = 0;  // numbers starts, stops and lookups in the order in which they begin
  std::map<uint64_t, Operation> operations_;  // by number
  std::map<uint64_t, PendingStop> stops_;     // by number
  internal::NeighbourCounts<Operation> neighbours_;
  TimePoint no_claims_until_ = TimePoint::min();
  internal::StartFailures failures_{options_.max_under_way};
  MembershipWatcher views_;
  std::function<void(const MembershipView&)> observer_;
  internal::KindHosts hosts_{members_, options_.registered, options_.host};
  bool closed_ = false;
  internal::Totals<KindStarterStats> totals_;
};

void KindStarter::Core::Begin(StartRequest request,
                              Completion<absl::StatusOr<StartResult>> completion,
                              std::shared_ptr<const ForwardedClient> client, bool for_message) {
  absl::Status refused = CheckStartParameters(request.parameters);
  refused.Update(request.policy.Check());
  if (request.placement.has_value()) refused.Update(request.placement->Check());
  if (refused.ok() && operations_.size() >= options_.max_under_way) {
    ++totals_[&KindStarterStats::limit];
    refused = absl::ResourceExhaustedError(absl::StrCat(
        "too many starts in progress: the limit max_under_way is ", options_.max_under_way));
  }
  if (closed_) refused = EndedError();
  if (!refused.ok()) {
    return completion.Complete(&io(), WithDelivery(std::move(refused), Delivery::kNotSent));
  }
  Placement placement = request.placement ? *request.placement : hosts_.PlacementFor(request.name);
  const TimePoint deadline = clock_->Now() + request.policy.deadline;
  const Path kind_path = KindPathOf(*members_.View(), request.name);
  auto slot = completion.cancellation_slot();
  const auto operation = std::make_shared<Starting>(Starting{.request = std::move(request),
                                                             .placement = std::move(placement),
                                                             .deadline = deadline,
                                                             .completion = std::move(completion),
                                                             .kind = kind_path.text(),
                                                             .client = std::move(client),
                                                             .for_message = for_message,
                                                             .number = ++sequence_});
  if (for_message)
    operation->tried = failures_.MembersToAvoid(operation->request.name, clock_->Now());
  if (slot.is_connected()) {
    slot.assign([gate = gate_, cancelled = IfAlive(this, &Core::OnCancelled, operation)](
                    asio::cancellation_type) { gate->Post(cancelled); });
  }
  operations_.emplace(operation->number, operation);
  totals_[&KindStarterStats::under_way] = operations_.size();
  operation->timer =
      std::make_unique<LoopTimer>(io(), *clock_, [this, weak = std::weak_ptr(operation)] {
        if (const Operation late = weak.lock()) OnTimer(late);
      });
  operation->timer->Set(deadline);
  const Placement::Mode mode = operation->placement.mode();
  const bool counts = mode == Placement::Mode::kSpread || mode == Placement::Mode::kLeast ||
                      mode == Placement::Mode::kBeside;
  if (!counts) operation->request.running.emplace();
  FindNeighbours(operation);
}

void KindStarter::Core::FindNeighbours(const Operation& operation) {
  const bool counted = operation->request.running.has_value();
  if (counted && operation->placement.mode() != Placement::Mode::kBeside) return Attempt(operation);
  const std::string& path = operation->needs();
  const TimePoint now = clock_->Now();
  const auto* const known = counted ? neighbours_.ForBeside(path, now)
                                    : neighbours_.ForSpread(path, members_.View()->number, now);
  if (known != nullptr) return UseNeighbours(operation, *known);
  operation->pausing = false;
  operation->timer->Set(operation->deadline);
  if (!neighbours_.Await(path, operation->number, operation, now)) return;
  directory_.Resolve(
      Selector::Under(*Path::Parse(path)), Millis(operation->deadline - now),
      BindTo(io(), IfAlive(this, &Core::OnNeighbours, path, ++sequence_, operation->deadline)));
}

void KindStarter::Core::OnNeighbours(const std::string& path, uint64_t number, TimePoint deadline,
                                     const absl::StatusOr<Resolution>& found) {
  if (closed_) return;
  const auto waiting = neighbours_.OnLookup(path, found, members_.View()->number, clock_->Now());
  if (!found.ok()) {
    // The newest start goes first, so that the next lookup gets a late deadline.
    for (auto at = waiting.rbegin(); at != waiting.rend(); ++at) {
      const Operation& operation = at->second;
      if (operation->completion && absl::IsDeadlineExceeded(found.status()) &&
          operation->deadline > deadline) {
        FindNeighbours(operation);
      } else {
        End(operation, WithDelivery(found.status(), Delivery::kNotSent));
      }
    }
    return;
  }
  const auto members = neighbours_.LastKnown(path);
  for (const auto& [begun, operation] : waiting) {
    if (!operation->completion) continue;
    // Beside may need an actor that has started after this lookup began.
    if (operation->request.running.has_value() && begun > number) {
      FindNeighbours(operation);
    } else {
      UseNeighbours(operation, members);
    }
  }
}

void KindStarter::Core::UseNeighbours(const Operation& operation,
                                      const std::map<std::string, size_t>& members) {
  if (!operation->request.running.has_value()) {
    operation->request.running = members;
    return FindNeighbours(operation);
  }
  operation->beside.clear();
  for (const auto& [member, count] : members) operation->beside.insert(member);
  Attempt(operation);
}

void KindStarter::Core::OnCancelled(const Operation& operation) {
  End(operation, operation->GivenUp(absl::CancelledError("cancelled")));
}

void KindStarter::Core::Observe(std::function<void(const MembershipView&)> observer) {
  observer_ = std::move(observer);
  absl::StatusOr<MembershipWatcher> views = closed_ ? EndedError() : members_.Watch();
  if (!views.ok()) return;
  views_ = *std::move(views);
  views_.Next(BindTo(io(), IfAlive(this, &Core::OnView)));
}

void KindStarter::Core::OnView(const absl::StatusOr<MembershipWatcher::ViewPtr>& view) {
  if (!view.ok() || closed_) return;
  observer_(**view);
  hosts_.OnView(**view, clock_->Now());
  views_.Next(BindTo(io(), IfAlive(this, &Core::OnView)));
}

std::optional<TimePoint> KindStarter::Core::ExpectedAfter(const Name& name,
                                                          const absl::Status& why) const {
  if (DeliveryOf(why) == Delivery::kExecuted && !why.ok() && failures_.AllowsRetry(name))
    return TimePoint::max();
  if (!MayPassWithTime(why)) return std::nullopt;
  const Placement placement = hosts_.PlacementFor(name);
  return hosts_.ExpectedFrom(name, placement, neighbours_.LastKnown(placement.argument()),
                             clock_->Now());
}

void KindStarter::Core::StartCallee(const Name& name, std::shared_ptr<const ForwardedClient> client,
                                    std::chrono::milliseconds limit,
                                    internal::CalleeStarted started) {
  if (closed_) return started({});
  if (hosts_.OwnKind(name) == nullptr && !hosts_.KnowsMembers())
    return started({.members_unknown = true});
  if (hosts_.IsKeptRunning(name)) return started({.expected_from = clock_->Now()});
  if (!hosts_.IsStartedByCalls(name)) return started({});
  StartRequest request{.name = name};
  request.policy.deadline = limit;
  // Without asking the directory for all actors of the kind: their names' hashes spread them.
  request.running.emplace();
  auto ended = [this, self = shared_from_this(), name,
                started = std::move(started)](const absl::StatusOr<StartResult>& result) mutable {
    internal::CalleeStart start{
        .outcome = result.status(),
        .expected_from = closed_ ? std::nullopt : ExpectedAfter(name, result.status())};
    if (result.ok() && result->exclusive)
      start.holder =
          Entry{.name = name, .epoch = result->epoch, .member = NormalName(result->member)};
    started(start);
  };
  Begin(std::move(request), Completion<absl::StatusOr<StartResult>>(std::move(ended)),
        std::move(client), /*for_message=*/true);
}

bool KindStarter::Core::BacksOff(Starting& operation) {
  if (!operation.for_message) return false;
  const TimePoint now = clock_->Now(), next = failures_.NextAttempt(operation.request.name, now);
  // A message with a short deadline still gets its first attempt.
  if (next <= now || (next >= operation.deadline && !operation.asked)) return false;
  operation.pausing = next < operation.deadline;
  operation.timer->Set(std::min(next, operation.deadline));
  return true;
}

absl::StatusOr<std::string> KindStarter::Core::Pick(Starting& operation) {
  PlacementQuery query{
      .name = operation.request.name,
      .caller = operation.request.caller.empty() ? members_.self() : operation.request.caller,
      .running = operation.request.running.value_or(std::map<std::string, size_t>()),
      .tried = operation.tried,
      .turn = turn_++,
      .random = random_(),
      .beside = operation.beside};
  neighbours_.AddAsked(operation.kind, query.running);
  if (operation.placement.mode() == Placement::Mode::kLeast) {
    query.metric = members_.Metric(operation.placement.argument());
  }
  const std::shared_ptr<const MembershipView> view = members_.View();
  absl::StatusOr<std::string> member = Place(operation.placement, *view, query);
  if (!member.ok() && !operation.tried.empty()) {
    // All members have been tried, so begin again.
    operation.tried.clear();
    query.tried.clear();
    member = Place(operation.placement, *view, query);
  }
  const Member* const self = view->Find(members_.self());
  if (member.ok() || self == nullptr || self->Attribute(Member::kStopping) != "true") return member;
  // The running work of a member that stops may need an actor that no other member can host.
  MembershipView alone;
  alone.members.emplace_back(*self).state = MemberState::kUp;
  alone.members[0].attributes.erase(Member::kDraining);
  return Place(operation.placement, alone, query).ok() ? self->name : member;
}

void KindStarter::Core::Attempt(const Operation& operation) {
  if (BacksOff(*operation)) return;
  if (++operation->attempts.made > 1) ++totals_[&KindStarterStats::retries];
  operation->pausing = false;
  operation->timer->Set(operation->deadline);
  absl::StatusOr<std::string> member = Pick(*operation);
  if (!member.ok()) return OnFailed(operation, member.status());
  operation->at = *member;
  operation->asked = true;
  neighbours_.OnAsked(operation->kind, *member);
  internal::StartMessage message = internal::ToMessage(
      operation->request.name, operation->request.parameters, operation->request.resources);
  message.isolated = operation->isolated();
  message.supervised = operation->request.supervised;
  message.client = operation->client;
  message.default_placement = !operation->request.placement.has_value() &&
                              hosts_.OwnKind(operation->request.name) == nullptr &&
                              operation->placement == Placement::Spread();
  Duration timeout = operation->deadline - clock_->Now();
  if (operation->for_message && timeout > kClaimCheck) {
    operation->timer->Set(operation->deadline - kClaimCheck);
    timeout = kLongestOnStart;
  }
  caller_->Start(
      *member, message, Millis(timeout),
      ThroughGate<absl::StatusOr<StartAnswer>>(IfAlive(this, &Core::OnAnswer, operation)));
}

void KindStarter::Core::OnAnswer(const Operation& operation, absl::StatusOr<StartAnswer> answer) {
  if (!operation->completion) return;
  const std::string member = std::exchange(operation->at, {});
  neighbours_.OnAttemptEnded(operation->kind, member);
  if (answer.ok() && !answer->placement.empty() && operation->placement == Placement::Spread()) {
    // The kind's placement did not fit into the attributes of its hosts.
    operation->placement = Placement::Parse(answer->placement).value_or(Placement::Spread());
    if (operation->placement != Placement::Spread()) {
      --operation->attempts.made;
      return FindNeighbours(operation);
    }
  }
  absl::Status status = answer.ok() ? StatusOf(*answer, member) : answer.status();
  if (!answer.ok() && operation->client != nullptr)
    status = internal::ExplainForwardingError(status);
  if (status.ok()) {
    const bool already = answer->what == StartAnswer::kAlreadyRunning;
    if (!already) {
      failures_.OnStarted(operation->request.name);
      neighbours_.OnStarted(operation->kind, member);
    }
    ++(already ? totals_[&KindStarterStats::already_running] : totals_[&KindStarterStats::started]);
    return End(operation, StartResult{.already_running = already,
                                      .member = std::move(answer->member),
                                      .epoch = answer->epoch,
                                      .exclusive = answer->exclusive});
  }
  if (answer.ok() && answer->pause_ms > 0) return End(operation, std::move(status));
  if (answer.ok() && answer->what == StartAnswer::kRefused) {
    ++totals_[&KindStarterStats::refused];
    return End(operation, std::move(status));
  }
  if (operation->for_message && answer.ok() && MayPassWithTime(status))
    failures_.OnRejected(operation->request.name, clock_->Now(), RandomFraction());
  if (operation->for_message && DeliveryOf(status) == Delivery::kExecuted) {
    failures_.OnFailed(operation->request.name, member, clock_->Now());
  } else if (operation->extended) {
    return TimeOut(operation);  // the message asks for a new start
  }
  operation->tried.insert(member);
  OnFailed(operation, std::move(status));
}

void KindStarter::Core::OnFailed(const Operation& operation, absl::Status status) {
  const CallPolicy& policy = operation->request.policy;
  const TimePoint now = clock_->Now();
  // While no member was asked and a host of the kind is joining, only the deadline limits the
  // attempts.
  const bool waits = !operation->asked && hosts_.HasJoiningHost(operation->request.name);
  const std::optional<std::chrono::milliseconds> pause =
      operation->attempts.Pause(waits ? UINT32_MAX : policy.attempts, policy.back_off,
                                operation->deadline - now, [this] { return RandomFraction(); });
  if (!policy.Retries(DeliveryOf(status)) || !pause.has_value()) {
    ++totals_[&KindStarterStats::failed];
    return End(operation, std::move(status));
  }
  operation->last = std::move(status);
  operation->pausing = true;
  operation->timer->Set(now + *pause);
}

void KindStarter::Core::OnTimer(const Operation& operation) {
  if (!operation->completion) return;
  if (operation->pausing) return FindNeighbours(operation);
  if (clock_->Now() >= operation->deadline) return TimeOut(operation);
  operation->timer->Set(operation->deadline);
  // Slow starts must leave room for new ones.
  if (operations_.size() > options_.max_under_way / 2) return;
  if (!operation->extended && clock_->Now() < no_claims_until_) return;
  directory_.Resolve(Selector::Of({operation->request.name}), Millis(kClaimCheck),
                     BindTo(io(), IfAlive(this, &Core::OnClaimChecked, operation)));
}

void KindStarter::Core::OnClaimChecked(const Operation& operation,
                                       const absl::StatusOr<Resolution>& found) {
  const auto claimed = [&](const Entry& entry) { return entry.member == operation->at; };
  // A new leader grants no names yet, so let this answer stand for the next starts too.
  if (found.ok() && !found->complete && found->entries.empty())
    no_claims_until_ = clock_->Now() + Duration(kClaimCheck) / 4;
  if (!operation->completion || !found.ok() || found->stale ||
      std::ranges::none_of(found->entries, claimed))
    return;
  operation->extended = true;
  operation->timer->Set(operation->deadline);
  operation->deadline += kClaimCheck;
}

void KindStarter::Core::TimeOut(const Operation& operation) {
  ++totals_[&KindStarterStats::failed];
  End(operation, operation->GivenUp(absl::DeadlineExceededError(
                     absl::StrCat(operation->request.name.text(), " was not started in time",
                                  operation->last.ok() ? "" : ": ", operation->last.message()))));
}

void KindStarter::Core::End(Operation operation, absl::StatusOr<StartResult> result) {
  if (!operation->completion) return;
  auto completion = std::move(operation->completion);
  operation->timer.reset();
  neighbours_.OnAttemptEnded(operation->kind, std::exchange(operation->at, {}));
  neighbours_.Withdraw(operation->needs(), operation->number);
  operations_.erase(operation->number);
  totals_[&KindStarterStats::under_way] = operations_.size();
  completion.Complete(&io(), std::move(result));
}

void KindStarter::Core::Stop(const StopRequest& request,
                             Completion<absl::StatusOr<StopResult>> completion) {
  if (closed_) return completion.Complete(&io(), EndedUnsentError());
  const internal::StopMessage message{
      .name = request.name.text(),
      .epoch = request.epoch,
      .mode = static_cast<uint8_t>(request.mode),
      .limit_ms = static_cast<uint64_t>(std::max<int64_t>(0, request.limit.count()))};
  const uint64_t number = ++sequence_;
  const auto end = IfAlive(this, &Core::EndStop, number);
  if (auto slot = completion.cancellation_slot(); slot.is_connected()) {
    slot.assign([gate = gate_, end](asio::cancellation_type) {
      gate->Post([end] {
        end(WithDelivery(absl::CancelledError("cancelled"), Delivery::kMaybeExecuted));
      });
    });
  }
  stops_.emplace(number,
                 PendingStop{request.member, std::move(completion), asio::make_work_guard(io())});
  caller_->Stop(request.member, message, request.timeout,
                ThroughGate<absl::StatusOr<StopAnswer>>(end));
}

void KindStarter::Core::EndStop(uint64_t number, const absl::StatusOr<StopAnswer>& answer) {
  const auto found = stops_.find(number);
  if (found == stops_.end()) return;
  PendingStop stop = std::move(found->second);
  stops_.erase(found);
  absl::Status status = answer.ok() ? StatusOf(*answer, stop.member) : answer.status();
  if (!status.ok()) return stop.completion.Complete(&io(), std::move(status));
  stop.completion.Complete(&io(), StopResult{.killed = answer->killed});
}

void KindStarter::Core::Close() {
  gate_->Close();
  closed_ = true;
  views_ = MembershipWatcher();
  for (const auto& [number, operation] : std::map(operations_)) {
    End(operation, operation->GivenUp(EndedError()));
  }
  while (!stops_.empty()) {
    EndStop(stops_.begin()->first, WithDelivery(EndedError(), Delivery::kMaybeExecuted));
  }
}

std::unique_ptr<KindStarter> internal::StarterAccess::Make(Directory& directory,
                                                           Membership& members, Manager& manager,
                                                           const KindStarterOptions& options) {
  return Make(directory, members, std::make_shared<ManagerCaller>(manager, options.host), options);
}

std::unique_ptr<KindStarter> internal::StarterAccess::Make(Directory& directory,
                                                           Membership& members,
                                                           std::shared_ptr<MemberCaller> caller,
                                                           const KindStarterOptions& options) {
  return std::unique_ptr<KindStarter>(new KindStarter(
      std::make_shared<KindStarter::Core>(directory, members, std::move(caller), options)));
}

KindStarter::~KindStarter() {
  IoStrand::Of(core_->io()).RunNow([this] {
    core_->Close();
    core_.reset();  // its timers belong there
  });
}

KindStarterStats KindStarter::Stats() const { return core_->Stats(); }

KindStarter::Access KindStarter::access() const { return {core_->gate(), core_}; }

void KindStarter::StartStart(const Access& starter, StartRequest request,
                             Completion<absl::StatusOr<StartResult>> completion) {
  auto begin = [weak = starter.core, request = std::move(request)](auto done) mutable {
    const std::shared_ptr<Core> core = weak.lock();
    if (core == nullptr) return done(EndedUnsentError());
    core->Begin(std::move(request), std::move(done));
  };
  starter.gate->PostOrFail(std::move(completion), &EndedUnsentError, std::move(begin));
}

internal::CalleeStarter internal::StarterAccess::CalleeStarterOf(const KindStarter& starter) {
  return [gate = starter.core_->gate(), weak = std::weak_ptr(starter.core_)](
             const Name& name, const ForwardedClient* client, std::chrono::milliseconds limit,
             internal::CalleeStarted started) {
    auto kept = client != nullptr ? std::make_shared<const ForwardedClient>(*client) : nullptr;
    return gate->Post([weak, name, kept, limit, started = std::move(started)]() mutable {
      const auto core = weak.lock();
      if (core == nullptr) return started({});
      core->StartCallee(name, kept, limit, std::move(started));
    });
  };
}

void internal::StarterAccess::ObserveMembers(const KindStarter& starter,
                                             std::function<void(const MembershipView&)> observer) {
  PostTo(starter.core_->io(),
         IfAlive(starter.core_.get(), &KindStarter::Core::Observe, std::move(observer)));
}

void KindStarter::StartStop(const Access& starter, StopRequest request,
                            Completion<absl::StatusOr<StopResult>> completion) {
  auto begin = [weak = starter.core, request = std::move(request)](auto done) {
    const std::shared_ptr<Core> core = weak.lock();
    if (core == nullptr) return done(EndedUnsentError());
    core->Stop(request, std::move(done));
  };
  starter.gate->PostOrFail(std::move(completion), &EndedUnsentError, std::move(begin));
}

}  // namespace grid
