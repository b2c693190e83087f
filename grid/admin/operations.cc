#include "grid/admin/operations.h"

#include <chrono>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::tools {
namespace {

// For another member's answer: longer than an actor may take to stop.
constexpr std::chrono::seconds kForwarded{60};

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

}  // namespace

Operations::Operations(const Node& node, LeveledLog& log, std::shared_ptr<Authenticator> tokens)
    : node_(node),
      has_cluster_(node.Stats().membership.has_value()),
      log_(log),
      tokens_(std::move(tokens)) {}

absl::Status Operations::Serve(Reloader& reloader) const {
  absl::Status status = kOperate.Register(
      node_.manager(), [this](const Operation& operation, RequestContext& context) {
        return Answer(operation, context);
      });
  status.Update(
      kReload.Register(node_.manager(), [&reloader](const NoPayload&, RequestContext& context) {
        return internal::Intercepted(context, CallAction::kReload, "", [&] {
          return reloader.Reload("reload by " + context.caller().host);
        });
      }));
  return status;
}

absl::Status Operations::CheckToken(std::string_view token) const {
  if (tokens_ == nullptr) {
    return absl::PermissionDeniedError(node_.name() + " has no --admin-token-file");
  }
  if (tokens_->CheckToken(token, "").ok()) return absl::OkStatus();
  return absl::PermissionDeniedError("wrong admin token for " + node_.name());
}

Operations::Outcome Operations::Answer(const Operation& operation,
                                       const RequestContext& context) const {
  const CallAction action = ActionOf(operation);
  const std::string target = action == CallAction::kMembers
                                 ? absl::StrCat(operation.what, " ", operation.argument)
                                 : operation.argument;
  const auto report = internal::InterceptInHandler(context, action, target);
  if (!report.ok()) co_return report.status();
  const bool needs_token = !context.caller().IsMemberOrOperator() && operation.what != "log-level";
  const absl::Status allowed = needs_token ? CheckToken(operation.token) : absl::OkStatus();
  Outcome outcome = allowed.ok() ? Perform(operation) : Refusal(allowed);
  absl::StatusOr<Operated> done = co_await std::move(outcome);
  report->Send(done.status());
  co_return done;
}

// The audit log has only operations that arrive over a connection, and another member knows only this
// node as their caller.
Operations::Outcome Operations::PerformAt(std::string member, Operation operation,
                                          std::string who) const {
  const Connection other = node_.manager().Connection(member);
  Outcome outcome = member == node_.name()
                        ? Perform(operation)
                        : kOperate.Call(other, operation, {.timeout = kForwarded});
  absl::StatusOr<Operated> done = co_await std::move(outcome);
  if (ActionOf(operation) != CallAction::kStatus) {
    const char* const space = operation.argument.empty() ? "" : " ";
    log_.Record(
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
  if (!has_cluster_) {
    return Refusal(
        absl::FailedPreconditionError("--directory none: there are no members or actors"));
  }
  if (what == "drain") return Drain();
  if (what == "stop") return Stop(operation.argument);
  if (what == "add" || what == "remove") return List(operation.argument, what == "add");
  return Refusal(absl::InvalidArgumentError(
      "operations are log-level, disconnect, drain, stop, add and remove"));
}

Operations::Outcome Operations::SetLogLevel(const std::string& level) const {
  for (const auto& [name, value] : LogLevels()) {
    if (name == level) log_.SetLevel(value);
    if (name == level || (level.empty() && value == log_.level()))
      co_return Said("log level " + name);
  }
  co_return absl::InvalidArgumentError("levels are debug, info, warning and error");
}

Operations::Outcome Operations::Disconnect(const std::string& connection) const {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(connection, &number)) {
    co_return absl::InvalidArgumentError("expected the number of a connection");
  }
  if (absl::Status closed = node_.manager().Disconnect(number); !closed.ok()) co_return closed;
  co_return Said(absl::StrCat("connection ", number, " closed"));
}

Operations::Outcome Operations::Drain() const {
  const absl::StatusOr<uint64_t> marked = co_await node_.drain().Drain();
  if (!marked.ok()) co_return marked.status();
  Operated done = Said(absl::StrCat("is draining, with its ", *marked, " actors"));
  done.actors = *marked;
  co_return done;
}

Operations::Outcome Operations::Stop(const std::string& actor) const {
  const absl::StatusOr<Name> name = Name::Parse(actor);
  if (!name.ok()) co_return name.status();
  const StopRequest request{.name = *name, .member = node_.name()};
  const absl::StatusOr<StopResult> stopped = co_await node_.starter().Stop(request);
  if (!stopped.ok()) co_return stopped.status();
  co_return Said(actor + (stopped->killed ? " killed" : " stopped"));
}

Operations::Outcome Operations::List(const std::string& member, bool listed) const {
  auto listing = listed ? node_.gossip().Add(member) : node_.gossip().Remove(member);
  const absl::Status status = co_await std::move(listing);
  if (!status.ok()) co_return status;
  co_return Said(member + (listed ? " added" : " removed"));
}

}  // namespace grid::tools
