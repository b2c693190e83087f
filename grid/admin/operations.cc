#include "grid/admin/operations.h"

#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/with_timeout.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::admin {
namespace {

// For another member's answer: longer than an actor may take to stop.
constexpr std::chrono::seconds kForwarded{60};
// From the kill of an actor to the release of its name.
constexpr std::chrono::seconds kTimeToEnd{3};

Operated Said(std::string text) { return {.said = {std::move(text)}}; }
Operations::Outcome Refusal(absl::Status why) { co_return why; }

// An unknown operation is refused later.
CallAction ActionOf(const Operation& operation) {
  const std::string& what = operation.what;
  if (what == "drain") return CallAction::kDrain;
  if (what == "stop") return CallAction::kStop;
  if (what == "add" || what == "remove") return CallAction::kMembers;
  if (what == "disconnect") return CallAction::kDisconnect;
  return what == "log-level" && !operation.argument.empty() ? CallAction::kLogLevel
                                                            : CallAction::kStatus;
}

Operations::Outcome ListInFlight(Manager& manager, internal::ReportsQuestion question) {
  Operated done;
  done.reports = co_await internal::ReportCallsInFlight(manager, question);
  co_return done;
}

Operations::Outcome Drain(const Node& node) {
  const absl::StatusOr<uint64_t> marked = co_await node.drain().Drain();
  if (!marked.ok()) co_return marked.status();
  Operated done = Said(absl::StrCat("is draining, with its ", *marked, " actors"));
  done.actors = *marked;
  co_return done;
}

// Returns the actor with this name, or nothing if it does not run on this member.
std::optional<internal::LocalActor> FindActor(const Node& node, const Name& name) {
  for (internal::LocalActor& actor :
       internal::SystemCore::Of(node.actors()).ActorsUnder(*Path::Parse(name.text()))) {
    if (actor.target.name == name) return std::move(actor);
  }
  return std::nullopt;
}

Operations::Outcome Stop(const Node& node, const std::string& actor) {
  const absl::StatusOr<Name> name = Name::Parse(actor);
  if (!name.ok()) co_return name.status();
  const std::optional<internal::LocalActor> before = FindActor(node, *name);
  const char* const returns =
      before.has_value() && before->supervised ? "; its supervisor will start it again" : "";
  const StopRequest request{.name = *name, .member = node.name()};
  // A kill can't interrupt a plain handler, so respond soon after it in any case.
  const absl::StatusOr<StopResult> stopped =
      co_await WithTimeout(request.limit + kTimeToEnd, node.starter().Stop(request));
  if (stopped.ok() && !stopped->killed) co_return Said(absl::StrCat(actor, " stopped", returns));
  const std::string killed =
      actor + " was killed before it had stopped; its queued messages were dropped";
  if (stopped.ok()) co_return absl::DataLossError(killed + returns);
  if (!absl::IsDeadlineExceeded(stopped.status())) {
    // Remove the member's name, because the caller knows it.
    const absl::string_view cause =
        absl::StripPrefix(stopped.status().message(), absl::StrCat("at ", node.name(), ": "));
    co_return absl::Status(stopped.status().code(), absl::StrCat(cause, returns));
  }
  if (!FindActor(node, *name).has_value()) {
    co_return absl::DeadlineExceededError(
        actor + " has ended, but the directory has not released its name yet");
  }
  co_return absl::DataLossError(
      absl::StrCat(killed, "; it keeps its name until its running handler returns", returns));
}

Operations::Outcome List(const Node& node, const std::string& member, bool listed) {
  auto listing = listed ? node.gossip().Add(member) : node.gossip().Remove(member);
  const absl::Status status = co_await std::move(listing);
  if (!status.ok()) co_return status;
  co_return Said(member + (listed ? " added" : " removed"));
}

}  // namespace

Operations::Operations(const Subject& subject, std::shared_ptr<LeveledLog> log,
                       std::shared_ptr<Authenticator> tokens, decltype(AdminOptions::reload) reload)
    : subject_(subject),
      log_(std::move(log)),
      tokens_(std::move(tokens)),
      reload_(std::move(reload)) {}

absl::Status Operations::Serve() {
  const auto self = shared_from_this();
  absl::Status status = kOperate.Register(
      subject_.manager(), [self](const Operation& operation, RequestContext& context) {
        return self->Answer(operation, context);
      });
  status.Update(
      kReload.Register(subject_.manager(), [self](const NoPayload&, RequestContext& context) {
        return internal::Intercepted(
            context, CallAction::kReload, "", [&]() -> absl::StatusOr<Operated> {
              const absl::Status allowed =
                  internal::CoreAccess::Of(self->subject_.manager())
                      ->CheckMayAdminister(context.caller(), CallAction::kReload);
              if (!allowed.ok()) return allowed;
              return self->Reload("reload by " + context.caller().host);
            });
      }));
  return status;
}

void Operations::Close() {
  std::lock_guard lock(reload_mutex_);
  reload_ = nullptr;
}

