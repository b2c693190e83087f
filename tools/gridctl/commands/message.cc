// gridctl send, ask, gather and pub: messages to actors.
#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/gather.h"
#include "grid/actor/publisher.h"
#include "grid/actor/recipients.h"
#include "grid/admin/settings/command_line.h"
#include "tools/common/demo_kinds.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"
#include "tools/gridctl/typed_payloads.h"

namespace grid {
namespace tools {
// A message or a response as it travels, whatever its format is.
struct EncodedValue {
  std::string bytes = {};
};
}  // namespace tools

template <>
struct Codec<tools::EncodedValue> {
  static absl::Status Encode(const tools::EncodedValue& value, Buffer& out) {
    out.Append(AsBytes(value.bytes));
    return absl::OkStatus();
  }
  static absl::Status Decode(BytesView bytes, tools::EncodedValue& value, const DecodeLimits&) {
    value.bytes = AsText(bytes);
    return absl::OkStatus();
  }
};
}  // namespace grid

namespace grid::tools {
namespace {

namespace asio = boost::asio;
namespace json = boost::json;

struct MessageFlags {
  ClientFlags client;
  std::string path;
  std::string message;
  std::string type = kDemoMessageName;
  std::string key;
  std::string routing;
  uint32_t first = 0;  // 0: not said
  std::string acknowledge = "processed";
  bool json = false;
  SchemaFlags schema;
};

// What a command sends, and how it reads the responses.
struct OutgoingMessage {
  absl::StatusOr<std::string> JsonOf(const EncodedValue& response) const {
    return payloads.DecodeResponse(Buffer::CopyOf(response.bytes));
  }

  MessageType<EncodedValue, EncodedValue> type;
  EncodedValue value;
  TypedPayloads payloads;
};

// Whom a command means, and how: what its flags say, checked.
struct Addressed {
  Selector selector;
  Routing routing;
  CallPolicy policy = {};
};

// How many targets a command has, unless its flags say otherwise.
enum class Targets { kOne, kAll, kSubscribers };

absl::StatusOr<Addressed> AddressOf(const MessageFlags& flags, Routing otherwise) {
  absl::StatusOr<Path> path = Path::Parse(flags.path);
  if (!path.ok()) return path.status();
  Addressed to{.selector = Selector::Under(*std::move(path)), .routing = std::move(otherwise)};
  if (!flags.key.empty()) to.routing = Routing::Hash(flags.key);
  if (flags.first > 0) to.routing = Routing::First(flags.first);
  if (!flags.routing.empty()) {
    absl::StatusOr<Routing> routing = Routing::Parse(flags.routing);
    if (!routing.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("--routing: ", routing.status().message()));
    }
    to.routing = *std::move(routing);
  }
  for (const Acknowledgement level :
       {Acknowledgement::kAccepted, Acknowledgement::kDelivered, Acknowledgement::kProcessed}) {
    if (flags.acknowledge == AcknowledgementName(level)) to.policy.acknowledge = level;
  }
  if (flags.type.empty() || flags.type.size() > kMaxMessageTypeBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("--type: 1 to ", kMaxMessageTypeBytes, " bytes"));
  }
  return to;
}

