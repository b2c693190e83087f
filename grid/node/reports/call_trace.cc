#include "grid/node/reports/call_trace.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/base/error_kind.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/internal/reserved_ids.h"

namespace grid::internal {
namespace {

// How often what has ended is sent, and how many calls wait for that at most.
constexpr std::chrono::milliseconds kTracePause{100};
constexpr size_t kMostWaiting = 2'000;
constexpr int kRoundsToFollow =
    10;  // of kTracePause, until members are looked for that are not followed

bool IsDelivery(const EndedCall& call) {
  return call.handler == kActorDeliver.value() || call.handler == kActorDeliverMany.value();
}

// Whether `call` has only brought messages, whose ends have their own rows (message_ends.h). Any other
// error is the manager's, which has rejected the call.
bool OnlyCarriesMessages(const EndedCall& call) {
  using enum absl::StatusCode;
  return call.served && IsDelivery(call) && call.actor.empty() &&
         (call.code == kOk || call.code == kDeadlineExceeded || call.code == kCancelled);
}

// Reads the actor, the type and the outcome of an outgoing message, because its call is OK even if the
// actor fails.
void InspectDelivery(EndedCall& call, bool is_request, BytesView payload) {
  if (!IsDelivery(call)) return;
  const bool to_many = call.handler == kActorDeliverMany.value();
  if (!is_request) {
    const size_t index = to_many ? std::min(kIndexBytes, payload.size()) : 0;
    if (call.code == absl::StatusCode::kOk) call.code = ErrorCodeIn(payload.subspan(index));
    return;
  }
  const absl::StatusOr<ArrivedDelivery> arrived =
      DecodeDelivery(payload, ActorLimits().max_targets);
  if (!arrived.ok()) return;
  call.actor = arrived->header.targets[0].name.substr(0, Path::kMaxBytes);
  call.message_type = AsText(payload.subspan(arrived->type_offset, arrived->header.type_bytes));
}

// What one watcher is to get. Any thread.
class Feed {
 public:
  Feed(TraceQuestion question, std::string member, std::shared_ptr<Clock> clock)
      : question_(std::move(question)),
        most_(static_cast<size_t>(std::min<uint64_t>(question_.most, kMostWaiting))),
        member_(std::move(member)),
        clock_(std::move(clock)) {}

  void Add(const EndedCall& call) {
    if (!IsWanted(call)) return;
    std::lock_guard lock(mutex_);
    if (!IsSampled(call)) return;
    if (waiting_.calls.size() >= most_) {
      ++waiting_.missed;
      return;
    }
    waiting_.calls.push_back(
        {.member = member_,
         .served = call.served,
         .peer = call.peer.empty() ? member_ : call.peer,
         .handler = call.handler,
         .subroute = call.subroute,
         .status = absl::StatusCodeToString(call.code),
         .ended_ns = static_cast<uint64_t>(clock_->WallNow().time_since_epoch().count()),
         .took_ns = static_cast<uint64_t>(call.took.count()),
         .queued_ns = static_cast<uint64_t>(call.queued.count()),
         .request_bytes = call.request_bytes,
         .response_bytes = call.response_bytes,
         .trace = call.trace.ToString(),
         .name = call.name,
         .address = call.address,
         .span = call.span,
         .actor = call.actor,
         .message_type = call.message_type});
  }
  // Of another member.
  void Add(TracedCalls more) {
    std::lock_guard lock(mutex_);
    const size_t room = most_ - std::min(most_, waiting_.calls.size());
    const size_t taken = std::min(room, more.calls.size());
    std::move(more.calls.begin(), more.calls.begin() + static_cast<std::ptrdiff_t>(taken),
              std::back_inserter(waiting_.calls));
    waiting_.missed += more.missed + more.calls.size() - taken;
  }
  void AddProblem(std::string problem) {
    std::lock_guard lock(mutex_);
    waiting_.problems.push_back(std::move(problem));
  }
  void SetUnwatched(std::vector<std::string> problems) {
    std::lock_guard lock(mutex_);
    waiting_.unwatched = std::move(problems);
  }
  TracedCalls Take() {
    std::lock_guard lock(mutex_);
    return std::exchange(waiting_, {});
  }

