#include "tools/gridctl/client.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/command_line.h"
#include "grid/base/host_url.h"
#include "grid/base/log.h"
#include "grid/node/members/discovery_protocol.h"
#include "grid/node/node_control.h"
#include "grid/node/options/manager_options.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/status_text.h"
#include "tools/common/compression_flag.h"

namespace grid::tools {

using std::chrono::milliseconds;

void AddClientFlags(CLI::App& command, ClientFlags* flags) {
  const size_t others = command.get_options().size();
  admin::AddNodeFlags(command, NodeOption::Subject::kConnections, &flags->node);
  command.add_flag(
      "--member", flags->member,
      "connect as the member --local, for nodes that do not accept clients (version 1)");
  command
      .add_option("--remote", flags->remote,
                  "name of the node to talk to: http(s)://HOST:PORT or unix:/PATH")
      ->required();
  command.add_option(
      "--admin-token-file", flags->admin_token_file,
      "file with the nodes' admin token, to list calls and to drain, add and remove members");
  admin::AddDurationOption(
      command, "--timeout", &flags->timeout_text,
      "timeout for connecting, and again for the call, such as 500ms or 2s; default: "
      "10s, or 1s if nothing listens there");
  command.add_flag("--verbose", flags->verbose, "show the node's log on standard error");
  const std::vector<CLI::Option*> options = command.get_options();
  for (size_t i = others; i < options.size(); ++i)
    options[i]->envname(EnvironmentName(*options[i]));
}

std::string EnvironmentName(const CLI::Option& option) {
  const std::string name = absl::AsciiStrToUpper(option.get_lnames().front());
  return kEnvironmentPrefix + absl::StrReplaceAll(name, {{"-", "_"}});
}

CLI::Option* AddHandlerOption(CLI::App& command, const std::string& option, HandlerFlags* flags,
                              const std::string& help) {
  const auto take = [flags, option](const std::string& text) {
    int64_t id = 0;
    if (!CLI::detail::lexical_cast(admin::WithoutLeadingZeros(text), id)) {
      if (text.empty()) throw CLI::ValidationError(option, "is empty");
      flags->name = text;
    } else if (id < 1 || id > HandlerId::kMax) {
      throw CLI::ValidationError(
          option, absl::StrCat("Value ", text, " not in range 1 to ", HandlerId::kMax));
    }
    flags->id = static_cast<int>(id);
  };
  return command.add_option_function<std::string>(option, take, help);
}

void AddHandlerFlags(CLI::App& command, HandlerFlags* flags) {
  AddHandlerOption(command, "HANDLER", flags, "id or name of the handler")->required();
  command.add_option("--subroute", flags->subroute, "subroute of the handler, parts joined with /");
  command.add_flag("--compress", flags->compress,
                   "compress requests, with the first --dictionary if there is one");
  command.add_option("--traceparent", flags->traceparent,
                     "W3C trace context of the call: 00-TRACE-PARENT-FLAGS");
  command.add_option("--tracestate", flags->tracestate, "W3C trace state: NAME=VALUE,...");
  command.add_option("--metadata", flags->metadata, "KEY=VALUE for the handler; repeatable")
      ->allow_extra_args(false);
}

absl::StatusOr<HandlerMeta> MakeHandlerMeta(const HandlerFlags& flags) {
  HandlerMeta meta;
  if (!flags.traceparent.empty()) {
    const absl::StatusOr<TraceContext> trace = TraceContext::Parse(flags.traceparent);
    if (!trace.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("--", trace.status().message()));
    }
    meta.trace = *trace;
  }
  if (!flags.tracestate.empty()) {
    if (!meta.trace) return absl::InvalidArgumentError("--tracestate needs a --traceparent");
    if (CarriedTraceState(flags.tracestate) != flags.tracestate) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--tracestate: not printable ASCII, or more than ", kMaxTraceStateBytes, " bytes"));
    }
    meta.trace_state = flags.tracestate;
  }
  for (const std::string& entry : flags.metadata) {
    const size_t equals = entry.find('=');
    if (equals == std::string::npos) {
      return absl::InvalidArgumentError(absl::StrCat("--metadata ", entry, ": not KEY=VALUE"));
    }
    const std::string_view text = entry;
    const absl::Status added = meta.metadata.Add(text.substr(0, equals), text.substr(equals + 1));
    if (!added.ok()) return absl::InvalidArgumentError(absl::StrCat("--", added.message()));
  }
  return meta;
}

namespace {

// No two of ours may have the same name at a time.
std::string DefaultName() {
  static std::atomic<int> made{0};
  char host[128] = "";
  gethostname(host, sizeof(host) - 1);
  const int before = made++;
  return absl::StrCat("gridctl@", host, ":", getpid(),
                      before == 0 ? "" : absl::StrCat(".", before));
}

// Whether a node that was made for `a` serves `b`.
bool SameNode(const ClientFlags& a, const ClientFlags& b) {
  const auto is_equal = [&](const NodeOption& option) {
    return option.subject == NodeOption::Subject::kMember ||
           std::visit([&](auto field) { return a.node.*field == b.node.*field; }, option.field);
  };
  return a.remote == b.remote && a.member == b.member && a.verbose == b.verbose &&
         std::all_of(NodeOptionTable().begin(), NodeOptionTable().end(), is_equal);
}

// Adds the flag that fixes the error of a dial.
absl::Status WithRemedy(const absl::Status& error) {
  static constexpr std::pair<const char*, const char*> kRemedies[] = {
      {"wrong token", "; pass the nodes' auth token with --token-file"},
      {"certificate required", "; pass a client certificate with --tls-cert and --tls-key"},
      {"certificate is required", "; pass a client certificate with --tls-cert and --tls-key"},
      {"self-signed certificate", "; pass the CA of the node's certificate with --tls-ca"},
      {"unable to get local issuer", "; pass the CA of the node's certificate with --tls-ca"}};
  for (const auto& [cause, remedy] : kRemedies) {
    if (absl::StrContains(error.message(), cause))
      return internal::WithText(error, absl::StrCat(error.message(), remedy));
  }
  return error;
}

struct KeptClient {
  bool enabled = false;
  ClientFlags flags;
  std::shared_ptr<Client> client;
};

KeptClient& Kept() {
  static KeptClient kept;
  return kept;
}

}  // namespace