absl::StatusOr<Operated> Operations::Reload(const std::string& cause) {
  std::lock_guard lock(reload_mutex_);
  if (reload_ == nullptr) {
    return absl::FailedPreconditionError(
        "this server has nothing to reload: AdminOptions::reload is not set");
  }
  absl::StatusOr<std::vector<std::string>> said = reload_(cause);
  if (!said.ok()) return said.status();
  return Operated{.said = *std::move(said)};
}

absl::Status Operations::CheckToken(std::string_view token) const {
  if (tokens_ == nullptr) {
    return absl::PermissionDeniedError(subject_.name() + " has no --admin-token-file");
  }
  if (tokens_->CheckToken(token, "").ok()) return absl::OkStatus();
  return absl::PermissionDeniedError("wrong admin token for " + subject_.name());
}

absl::Status Operations::CheckConsoleToken(std::string_view token, const std::string& from) const {
  absl::Status allowed = CheckToken(token);
  if (allowed.ok()) return allowed;
  const auto core = internal::CoreAccess::Of(subject_.manager());
  core->acceptor().CountRefused("bad-admin-token");
  const std::lock_guard lock(refusals_mutex_);
  // Each connection has another port.
  if (refusals_.Due(from.substr(0, from.rfind(':')), core->context().clock->Now())) {
    core->context().options.audit_log->Log(
        LogLevel::kWarning, absl::StrCat("an operation, requested by the console at ", from,
                                         ": refused: ", allowed.message()));
  }
  return allowed;
}

absl::Status Operations::CheckCaller(const Operation& operation, const Caller& caller) const {
  if (caller.IsMemberOrOperator()) return absl::OkStatus();
  if (operation.what != "log-level") return CheckToken(operation.token);
  if (operation.argument.empty()) return absl::OkStatus();
  return internal::CoreAccess::Of(subject_.manager())
      ->CheckMayAdminister(caller, CallAction::kLogLevel);
}

Operations::Outcome Operations::Answer(const Operation& operation,
                                       const RequestContext& context) const {
  const CallAction action = ActionOf(operation);
  const std::string target = action == CallAction::kMembers
                                 ? absl::StrCat(operation.what, " ", operation.argument)
                                 : operation.argument;
  const auto report = internal::InterceptInHandler(context, action, target);
  if (!report.ok()) co_return report.status();
  const absl::Status allowed = CheckCaller(operation, context.caller());
  Outcome outcome = allowed.ok() ? Perform(operation) : Refusal(allowed);
  absl::StatusOr<Operated> done = co_await std::move(outcome);
  report->Send(done.status());
  co_return done;
}

// The interceptors that write the audit log see only operations that arrive over a connection, and
// another member knows only this node as their caller. So the line is written here.
Operations::Outcome Operations::PerformAt(std::string member, Operation operation,
                                          std::string who) const {
  const Connection other = subject_.manager().Connection(member);
  Outcome outcome = member == subject_.name()
                        ? Perform(operation)
                        : kOperate.Call(other, operation, {.timeout = kForwarded});
  absl::StatusOr<Operated> done = co_await std::move(outcome);
  if (ActionOf(operation) != CallAction::kStatus) {
    const char* const space = operation.argument.empty() ? "" : " ";
    const auto core = internal::CoreAccess::Of(subject_.manager());
    core->context().options.audit_log->Log(
        LogLevel::kInfo,
        absl::StrCat(operation.what, space, operation.argument, " at ", member, ", requested by ",
                     who, done.ok() ? ": done" : ": failed: ", done.status().message()));
  }
  co_return done;
}

Operations::Outcome Operations::Perform(const Operation& operation) const {
  const std::string& what = operation.what;
  if (what == "log-level") return SetLogLevel(operation.argument);
  if (what == "disconnect") return Disconnect(operation.argument);
  if (what == "calls") return ListInFlight(subject_.manager(), operation.question);
  const Node* const node = subject_.member();
  if (node == nullptr) {
    return Refusal(absl::FailedPreconditionError(
        "there are no members or actors: this node has no directory (--directory none)"));
  }
  if (what == "drain") return Drain(*node);
  if (what == "stop") return Stop(*node, operation.argument);
  if (what == "add" || what == "remove") return List(*node, operation.argument, what == "add");
  return Refusal(absl::InvalidArgumentError(
      "operations are log-level, disconnect, calls, drain, stop, add and remove"));
}

Operations::Outcome Operations::SetLogLevel(const std::string& level) const {
  if (log_ == nullptr) {
    co_return absl::FailedPreconditionError(
        "this server's log level is fixed: AdminOptions::log is not set");
  }
  for (const auto& [name, value] : LogLevels()) {
    if (name == level) log_->SetLevel(value);
    if (name == level || (level.empty() && value == log_->level()))
      co_return Said("log level " + name);
  }
  co_return absl::InvalidArgumentError("levels are debug, info, warning and error");
}

Operations::Outcome Operations::Disconnect(const std::string& connection) const {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(connection, &number)) {
    co_return absl::InvalidArgumentError("expected the number of a connection");
  }
  if (absl::Status closed = subject_.manager().Disconnect(number); !closed.ok()) co_return closed;
  co_return Said(absl::StrCat("connection ", number, " closed"));
}

}  // namespace grid::admin
