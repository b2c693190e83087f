// gridnode: a runnable node. Hosts the conformance service and keeps connections to its peers.
#include <signal.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/isolated_processes.h"
#include "grid/admin/admin_pages.h"
#include "grid/admin/admin_server.h"
#include "grid/admin/console.h"
#include "grid/admin/operations.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/reload.h"
#include "grid/node.h"
#include "grid/node/manager_options.h"
#include "handlers/conformance/conformance.h"
#include "tools/common/demo_kinds.h"
#include "tools/common/real_sleep.h"
#include "tools/gridnode/flags.h"
#include "tools/gridnode/signals.h"

namespace grid::tools {
namespace {

// Runs an actor in a process of its own, where this is one.
std::optional<int> RunIsolated(int argc, char** argv) {
  const std::optional<Name> actor = IsolatedActorName(argc, argv);
  if (!actor.has_value()) return std::nullopt;
  const absl::StatusOr<KindTable> kinds = DemoKinds(std::string(actor->realm()));
  return RunIsolatedActor(argc, argv, kinds.ok() ? *kinds : KindTable());
}

int Fail(const absl::Status& status) {
  PrintError(kProgram, std::string(status.message()));
  return absl::IsInvalidArgument(status) ? kExitBadArguments : kExitFailure;
}

// What the node offers. An error names the flag.
absl::Status Furnish(Node& node, const Flags& flags) {
  ConformanceOptions service{.sleep = RealSleep};
  if (flags.compress) {
    // Of the files only these: a secret may come from a pipe, once.
    const absl::StatusOr<ManagerOptions> options = internal::MakeManagerOptions(
        {.local = flags.node.local, .dictionaries = flags.node.dictionaries});
    if (!options.ok()) return options.status();
    service.compression = CompressionFor(*options);
  }
  absl::Status status = RegisterConformanceHandlers(node.manager(), service);
  if (flags.kinds.empty() || !status.ok()) return status;
  const absl::StatusOr<KindTable> kinds = DemoKinds(flags.realm);
  if (!kinds.ok()) {
    return {kinds.status().code(), absl::StrCat("--", kinds.status().message())};
  }
  for (const auto& [path, kind] : kinds->kinds()) node.Host(kind);
  return absl::OkStatus();
}

// Null without --admin-token-file.
absl::StatusOr<std::shared_ptr<Authenticator>> AdminTokens(const Flags& flags) {
  if (flags.admin_token_file.empty()) return nullptr;
  auto tokens =
      MakeFileAuthenticator({.file = flags.admin_token_file, .log = flags.node.manager.log});
  if (tokens.ok()) return tokens;
  return absl::InvalidArgumentError(
      absl::StrCat("--admin-token-file: ", tokens.status().message()));
}

// Null without --admin.
absl::StatusOr<std::unique_ptr<AdminServer>> ListenForAdmins(const Flags& flags, LogSink& log) {
  if (flags.admin.empty()) return nullptr;
  auto server = AdminServer::Listen(
      flags.admin, {.hosts = flags.admin_hosts, .origins = flags.node.allowed_origins});
  if (!server.ok()) {
    return absl::UnavailableError(absl::StrCat("--admin: ", server.status().message()));
  }
  if ((*server)->open_to_all()) {
    log.Log(LogLevel::kWarning,
            absl::StrCat("--admin ", flags.admin,
                         ": the admin pages are open to every host that can reach this machine; "
                         "use 127.0.0.1:PORT to restrict them to this machine"));
  }
  return server;
}

int Run(int argc, char** argv) {
  Flags flags;
  if (const ParseResult parsed = ReadFlags(argc, argv, &flags); !parsed.go()) {
    return parsed.status();
  }
  const auto log = std::make_shared<LeveledLog>(flags.log_level);
  for (const std::string& warning : flags.warnings) log->Log(LogLevel::kWarning, warning);
  flags.node.manager.log = log;
  flags.node.manager.audit_log = std::make_shared<LeveledLog::Audit>(log);
  flags.node.start_timeout = {};  // others may come later
  flags.node.actor_threads = 1;   // what is hosted here never blocks
  flags.node.isolated_actors = true;
  const auto admin_tokens = AdminTokens(flags);
  if (!admin_tokens.ok()) return Fail(admin_tokens.status());

  BlockSignals();
  signal(SIGPIPE, SIG_IGN);
  Node node(flags.node);
  absl::Status status = Furnish(node, flags);
  if (!status.ok()) return Fail(NameFlags(status));
  // Before the start: a node that is started twice fails before its peers have heard of it.
  auto listening = ListenForAdmins(flags, *log);
  status = listening.ok() ? NameFlags(node.Start()) : listening.status();
  if (!status.ok()) return Fail(status);
  Reloader reloader(argc, argv, flags, node, *log);
  const Operations operations(node, *log, *admin_tokens);
  status = operations.Serve(reloader);
  if (!status.ok()) {
    (void)node.Stop();
    return Fail(status);
  }
  Console console(node, operations);
  const std::unique_ptr<AdminServer> admin = *std::move(listening);  // ends before the console
  if (admin != nullptr) {
    admin->Start(AdminPages(node, console));
    boost::asio::co_spawn(admin->executor(), console.Watch(), boost::asio::detached);
  }
  std::printf("ready %s\n", flags.node.local.c_str());
  std::fflush(stdout);

  WaitForStop([&reloader] { (void)reloader.Reload("SIGHUP"); });
  const absl::Status stopped = node.Stop();
  if (!stopped.ok()) log->Log(LogLevel::kWarning, std::string(stopped.message()));
  return 0;
}

}  // namespace
}  // namespace grid::tools

int main(int argc, char** argv) {
  if (const auto code = grid::tools::RunIsolated(argc, argv)) return *code;
  return grid::tools::Run(argc, argv);
}