// Asks a connected member that hosts the kind of the first holder, or else of the path.
absl::StatusOr<TypedPayloads> AskKind(ClusterClient& cluster, const MessageFlags& flags,
                                      Targets targets, const std::vector<Entry>& holders) {
  constexpr std::chrono::milliseconds kQueryTimeout{2'000};
  absl::StatusOr<Name> actor = holders.empty() ? Name::Parse(flags.path) : holders.front().name;
  if (!holders.empty() && targets == Targets::kSubscribers &&
      holders.front().attributes.contains(kSubscribedActor)) {
    actor = Name::Parse(holders.front().attributes.at(kSubscribedActor));
  }
  Connection host;
  if (actor.ok()) {
    const auto view = cluster.node().members().View();
    for (const Member* member : internal::HostsOfKind(*view, *actor)) {
      if (host.state() != ConnectionState::kConnected)
        host = cluster.node().manager().Connection(member->name);
    }
  }
  if (host.peer() == nullptr && (flags.schema.print || flags.schema.canonical)) {
    return absl::NotFoundError("there is no schema: no member hosts a kind for " + flags.path);
  }
  return TypedPayloads::Ask(host, {.actor = actor.ok() ? actor->text() : "", .message = flags.type},
                            flags.schema, std::min(cluster.timeout(), kQueryTimeout));
}

// Runs `verb`(recipients, message), once the members of the targets are connected.
template <typename Verb>
int Run(const MessageFlags& flags, Targets targets, Verb verb) {
  absl::StatusOr<Addressed> to =
      AddressOf(flags, targets == Targets::kOne ? Routing::Random() : Routing::All());
  if (!to.ok()) return Fail(to.status());
  auto cluster = ClusterClient::Connect(flags.client);
  if (!cluster.ok()) return Fail(cluster.status());
  const absl::StatusOr<std::vector<Entry>> holders = (*cluster)->Resolve(to->selector);
  if (!holders.ok()) return Fail(holders.status());
  (*cluster)->ReachHolders(*holders);
  // Whoever is named is asked also while it drains.
  for (const Entry& holder : *holders) {
    if (holder.name.text() == flags.path) to->selector = Selector::Of({holder.name});
  }
  // A call to a single name activates a virtual actor.
  if (const absl::StatusOr<Name> name = Name::Parse(flags.path);
      name.ok() && holders->empty() && targets == Targets::kOne) {
    (*cluster)->ReachAll();
    (*cluster)->AwaitLoads();
    to->selector = Selector::Of({*name});
  }
  if (targets == Targets::kSubscribers) (*cluster)->AwaitLoads();
  to->policy.deadline = (*cluster)->timeout();
  const Recipients recipients =
      (*cluster)->node().actors().To(std::move(to->selector), std::move(to->routing), to->policy);
  absl::StatusOr<TypedPayloads> payloads = AskKind(**cluster, flags, targets, *holders);
  if (!payloads.ok()) return Fail(payloads.status());
  if (flags.schema.print) return payloads->PrintSchemas();
  const absl::StatusOr<Buffer> encoded = payloads->EncodeMessage(flags.message);
  if (!encoded.ok()) return Fail(internal::PayloadError("MSG", encoded.status()));
  return verb(recipients, OutgoingMessage{MessageType<EncodedValue, EncodedValue>(flags.type),
                                          {std::string(AsText(encoded->view()))},
                                          *std::move(payloads)});
}

// Flags that don't fit together are found by the library only.
int FailVerb(const absl::Status& status, bool as_json) {
  if (as_json) PrintJson(ErrorToJson(status));
  const bool arguments =
      absl::IsInvalidArgument(status) && DeliveryOf(status) == Delivery::kNotSent;
  return arguments ? Fail(status) : FailCall(status);
}

json::object FromTarget(const Target& target) {
  return {{"from", target.name.text()}, {"member", target.member}, {"epoch", target.epoch}};
}

int RunSend(const MessageFlags& flags) {
  return Run(flags, Targets::kOne, [&](const Recipients& to, const OutgoingMessage& message) {
    const absl::Status sent = to.Send(message.type, message.value, asio::use_future).get();
    if (!sent.ok()) return FailVerb(sent, flags.json);
    const bool printed = flags.json ? PrintJson(json::object{{"acknowledged", flags.acknowledge}})
                                    : PrintLine(flags.acknowledge);
    return printed ? 0 : CantWrite();
  });
}

int RunAsk(const MessageFlags& flags) {
  return Run(flags, Targets::kOne, [&](const Recipients& to, const OutgoingMessage& message) {
    const absl::StatusOr<Answer<EncodedValue>> answer =
        to.Call(message.type, message.value, asio::use_future).get();
    if (!answer.ok()) return FailVerb(answer.status(), flags.json);
    const absl::StatusOr<std::string> line = message.JsonOf(answer->value);
    if (!line.ok()) return FailVerb(line.status(), flags.json);
    if (flags.json) {
      json::object out = FromTarget(answer->from);
      out["answer"] = AsJsonValue(*line);
      return PrintJson(out) ? 0 : CantWrite();
    }
    return PrintLine(*line) ? 0 : CantWrite();
  });
}

bool PrintResult(const Target& target, const absl::StatusOr<std::string>& response, bool as_json) {
  if (as_json) {
    json::object out = FromTarget(target);
    if (response.ok()) {
      out["answer"] = AsJsonValue(*response);
    } else {
      for (auto& item : ErrorToJson(response.status())) out[item.key()] = item.value();
    }
    return PrintJson(out);
  }
  if (response.ok()) return PrintLine(absl::StrCat(target.ToString(), "  ", *response));
  return PrintLine(absl::StrCat(target.ToString(), "  error: ", response.status().message(), " (",
                                std::string(DeliveryName(DeliveryOf(response.status()))), ")"));
}

int RunGather(const MessageFlags& flags) {
  return Run(flags, Targets::kAll, [&](const Recipients& to, const OutgoingMessage& message) {
    Gathering<EncodedValue> gathering = to.Gather(message.type, message.value);
    size_t asked = 0, answered = 0;
    for (;;) {
      const Gathering<EncodedValue>::Result next = gathering.Next(asio::use_future).get();
      if (!next.ok()) return FailVerb(next.status(), flags.json);
      if (!next->has_value()) break;
      ++asked;
      const absl::StatusOr<EncodedValue>& value = (*next)->value;
      const auto response = value.ok() ? message.JsonOf(*value) : value.status();
      if (response.ok()) ++answered;
      if (!PrintResult((*next)->target, response, flags.json)) return CantWrite();
    }
    admin::PrintError("gridctl", asked == 0 ? absl::StrCat("no actor at ", flags.path)
                                            : absl::StrCat(answered, " of ", asked, " answered"));
    return answered > 0 ? 0 : admin::kExitFailure;
  });
}

int RunPub(const MessageFlags& flags) {
  return Run(
      flags, Targets::kSubscribers, [&](const Recipients& to, const OutgoingMessage& message) {
        const absl::StatusOr<PublishReport> report =
            Publisher(to).Publish(message.type, message.value, asio::use_future).get();
        if (!report.ok()) return FailVerb(report.status(), flags.json);
        const bool printed = flags.json
                                 ? PrintJson({{"reached", report->reached.size()},
                                              {"failed", report->failed.size()}})
                                 : PrintLine(absl::StrCat(report->reached.size(), " reached"));
        if (!printed) return CantWrite();
        return report->failed.empty() ? 0 : FailCall(report->status());
      });
}

// What all of them take.
CLI::App* AddMessage(CLI::App& app, const char* name, const char* help, MessageFlags* flags) {
  CLI::App* command = app.add_subcommand(name, help);
  AddClusterFlags(*command, &flags->client);
  command
      ->add_option("PATH", flags->path,
                   "an actor's name; if no actor has it, all actors below this path")
      ->required();
  command
      ->add_option("MSG", flags->message,
                   "the message as JSON, or else taken as a string; converted by the schema that "
                   "the kind has "
                   "declared, otherwise to MessagePack")
      ->required();
  command->add_option("--type", flags->type, "registered name of its type")->capture_default_str();
  AddSchemaFlags(*command, &flags->schema);
  command->add_option(
      "--routing", flags->routing,
      "how to select targets: one(random), one(round-robin), one(least-outstanding), "
      "one(hash(KEY)), all, first(K), one-per-next-segment");
  return command;
}

void AddKey(CLI::App& command, MessageFlags* flags) {
  command
      .add_option("--key", flags->key,
                  "select one target, always the same for a key: one(hash(KEY))")
      ->excludes("--routing");
}

void AddFirst(CLI::App& command, MessageFlags* flags) {
  command
      .add_option("--first", flags->first,
                  "send to all, and finish when K have responded: first(K)")
      ->check(CLI::Range(uint32_t{1}, Routing::kMaxCount))
      ->excludes("--routing");
}

}  // namespace

