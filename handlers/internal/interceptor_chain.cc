#include "handlers/internal/interceptor_chain.h"

#include <atomic>

#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

using enum CallAction;

struct OwnHandler {
  int id;
  CallAction action;
  bool in_handler = false;  // IsInterceptedInHandler
  CallRoute::Kind kind = CallRoute::Kind::kRequest;
};

// grid/docs/protocol.md describes these handlers.
constexpr OwnHandler kOwnHandlers[] = {
    {224, kDiscover},  // renew a lease
    {225, kRegister},  // register a name
    {226, kRegister},  // change its attributes
    {227, kRegister},  // release it
    {228, kDiscover},  // end a lease
    {229, kDiscover},  // watch names
    {230, kFlush, true},
    {231, kSend, true},  // to one actor
    {232, kStart, true},
    {233, kStop, true},
    {234, kSend, true},  // to several actors
    {235, kDrain, true},
    {236, kStart, true},     // in a process of its own
    {237, kRegister},        // re-register names
    {238, kDiscover, true},  // describe the cluster, or join it
    {240, kDiscover},        // vote, or name the leader
    {241, kDiscover},        // gossip
    {242, kDiscover},        // probe a member
    {243, kMembers, true},
    {244, kStatus},  // members and shared values
    {245, kSubscribe, true, CallRoute::Kind::kStream},
    {246, kStatus},  // reports of members
    {247, kTrace},
    {248, kLogLevel, true},  // any operation of gridnode
    {249, kReload, true},
    {250, kStatus},        // list handlers
    {251, kStatus, true},  // list connections, or close one
};

const OwnHandler* FindOwn(HandlerId handler, std::string_view subroute) {
  const int id = handler.value();
  if (id < HandlerId::kFirstOwn || id > HandlerId::kLastOwn || !subroute.empty()) return nullptr;
  for (const OwnHandler& own : kOwnHandlers) {
    if (own.id == id) return &own;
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
  if (!observers.empty()) observers_ = std::make_shared<Observers>(std::move(observers));
}

void OutcomeReport::Notify(const absl::Status& outcome) const { observers_->Notify(outcome); }

absl::StatusOr<OutcomeReport> InterceptorChain::Run(InterceptedCall& call) const {
  for (const Interceptor& interceptor : interceptors_) {
    const absl::Status verdict = RunHandler([&] { return interceptor(call); });
    if (verdict.ok()) continue;
    if (audit_.refused != nullptr) audit_.refused(call, verdict);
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

absl::StatusOr<OutcomeReport> InterceptInHandler(const RequestContext& context, CallAction action,
                                                 std::string_view target) {
  if (context.interceptors() == nullptr) return OutcomeReport();
  const OwnHandler* const own = FindOwn(context.handler(), context.subroute());
  const CallRoute::Kind kind = own != nullptr ? own->kind : CallRoute::Kind::kRequest;
  InterceptedCall call(context.caller(),
                       {kind, context.handler(), context.subroute(), action, target},
                       context.meta());
  return context.interceptors()->Run(call);
}

}  // namespace grid::internal
