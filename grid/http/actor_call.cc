// POST /actor/NAME/MESSAGE: a call to an actor, on whichever member it runs.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "grid/http/gateway.h"
#include "grid/http/http_error.h"
#include "grid/node.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/sleep.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// For asking one member. The next one is asked after that.
constexpr std::chrono::milliseconds kSignatureTimeout{2'000};
constexpr std::chrono::milliseconds kLookForHostsEvery{100};

Converters ConvertersForAnyValue() {
  return std::make_shared<const SignatureJson>(SignatureJson{
      .request = JsonConverter::ForAnyValue(), .response = JsonConverter::ForAnyValue()});
}

absl::StatusOr<Converters> ConvertersOf(absl::StatusOr<OfferedHandlers> offered) {
  if (!offered.ok()) return offered.status();
  if (!offered->signature.has_value()) return ConvertersForAnyValue();
  absl::StatusOr<SignatureJson> made = SignatureJson::Make(*std::move(offered->signature));
  if (!made.ok()) return made.status();
  return std::make_shared<const SignatureJson>(*std::move(made));
}

// Asks the members that host the kind, so that a call has the same JSON at every member. Null if
// there is none. Sets `unavailable` if one of them could not be reached.
asio::awaitable<absl::StatusOr<Converters>> AskForConverters(const HttpCall& call,
                                                             const Name& actor, TimePoint deadline,
                                                             bool* unavailable) {
  const SignatureQuery query{.actor = actor.text(), .message = call.request.message_type};
  const RequestOptions options{.timeout = kSignatureTimeout, .deadline = deadline};
  const auto view = call.gateway.node()->members().View();
  const std::vector<const Member*> hosts = HostsOfKind(*view, actor);
  RemoteConverters& cache = call.gateway.remote_converters();
  for (const Member* host : hosts) {
    if (Converters cached = cache.Find(*host, actor, query.message)) co_return cached;
  }
  absl::Status failure;
  for (const Member* host : hosts) {
    const Connection member(call.core.FindOrMissing(host->name));
    absl::StatusOr<OfferedHandlers> offered =
        co_await kOfferedSignature.Call(member, query, options);
    const absl::StatusOr<Converters> converters = ConvertersOf(std::move(offered));
    if (converters.ok()) {
      cache.Add(*host, actor, query.message, *converters);
      co_return converters;
    }
    if (absl::IsUnavailable(converters.status())) *unavailable = true;
    failure = absl::UnavailableError(absl::StrCat("can't get the fields of the message from ",
                                                  host->name, ": ", converters.status().message()));
    if (call.connection.closed()) break;
  }
  if (failure.ok()) co_return Converters();
  co_return NotSent(failure);
}

// Without a host of the kind, the message must not be converted by guessing: the call would wait for a host,
// and deliver the guess. Only an actor that runs without any kind has no schema to wait for.
asio::awaitable<absl::StatusOr<Converters>> AwaitConverters(const HttpCall& call, const Name& actor,
                                                            TimePoint deadline) {
  const Node& node = *call.gateway.node();
  Clock& clock = *call.core.context().clock;
  const TimePoint hand_over = clock.Now() + CallPolicy().hand_over;
  const Selector selector = Selector::Of({actor});
  for (;;) {
    bool expected = false;
    absl::StatusOr<Converters> converters =
        co_await AskForConverters(call, actor, deadline, &expected);
    if (converters.ok() && *converters != nullptr) co_return converters;
    const auto view = node.members().View();
    const auto is_absent = [](const Member& member) { return member.state != MemberState::kUp; };
    const auto hosts = [&](const Member& member) { return !HostedKind(member, actor).empty(); };
    expected = expected || absl::c_any_of(view->members, is_absent);
    absl::Status failure = converters.status();
    if (failure.ok()) {
      const absl::StatusOr<Resolution> found =
          co_await node.directory().Resolve(selector, kSignatureTimeout);
      const bool runs = found.ok() && !found->entries.empty();
      const Member* const holder = runs ? view->Find(found->entries.front().member) : nullptr;
      if (holder != nullptr && !hosts(*holder)) co_return ConvertersForAnyValue();
      const bool unknown =
          found.ok() && found->complete && !runs && absl::c_none_of(view->members, hosts);
      expected = expected || !unknown;
      failure = {unknown ? absl::StatusCode::kNotFound : absl::StatusCode::kUnavailable,
                 absl::StrCat("no member that is up runs ", actor.text(), " or hosts its kind")};
    }
    if (!expected || call.connection.closed() ||
        clock.Now() + kLookForHostsEvery >= std::min(deadline, hand_over)) {
      co_return NotSent(failure);
    }
    (co_await Sleep(kLookForHostsEvery)).IgnoreError();
  }
}

// The rules of the actor's member decide. They can be asked first only if that is sure to be this one.
bool RunsOnlyHere(const Node& node, const Name& actor) {
  return absl::c_all_of(node.members().View()->members, [&](const Member& member) {
    return HostedKind(member, actor).empty() != (member.name == node.members().self());
  });
}

asio::awaitable<absl::StatusOr<Converters>> FindConverters(const HttpCall& call, const Name& actor,
                                                           TimePoint deadline) {
  const std::shared_ptr<const KindTable> kinds = HostedKindsOf(*call.gateway.node());
  const Kind* const kind = kinds->Find(actor);
  if (kind == nullptr) co_return co_await AwaitConverters(call, actor, deadline);
  for (const DeclaredMessage& message : kind->messages) {
    if (message.name() == call.request.message_type) {
      co_return call.gateway.ConvertersFor(message.schemas());
    }
  }
  co_return ConvertersForAnyValue();
}

absl::StatusOr<Name> CheckActorCall(const HttpCall& call) {
  const Node* const node = call.gateway.node();
  if (node == nullptr || !node->HasDirectory()) {
    return Refused(
        absl::UnimplementedError(node == nullptr ? "there are no actors: EnableHttpCalls got a "
                                                   "Manager and no Node, so it has no directory"
                                                 : "this node has no directory, and so no actors"),
        boost::beast::http::status::not_found);
  }
  // Any other client would have to find the actor by itself.
  const absl::Status may_discover = call.core.context().CheckRules(
      *call.client.caller(), RouteOf(CallRoute::Kind::kStream, reserved::kWatchNames, ""));
  if (!may_discover.ok()) return NotSent(may_discover);
  absl::StatusOr<Name> name = Name::Parse(call.request.name);
  if (name.ok()) return name;
  return NotSent(absl::InvalidArgumentError(
      absl::StrCat("the path must be /actor/NAME/MESSAGE: ", name.status().message())));
}

}  // namespace

