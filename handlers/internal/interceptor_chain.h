// InterceptorChain: runs the interceptors of one side of a manager for a call.
// OutcomeReport: passes the outcome of that call on to their observers.
//
//   InterceptedCall call(caller, route, meta);
//   absl::StatusOr<OutcomeReport> report = chain.Run(call);
//   if (!report.ok()) return Refuse(report.status());
//   ... report->Send(outcome);
//
// Any thread.
#ifndef GRID_HANDLERS_INTERNAL_INTERCEPTOR_CHAIN_H_
#define GRID_HANDLERS_INTERNAL_INTERCEPTOR_CHAIN_H_

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "handlers/interceptor.h"
#include "handlers/internal/status_in.h"

namespace grid::internal {

// Copies share one report. If the last copy is destroyed before Send, the outcome is kCancelled.
class OutcomeReport {
 public:
  OutcomeReport() = default;
  explicit OutcomeReport(std::vector<InterceptedCall::Observer> observers);

  // False if no interceptor observes the outcome.
  explicit operator bool() const { return observers_ != nullptr; }
  // Only the first call has an effect.
  void Send(const absl::Status& outcome) const {
    if (observers_ != nullptr) [[unlikely]] {
      Notify(outcome);
    }
  }

 private:
  class Observers;
  void Notify(const absl::Status& outcome) const;

  std::shared_ptr<Observers> observers_;
};

class InterceptorChain {
 public:
  // The manager's own part in a server's chain. Both functions may be null.
  struct Audit {
    Interceptor admitted = {};  // runs last
    std::function<void(const InterceptedCall&, const absl::Status&)> refused = {};
  };

  InterceptorChain(std::vector<Interceptor> interceptors, Audit audit)
      : interceptors_(std::move(interceptors)), audit_(std::move(audit)) {}

  // True if the program has no interceptors. Calls that the audit ignores can then skip Run.
  bool empty() const { return interceptors_.empty(); }
  // An error is the refusal, which the observers have been sent.
  absl::StatusOr<OutcomeReport> Run(InterceptedCall& call) const;
  void AuditRefusal(const InterceptedCall& call, const absl::Status& why) const {
    if (audit_.refused != nullptr) audit_.refused(call, why);
  }

 private:
  const std::vector<Interceptor> interceptors_;
  const Audit audit_;
};

// The route of a request or a stream, with the usual action of its handler.
CallRoute RouteOf(CallRoute::Kind kind, HandlerId handler, std::string_view subroute);

// The route under which a served stream was admitted. Nothing if its messages are intercepted.
std::optional<CallRoute> RouteOfOpenStream(const RequestContext& context);

// True for the library's handlers whose action, target or outcome is in a payload. A server does
// not intercept their calls, because these handlers do it themselves, with InterceptInHandler.
bool IsInterceptedInHandler(HandlerId handler, std::string_view subroute);
absl::StatusOr<OutcomeReport> InterceptInHandler(const RequestContext& context, CallAction action,
                                                 std::string_view target = {},
                                                 std::string_view message_type = {});

// InterceptInHandler around `serve`, which returns a status or a StatusOr.
template <typename Serve>
auto Intercepted(const RequestContext& context, CallAction action, std::string_view target,
                 Serve serve, std::string_view message_type = {}) -> decltype(serve()) {
  const absl::StatusOr<OutcomeReport> report =
      InterceptInHandler(context, action, target, message_type);
  if (!report.ok()) return report.status();
  auto result = serve();
  report->Send(StatusIn(result));
  return result;
}

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_INTERCEPTOR_CHAIN_H_