void AddSend(CLI::App& app, Command* chosen) {
  auto flags = std::make_shared<MessageFlags>();
  CLI::App* command = AddMessage(app, "send", "send a one-way message to actors", flags.get());
  command->footer(
      "The target is chosen at random, unless --routing, --key or --first is given.\n"
      "The message activates a virtual actor.");
  AddKey(*command, flags.get());
  AddFirst(*command, flags.get());
  command->get_option("--first")->excludes("--key");
  command
      ->add_option("--ack", flags->acknowledge,
                   "when the send counts as done: accepted, delivered or processed")
      ->check(CLI::IsMember({"accepted", "delivered", "processed"}))
      ->capture_default_str();
  AddJsonFlag(*command, &flags->json, "print a JSON object: acknowledged");
  command->callback([=] { *chosen = [flags] { return RunSend(*flags); }; });
}

void AddAsk(CLI::App& app, Command* chosen) {
  auto flags = std::make_shared<MessageFlags>();
  CLI::App* command =
      AddMessage(app, "ask", "call one actor and print its response as JSON", flags.get());
  command->footer(
      "The target is chosen at random, unless --routing or --key is given.\n"
      "This is the actor operation Call. It activates a virtual actor.");
  AddKey(*command, flags.get());
  AddJsonFlag(
      *command, &flags->json,
      "print a JSON object: from, member, epoch, answer; on failure: error, code, delivery");
  command->callback([=] { *chosen = [flags] { return RunAsk(*flags); }; });
}

void AddPub(CLI::App& app, Command* chosen) {
  auto flags = std::make_shared<MessageFlags>();
  CLI::App* command =
      AddMessage(app, "pub", "publish a message to a topic's subscribers: actors and `gridctl sub`",
                 flags.get());
  command->get_option("PATH")->description("the topic");
  command->footer(
      "Fails if a subscriber was not reached. Succeeds at once if there are no subscribers.");
  AddJsonFlag(*command, &flags->json, "print a JSON object: reached, failed");
  command->callback([=] { *chosen = [flags] { return RunPub(*flags); }; });
}

void AddGather(CLI::App& app, Command* chosen) {
  auto flags = std::make_shared<MessageFlags>();
  CLI::App* command =
      AddMessage(app, "gather",
                 "call all actors at a path and print their responses as they arrive", flags.get());
  command->footer(
      "Each line has an actor and its response as JSON, or its error. Fails if no actor "
      "responded.");
  AddFirst(*command, flags.get());
  AddJsonFlag(*command, &flags->json,
              "each result as a JSON object: from, member, epoch, and answer, or error, "
              "code, delivery");
  command->callback([=] { *chosen = [flags] { return RunGather(*flags); }; });
}

}  // namespace grid::tools