void Client::KeepLast() { Kept().enabled = true; }
bool Client::KeepsLast() { return Kept().enabled; }
void Client::EndKept() { Kept().client = nullptr; }

std::shared_ptr<LogSink> LogOf(const ClientFlags& flags) {
  return flags.verbose ? SpdlogLog("gridctl", LogLevel::kDebug) : NullLog();
}

absl::StatusOr<std::shared_ptr<Client>> Client::Make(
    const ClientFlags& flags, ClientUse use, std::vector<boost::asio::io_context*> io_contexts) {
  KeptClient& kept = Kept();
  const bool keeps = kept.enabled && io_contexts.empty() && use != ClientUse::kPatrol &&
                     (!flags.member || use == ClientUse::kCalls);
  if (keeps && kept.client != nullptr && kept.client->started_ && SameNode(kept.flags, flags))
    return kept.client;
  if (kept.enabled) EndKept();

  NodeOptions node = flags.node;
  node.client = !flags.member;
  if (node.client && node.local.empty()) node.local = DefaultName();
  node.actor_threads = 0;
  node.start_timeout = {};
  node.manager.log = LogOf(flags);
  node.manager.io_contexts = std::move(io_contexts);
  node.manager.timeouts.redial_min = milliseconds(100);
  node.manager.timeouts.redial_max = milliseconds(200);

  auto client = std::shared_ptr<Client>(new Client);
  client->node_ = std::make_unique<Node>(node);
  internal::NodeControl& control = internal::ControlOf(client->node());
  if (!control.wrong.ok()) return admin::NameFlags(control.wrong);
  control.is_client = control.defers_thread = true;
  // A later command of the shell may need the cluster.
  client->has_cluster_ = use != ClientUse::kCalls || (keeps && !flags.member);
  Manager& manager = client->manager();
  client->compression_ =
      CompressionFor(internal::CoreAccess::Of(manager)->context().options.dictionaries);
  client->patient_ = flags.patient || !flags.timeout_text.empty();
  if (!flags.remote.empty() || use == ClientUse::kCalls) {
    const absl::StatusOr<std::string> remote = internal::TypedHost("--remote", flags.remote, node);
    if (!remote.ok()) return remote.status();
    if (absl::Status status = manager.AddPeer(*remote); !status.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("--remote: ", status.message()));
    }
    client->peer_ = manager.Connection(*remote);
  }
  const std::string& local = manager.local();
  if (flags.member && (use >= ClientUse::kActors || !ShouldDial(local, client->peer_->host()))) {
    absl::StatusOr<std::string> address = ListenAddressOf(local);
    if (!address.ok()) return absl::InvalidArgumentError(address.status().message());
    client->listen_ = *std::move(address);
  }
  if (keeps) kept = {.enabled = true, .flags = flags, .client = client};
  return client;
}

absl::Status Client::Start(milliseconds wait) {
  if (!started_) {
    absl::Status status = has_cluster_ ? node_->Start() : manager().Start();
    if (status.ok() && !listen_.empty()) status = manager().Listen(listen_).status();
    if (!status.ok()) return admin::NameFlags(internal::InNodeOptions(status));
    started_ = true;
  }
  if (!peer_.has_value()) return absl::OkStatus();
  // Somebody who has started the node just now need not wait for it; somebody who has mistyped its
  // name need not wait for long.
  constexpr milliseconds kSoon{1000};
  constexpr milliseconds kLook{50};
  for (milliseconds waited{0};; waited += kLook) {
    const milliseconds limit = std::min(wait - waited, kLook);
    absl::Status connected = peer_->WaitConnected(limit, boost::asio::use_future).get();
    const bool refused = peer_->state() == ConnectionState::kConnectionError;
    if (connected.ok() || limit < kLook || (refused && !patient_ && waited >= kSoon)) {
      return connected.ok() ? connected : WithRemedy(connected);
    }
  }
}

void Client::EnterCluster() {
  internal::IoThread& thread = internal::ControlOf(*node_).thread;
  if (thread.started()) return;
  thread.Start();
  if (!peer_.has_value()) return;
  // Dial the voters at once, because gossip needs several rounds to name all members of a large cluster.
  const auto dial = [own = internal::CoreAccess::Of(manager()).get()](
                        const absl::StatusOr<internal::Description>& cluster) {
    if (!cluster.ok()) return;
    for (const std::string& voter : cluster->voters) own->AddLearnedPeer(voter).IgnoreError();
  };
  internal::kDescribe.Call(*peer_, {}, {}, dial);
}

boost::asio::io_context& Client::control_io() { return internal::ControlOf(*node_).thread.io(); }

absl::StatusOr<std::shared_ptr<Client>> Client::Connect(
    const ClientFlags& flags, milliseconds wait,
    std::vector<boost::asio::io_context*> io_contexts) {
  auto client = Make(flags, ClientUse::kCalls, std::move(io_contexts));
  if (!client.ok()) return client.status();
  if (absl::Status status = (*client)->Start(wait); !status.ok()) return status;
  return client;
}

}  // namespace grid::tools
