// Messages to actors and topics, starts and stops of actors, and the list of names.
#include "grid/python/native/owned_node.h"

#include <set>

#include "grid/actor/internal/foreign_hook.h"
#include "grid/actor/placement.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/python/native/encoded.h"

namespace grid::python {
namespace {

using OptionalText = std::optional<std::string>;

// The library needs the names of types forever, so keep each one. The GIL guards the set.
MessageType<Encoded, Encoded> TypeNamed(const std::string& name) {
  static auto& names = *new std::set<std::string>();
  if (name.empty() || name.size() > kMaxMessageTypeBytes)
    Raise(PyExc_ValueError, "message: expected a name of 1 to 255 bytes");
  if (names.size() >= 65'536 && !names.contains(name))
    Check(absl::ResourceExhaustedError("too many types of message: the limit is 65536"));
  return MessageType<Encoded, Encoded>(*names.insert(name).first);
}

// Selects the actor `name`, or those `below` it. `timed`: a timeout replaces the policy's deadline.
std::shared_ptr<Recipients> NewRecipients(const NodeHandle& node, const std::string& name,
                                          bool below, const OptionalText& key,
                                          const std::string& text, bool all, bool timed) {
  CallPolicy policy = text.empty() ? CallPolicy() : Checked(CallPolicy::Parse(text));
  if (timed) policy.deadline = kMaxTime;
  const Routing one = key.has_value() ? Routing::Hash(*key) : Routing::RoundRobin();
  const Selector selector = below ? Selector::Under(Checked(Path::Parse(name)))
                                  : Selector::Of({Checked(Name::Parse(name))});
  return std::make_shared<Recipients>(node->To(selector, all ? Routing::All() : one, policy));
}

CancelHandle Deliver(ReplyTo reply, const std::shared_ptr<Recipients>& recipients,
                     const std::string& how, const std::string& type, const Borrowed& value,
                     Deadline deadline, OwnedMeta meta) {
  const auto answered = [reply](const absl::StatusOr<Answer<Encoded>>& answer) {
    answer.ok() ? reply(Buffer::CopyOf(answer->value.incoming)) : reply(answer.status());
  };
  const auto gathered = [reply](const GatherResults<Encoded>& results) {
    std::vector<std::pair<std::string, absl::StatusOr<Buffer>>> by_name;
    for (const auto& [target, result] : results) {
      result.ok() ? by_name.emplace_back(target.name.text(), Buffer::CopyOf(result->incoming))
                  : by_name.emplace_back(target.name.text(), result.status());
    }
    results.status().ok() ? reply(std::move(by_name)) : reply(results.status());
  };
  const CallControl control{deadline, std::move(meta)};
  const Recipients to = recipients->With(control);
  if (how == "call") to.Call(TypeNamed(type), Encoded{value.view()}, answered);
  if (how == "send") to.Send(TypeNamed(type), Encoded{value.view()}, reply);
  if (how == "gather") to.GatherAll(TypeNamed(type), Encoded{value.view()}, gathered);
  return control.cancellation;
}

void Publish(ReplyTo reply, const NodeHandle& node, const std::string& topic,
             const std::string& type, const Borrowed& value, uint64_t hook_epoch) {
  internal::RunAsHook(hook_epoch, [&] {
    node->Topic(topic).Send(TypeNamed(type), Encoded{value.view()}, std::move(reply));
  });
}

// Returns the path of the actor's kind and a member that hosts it; both are empty if there is none.
std::pair<std::string, std::string> FindKind(const NodeHandle& node, const std::string& actor) {
  const absl::StatusOr<Name> name = Name::Parse(actor);
  const auto view = node->WithDirectory().members().View();
  const auto hosts = name.ok() ? internal::HostsOfKind(*view, *name) : std::vector<const Member*>();
  if (hosts.empty()) return {};
  return {std::string(HostedKind(*hosts[0], *name)), hosts[0]->name};
}

void StartActor(ReplyTo reply, const NodeHandle& node, const std::string& name,
                const TextPairs& parameters, const OptionalText& placement, Period timeout) {
  StartRequest request{.name = Checked(Name::Parse(name))};
  request.policy.deadline = timeout;
  request.parameters.insert(parameters.begin(), parameters.end());
  if (placement.has_value()) request.placement = Checked(Placement::Parse(*placement));
  node->WithDirectory().starter().Start(std::move(request), [reply](const auto& started) {
    started.ok() ? reply(started->member) : reply(started.status());
  });
}

void StopActor(ReplyTo reply, const NodeHandle& node, const std::string& name,
               const std::string& member, Period limit) {
  StopRequest request{.name = Checked(Name::Parse(name)), .member = member};
  request.timeout = limit.count() == 0
                        ? kMaxTime
                        : std::min<Period>(request.timeout - request.limit + limit, kMaxTime);
  request.limit = limit;
  node->WithDirectory().starter().Stop(request, [reply, name](const auto& end) {
    if (!end.ok() || !end->killed) return reply(end.status());
    const absl::Status killed = absl::DataLossError(
        name + " was killed before it had stopped; its queued messages were dropped");
    reply(WithDelivery(killed, Delivery::kExecuted));
  });
}

void ListNames(ReplyTo reply, const NodeHandle& node, const std::string& path) {
  const auto selector = Selector::Under(path.empty() ? Path::Root() : Checked(Path::Parse(path)));
  node->WithDirectory().directory().Resolve(selector, {}, [reply](const auto& found) {
    if (!found.ok()) return reply(found.status());
    TextPairs members;
    for (const Entry& entry : found->entries) members.emplace_back(entry.name.text(), entry.member);
    reply(std::move(members));
  });
}

[[maybe_unused]] const bool kMessageExports[] = {
    Export<NewRecipients>("recipients", "node", "name", "below", "key", "policy", "all", "timed"),
    Export<Deliver>("deliver", "reply", "to", "how", "message", "value", "end", "metadata"),
    Export<Publish>("publish", "reply", "node", "topic", "message", "value", "epoch"),
    Export<FindKind>("find_kind", "node", "name"),
    Export<StartActor>("start_actor", "reply", "node", "name", "parameters", "placement",
                       "timeout"),
    Export<StopActor>("stop_actor", "reply", "node", "name", "member", "limit"),
    Export<ListNames>("names", "reply", "node", "path")};

}  // namespace
}  // namespace grid::python