 private:
  bool IsSampled(const EndedCall& call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (question_.spans && call.trace) return call.trace.sampled();
    if (question_.one_of <= 1) return true;
    // Every nth call may always be the same step of a loop.
    return (question_.spans ? random_() : ++seen_) % question_.one_of == 0;
  }
  bool IsWanted(const EndedCall& call) const {
    if (OnlyCarriesMessages(call)) return false;
    const bool message =
        !call.actor.empty() || IsDelivery(call) || call.handler == reserved::kTopicStream.value();
    const bool own =
        !message && call.handler >= HandlerId::kFirstOwn && call.handler <= HandlerId::kLastOwn;
    if (question_.handler == 0 ? own : call.handler != question_.handler) return false;
    if (!call.peer.contains(question_.peer)) return false;
    if (question_.only_errors && call.code == absl::StatusCode::kOk) return false;
    if (static_cast<uint64_t>(call.took.count()) / 1000 < question_.slower_than_us) return false;
    return call.request_bytes + call.response_bytes >= question_.larger_than;
  }

  const TraceQuestion question_;
  const size_t most_;
  const std::string member_;
  const std::shared_ptr<Clock> clock_;
  std::mutex mutex_;
  uint64_t seen_ ABSL_GUARDED_BY(mutex_) = 0;
  std::mt19937_64 random_ ABSL_GUARDED_BY(mutex_){std::random_device()()};
  TracedCalls waiting_ ABSL_GUARDED_BY(mutex_);
};

// With a filter, a nested call could name a parent that is never exported.
bool ExportsAllSpans(const TraceQuestion& question) {
  return question.spans && question.handler == 0 && question.peer.empty() &&
         !question.only_errors && question.slower_than_us == 0 && question.larger_than == 0;
}

// Fills `feed` with the calls of the other members. On one strand.
class Others : public std::enable_shared_from_this<Others> {
 public:
  Others(Manager& manager, TraceQuestion question, std::shared_ptr<Feed> feed)
      : manager_(manager), question_(std::move(question)), feed_(std::move(feed)) {
    question_.of_all = false;
    question_.confirm = true;
  }

  // Follows those that are not followed: at first all, later who has joined or started anew.
  void Follow(const asio::any_io_executor& strand) {
    for (const std::string& name : manager_.Peers()) {
      Other& other = others_[name];
      if (other.calls != nullptr) continue;
      auto opened = kTraceCalls.Open(manager_.Connection(name), question_);
      if (!opened.ok()) {
        Explain(name, other, TextOf(opened.status()));
        continue;
      }
      other.calls = std::make_shared<Calls>(*std::move(opened));
      asio::co_spawn(strand, Read(shared_from_this(), name, other), asio::detached);
    }
  }
  void End() {
    ended_ = true;
    for (auto& [name, other] : others_) {
      if (other.calls != nullptr) other.calls->Cancel();
    }
  }

 private:
  using Calls = TypedStream<NoPayload, TracedCalls>;
  struct Other {
    std::shared_ptr<Calls> calls;  // null: not followed
    std::string problem;           // why, as was told
  };

  static asio::awaitable<void> Read(std::shared_ptr<Others> self, std::string name, Other& other) {
    const std::shared_ptr<Calls> calls = other.calls;
    absl::Status ended = co_await calls->Results([&](TracedCalls& more) {
      self->Explain(name, other, "");
      self->feed_->Add(std::move(more));
      return absl::OkStatus();
    });
    other.calls = nullptr;
    if (self->ended_) co_return;
    self->Explain(name, other, ended.ok() ? "the member is stopping" : self->TextOf(ended));
  }
  std::string TextOf(const absl::Status& error) const {
    return question_.is_public ? ErrorKind(error) : std::string(error.message());
  }
  // Reports a problem once, however often it is tried again. Empty: the problem is over.
  void Explain(const std::string& name, Other& other, absl::string_view problem) {
    if (other.problem == problem) return;
    other.problem = std::string(problem);
    if (!problem.empty()) feed_->AddProblem(absl::StrCat(name, ": ", problem));
    std::vector<std::string> all;
    for (const auto& [member, one] : others_) {
      if (!one.problem.empty()) all.push_back(absl::StrCat(member, ": ", one.problem));
    }
    feed_->SetUnwatched(std::move(all));
  }

