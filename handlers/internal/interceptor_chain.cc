#include "handlers/internal/interceptor_chain.h"

#include <atomic>

#include "handlers/internal/reserved_ids.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

using enum CallAction;

struct OwnHandler {
  HandlerId id;
  CallAction action;
  bool in_handler = false;  // IsInterceptedInHandler
  CallRoute::Kind kind = CallRoute::Kind::kRequest;
};

constexpr OwnHandler kOwnHandlers[] = {
    {reserved::kRenewLease, kDiscover},
    {reserved::kRegisterName, kRegister},
    {reserved::kUpdateName, kRegister},
    {reserved::kReleaseName, kRegister},
    {reserved::kEndLease, kDiscover},
    {reserved::kWatchNames, kDiscover},
    {reserved::kFlushNames, kFlush, true},
    {reserved::kDeliver, kSend, true},
    {reserved::kStartActor, kStart, true},
    {reserved::kStopActor, kStop, true},
    {reserved::kDeliverMany, kSend, true},
    {reserved::kDrainMember, kDrain, true},
    {reserved::kReregisterNames, kRegister},
    {reserved::kDescribeCluster, kDiscover, true},
    {reserved::kTopicStream, kPublish, true},
    {reserved::kVote, kDiscover},
    {reserved::kGossip, kDiscover},
    {reserved::kProbeMember, kDiscover},
    {reserved::kListMember, kMembers, true},
    {reserved::kClusterReport, kStatus},
    {reserved::kSubscribe, kSubscribe, true, CallRoute::Kind::kStream},
    {reserved::kMemberReports, kStatus},
    {reserved::kTraceCalls, kTrace},
    {reserved::kOperate, kLogLevel, true},
    {reserved::kReload, kReload, true},
    {reserved::kListHandlers, kStatus, true},
    {reserved::kConnections, kStatus, true},
    {reserved::kForward, kSend, true},
    {reserved::kConfirmNames, kDiscover},
};

const OwnHandler* FindOwn(HandlerId handler, std::string_view subroute) {
  if (!handler.of_library()) return nullptr;
  // Rules can't deny members this action, which the revival of actors depends on.
  static constexpr OwnHandler kLostActors{reserved::kStartActor, kDiscover};
  if (handler == kLostActors.id && subroute == reserved::kLostActorsSubroute) return &kLostActors;
  if (!subroute.empty()) return nullptr;
  for (const OwnHandler& own : kOwnHandlers) {
    if (own.id == handler) return &own;
  }
  return nullptr;
}

}  // namespace

class OutcomeReport::Observers {
 public:
  explicit Observers(std::vector<InterceptedCall::Observer> all) : all_(std::move(all)) {}
  ~Observers() { Notify(absl::CancelledError("the call was dropped")); }

  void Notify(const absl::Status& outcome) {
    if (notified_.exchange(true)) return;
    for (; !all_.empty(); all_.pop_back()) RunCallback(nullptr, [&] { all_.back()(outcome); });
  }

 private:
  std::vector<InterceptedCall::Observer> all_;
  std::atomic<bool> notified_{false};
};

OutcomeReport::OutcomeReport(std::vector<InterceptedCall::Observer> observers) {
  std::erase(observers, nullptr);
  if (!observers.empty()) observers_ = std::make_shared<Observers>(std::move(observers));
}

void OutcomeReport::Notify(const absl::Status& outcome) const { observers_->Notify(outcome); }

absl::StatusOr<OutcomeReport> InterceptorChain::Run(InterceptedCall& call) const {
  for (const Interceptor& interceptor : interceptors_) {
    const absl::Status verdict = RunHandler([&] { return interceptor(call); });
    if (verdict.ok()) continue;
    AuditRefusal(call, verdict);
    OutcomeReport(std::move(call.observers_)).Send(verdict);
    return verdict;
  }
  if (audit_.admitted != nullptr) audit_.admitted(call).IgnoreError();
  return OutcomeReport(std::move(call.observers_));
}

CallRoute RouteOf(CallRoute::Kind kind, HandlerId handler, std::string_view subroute) {
  const OwnHandler* const own = FindOwn(handler, subroute);
  return {kind, handler, subroute, own != nullptr ? own->action : kCall};
}

bool IsInterceptedInHandler(HandlerId handler, std::string_view subroute) {
  const OwnHandler* const own = FindOwn(handler, subroute);
  return own != nullptr && own->in_handler;
}

std::optional<CallRoute> RouteOfOpenStream(const RequestContext& context) {
  CallRoute route = RouteOf(CallRoute::Kind::kStream, context.handler(), context.subroute());
  const OwnHandler* const own = FindOwn(context.handler(), context.subroute());
  if (own == nullptr || !own->in_handler) return route;
  if (own->kind != CallRoute::Kind::kStream) return std::nullopt;
  route.target = context.target();
  return route;
}

absl::StatusOr<OutcomeReport> InterceptInHandler(const RequestContext& context, CallAction action,
                                                 std::string_view target,
                                                 std::string_view message_type) {
  if (context.interceptors() == nullptr) return OutcomeReport();
  const OwnHandler* const own = FindOwn(context.handler(), context.subroute());
  const CallRoute::Kind kind = own != nullptr ? own->kind : CallRoute::Kind::kRequest;
  if (kind == CallRoute::Kind::kStream) context.set_target(target);
  InterceptedCall call(context.caller(),
                       {kind, context.handler(), context.subroute(), action, target, message_type},
                       context.meta());
  return context.interceptors()->Run(call);
}

}  // namespace grid::internal
