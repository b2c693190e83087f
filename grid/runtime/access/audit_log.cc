#include "grid/runtime/access/audit_log.h"

#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/log_limit.h"
#include "grid/base/text.h"
#include "grid/runtime/access/access_policy.h"

namespace grid::internal {
namespace {

// Longer targets are no names, and come from a caller that wants to fill the log.
constexpr size_t kMaxTargetBytes = 1024;

// Nothing: the action changes nothing. Members and messages start actors all the time.
std::optional<LogLevel> LevelOf(CallAction action, const Caller& caller) {
  using enum CallAction;
  switch (action) {
    case kActivate:
      return LogLevel::kDebug;
    case kStart:
      return caller.is_client ? LogLevel::kInfo : LogLevel::kDebug;
    case kStop:
    case kJoin:
    case kFlush:
    case kDrain:
    case kMembers:
    case kLogLevel:
    case kReload:
    case kDisconnect:
      return LogLevel::kInfo;
    default:
      return std::nullopt;
  }
}

// "stop shop/cart/1, requested by alice (client, certificate CN=alice, 10.0.0.9:4711)"
std::string Describe(const InterceptedCall& call) {
  const CallRoute& route = call.route();
  std::string text(CallActionName(route.action));
  if (route.action == CallAction::kCall) {
    const bool is_method = route.handler.fingerprint() != 0 && !route.handler.name().empty();
    absl::StrAppend(
        &text, " ",
        is_method ? std::string(route.handler.name()) : absl::StrCat(route.handler.value()));
  }
  if (!route.subroute.empty()) absl::StrAppend(&text, "/", Piece(route.subroute));
  if (!route.target.empty()) {
    absl::StrAppend(&text, " ", Piece(route.target.substr(0, kMaxTargetBytes)));
  }
  return absl::StrCat(text, ", requested by ", call.peer().Describe());
}

// The same for all calls of one caller with one action.
std::string KeyOf(const InterceptedCall& call) {
  const Caller& caller = call.peer();
  return absl::StrCat(Piece(CallActionName(call.route().action)), " ",
                      Piece(WithoutConnectionNumber(ProvenName(caller))));
}

class AuditLog {
 public:
  AuditLog(std::shared_ptr<LogSink> log, std::shared_ptr<Clock> clock)
      : log_(std::move(log)), clock_(std::move(clock)) {}

  void Ended(LogLevel level, const std::string& key, const std::string& call,
             const absl::Status& outcome) {
    if (outcome.ok()) return log_->Log(level, absl::StrCat(call, ": done"));
    if (!absl::IsPermissionDenied(outcome)) {
      return log_->Log(level, absl::StrCat(call, ": failed: ", outcome.message()));
    }
    if (IsRefusalDue(key)) Refused(call, outcome);
  }
  void Refused(const std::string& call, const absl::Status& why) {
    log_->Log(LogLevel::kWarning, absl::StrCat(call, ": refused: ", why.message()));
  }
  bool IsRefusalDue(const std::string& key) {
    const std::lock_guard lock(mutex_);
    return refusals_.Due(key, clock_->Now());
  }

 private:
  const std::shared_ptr<LogSink> log_;
  const std::shared_ptr<Clock> clock_;
  std::mutex mutex_;
  LogLimit refusals_ ABSL_GUARDED_BY(mutex_){std::chrono::minutes(1), 1000};
};

}  // namespace

void SetUpLogs(ManagerOptions* options) {
  std::shared_ptr<LogSink>& audit = options->audit_log;
  if (audit == nullptr)
    audit = options->log != nullptr ? options->log : SpdlogLog("grid", LogLevel::kInfo);
  audit = GuardedLog(audit);
  options->log = GuardedLog(options->log);
}

InterceptorChain::Audit MakeAuditLog(std::shared_ptr<LogSink> log, std::shared_ptr<Clock> clock) {
  const auto audit = std::make_shared<AuditLog>(std::move(log), std::move(clock));
  const auto admitted = [audit](InterceptedCall& call) {
    if (const std::optional<LogLevel> level = LevelOf(call.route().action, call.peer())) {
      call.OnOutcome([audit, level = *level, key = KeyOf(call), text = Describe(call)](
                         const absl::Status& outcome) { audit->Ended(level, key, text, outcome); });
    }
    return absl::OkStatus();
  };
  const auto refused = [audit](const InterceptedCall& call, const absl::Status& why) {
    if (audit->IsRefusalDue(KeyOf(call))) audit->Refused(Describe(call), why);
  };
  return {admitted, refused};
}

}  // namespace grid::internal
