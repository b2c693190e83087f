#include "tools/gridnode/operations.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tools/common/utf8.h"

namespace grid::tools {
namespace {

// For another member's answer: longer than an actor may take to stop.
constexpr std::chrono::seconds kForwarded{60};

Operated Said(std::string text) { return {.said = {std::move(text)}}; }
Operations::Outcome Refusal(absl::Status why) { co_return why; }

}  // namespace

Operations::Operations(const Node& node, LeveledLog& log, std::shared_ptr<Authenticator> tokens)
    : node_(node),
      has_cluster_(node.Stats().membership.has_value()),
      log_(log),
      tokens_(std::move(tokens)) {}

absl::Status Operations::Serve(Reloader& reloader) const {
  absl::Status status = kOperate.Register(
      node_.manager(), [this](const Operation& operation, RequestContext& context) {
        return Answer(operation, context.caller());
      });
  status.Update(
      kReload.Register(node_.manager(), [&reloader](const NoPayload&, RequestContext& context) {
        return reloader.Reload("reload by " + Printable(context.caller().host));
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

Operations::Outcome Operations::Answer(const Operation& operation, const Caller& caller) const {
  if (caller.is_client && operation.what != "log-level") {
    if (absl::Status allowed = CheckToken(operation.token); !allowed.ok()) return Refusal(allowed);
  }
  return Perform(operation, caller.host);
}

Operations::Outcome Operations::PerformAt(std::string member, Operation operation) const {
  const Connection other = node_.manager().Connection(member);
  Outcome outcome = member == node_.name()
                        ? Perform(operation, "the console")
                        : kOperate.Call(other, operation, {.timeout = kForwarded});
  co_return co_await std::move(outcome);
}

Operations::Outcome Operations::Perform(const Operation& operation, std::string who) const {
  absl::StatusOr<Operated> done = co_await Choose(operation);
  const bool only_asked = operation.what == "log-level" && operation.argument.empty();
  if (done.ok() && !only_asked) {
    log_.Record(LogLevel::kInfo,
                Printable(absl::StrCat("asked by ", who, ": ", done->said.front())));
  }
  co_return done;
}

Operations::Outcome Operations::Choose(const Operation& operation) const {
  const std::string& what = operation.what;
  if (what == "log-level") return SetLogLevel(operation.argument);
  if (!has_cluster_) {
    return Refusal(
        absl::FailedPreconditionError("--directory none: there are no members or actors"));
  }
  if (what == "drain") return Drain();
  if (what == "stop") return Stop(operation.argument);
  if (what == "add" || what == "remove") return List(operation.argument, what == "add");
  return Refusal(
      absl::InvalidArgumentError("operations are log-level, drain, stop, add and remove"));
}

Operations::Outcome Operations::SetLogLevel(const std::string& level) const {
  for (const auto& [name, value] : LogLevels()) {
    if (name == level) log_.SetLevel(value);
    if (name == level || (level.empty() && value == log_.level()))
      co_return Said("log level " + name);
  }
  co_return absl::InvalidArgumentError("levels are debug, info, warning and error");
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