  Manager& manager_;
  TraceQuestion question_;
  const std::shared_ptr<Feed> feed_;
  std::map<std::string, Other> others_;
  bool ended_ = false;
};

absl::Status CheckMayTrace(Manager& manager, const RequestContext& context) {
  const std::shared_ptr<ManagerCore> core = CoreAccess::Of(manager);
  absl::Status allowed = core->CheckMayAdminister(context.caller(), CallAction::kTrace);
  if (!allowed.ok()) {
    const CallRoute route =
        RouteOf(CallRoute::Kind::kStream, context.handler(), context.subroute());
    core->context().server_interceptors.AuditRefusal(InterceptedCall(context.caller(), route),
                                                     allowed);
  }
  return allowed;
}

asio::awaitable<absl::Status> Serve(Manager& manager, const TraceQuestion& question,
                                    TypedStream<TracedCalls, NoPayload>& stream,
                                    RequestContext& context) {
  if (absl::Status allowed = CheckMayTrace(manager, context); !allowed.ok()) co_return allowed;
  auto trace = CallTrace::Begin(manager, question, co_await asio::this_coro::executor);
  absl::Status status = trace.status();
  // Confirm the trace at once, because a member without calls would still look unreachable.
  const TracedCalls none;
  if (status.ok() && question.confirm) status = co_await stream.Write(none);
  while (status.ok() && !context.cancelled() && !context.draining()) {
    const TracedCalls ended = co_await trace->Next();
    if (ended.calls.empty() && ended.problems.empty() && ended.missed == 0) continue;
    status = co_await stream.Write(ended);
  }
  co_return status;
}

}  // namespace

// While it lives, the feed is filled.
class CallTrace::Watching {
 public:
  Watching(Manager& manager, CallWatch& watch, TraceQuestion question,
           const asio::any_io_executor& strand)
      : feed_(std::make_shared<Feed>(question, manager.local(),
                                     CoreAccess::Of(manager)->context().clock)),
        watch_(watch),
        number_(watch.Add([feed = feed_](const EndedCall& call) { feed->Add(call); },
                          ExportsAllSpans(question))),
        pause_(strand) {
    if (question.of_all) others_ = std::make_shared<Others>(manager, std::move(question), feed_);
  }
  ~Watching() {
    watch_.Remove(number_);
    if (others_ != nullptr) others_->End();
  }
  Watching(const Watching&) = delete;
  Watching& operator=(const Watching&) = delete;

  asio::awaitable<TracedCalls> Next() {
    if (others_ != nullptr && round_++ % kRoundsToFollow == 0) {
      others_->Follow(pause_.get_executor());
    }
    pause_.expires_after(kTracePause);
    co_await pause_.async_wait(asio::use_awaitable);
    co_return feed_->Take();
  }

 private:
  const std::shared_ptr<Feed> feed_;
  CallWatch& watch_;
  const uint64_t number_;
  std::shared_ptr<Others> others_;  // null: they are not asked
  asio::steady_timer pause_;
  int round_ = 0;
};

absl::StatusOr<CallTrace> CallTrace::Begin(Manager& manager, TraceQuestion question,
                                           const asio::any_io_executor& strand) {
  HandlerCalls* const calls = CoreAccess::Of(manager)->context().calls.get();
  if (calls == nullptr) {
    return absl::FailedPreconditionError("ManagerOptions::count_calls is off");
  }
  calls->watch().SetInspector(&InspectDelivery);
  return CallTrace(
      std::make_unique<Watching>(manager, calls->watch(), std::move(question), strand));
}

CallTrace::CallTrace(std::unique_ptr<Watching> watching) : watching_(std::move(watching)) {}
CallTrace::CallTrace(CallTrace&&) noexcept = default;
CallTrace::~CallTrace() = default;

asio::awaitable<TracedCalls> CallTrace::Next() { return watching_->Next(); }

absl::Status ServeCallTrace(Manager& manager) {
  return kTraceCalls.Register(
      manager, [&manager](const TraceQuestion& question, auto& stream, RequestContext& context) {
        return Serve(manager, question, stream, context);
      });
}

}  // namespace grid::internal