asio::awaitable<absl::Status> CallActor(const HttpCall& call) {
  const absl::StatusOr<Name> actor = CheckActorCall(call);
  if (!actor.ok()) co_return actor.status();
  const Activity share = call.core.program_calls();
  if (share == nullptr) {
    co_return NotSent(absl::UnavailableError(kHostDrains));
  }
  CallPolicy policy;
  if (call.request.timeout.count() != 0) policy.deadline = call.request.timeout;
  Inheritance parent = call.ForNestedCall();
  parent.deadline = call.core.context().clock->Now() + policy.deadline;

  const CallRoute route{.kind = CallRoute::Kind::kActorMessage,
                        .handler = reserved::kDeliver,
                        .action = CallAction::kSend,
                        .target = actor->text(),
                        .message_type = call.request.message_type};
  if (RunsOnlyHere(*call.gateway.node(), *actor)) {
    if (absl::Status allowed = call.CheckRules(route); !allowed.ok()) co_return allowed;
  }
  const absl::StatusOr<Converters> converters =
      co_await FindConverters(call, *actor, parent.deadline);
  if (!converters.ok()) co_return converters.status();
  absl::StatusOr<Buffer> payload = co_await call.DecodeBody((*converters)->request);
  if (!payload.ok()) {
    // A caller that the rules deny learns nothing about the fields.
    const absl::Status allowed = call.CheckRules(route);
    co_return allowed.ok() ? call.RefuseBody(payload.status()) : allowed;
  }

  const Recipients to = call.gateway.node()->To(actor->text(), policy);
  const auto start = [&](CallCompletion done) {
    StartForwardedCall(to, {call.client.caller(), call.request.metadata, call.request.message_type},
                       payload->view(), parent, std::move(done));
  };
  auto running = Initiate<const asio::use_awaitable_t<>, RawResult>(asio::use_awaitable, start);
  RawResult result = co_await std::move(running);
  if (!result.answer.ok()) co_return result.answer.status();
  result.Unborrow();
  co_return co_await call.Respond((*converters)->response, *result.answer);
}

}  // namespace grid::internal
