// gridnode: a runnable node. It hosts the conformance service, and the handlers and actors of plugins.
#include <signal.h>

#include <cstdio>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/isolated_processes.h"
#include "grid/node.h"
#include "grid/plugin.h"
#include "grid/settings.h"
#include "handlers/conformance/conformance.h"
#include "tools/common/compression_flag.h"
#include "tools/common/demo_kinds.h"
#include "tools/common/real_sleep.h"

namespace grid::tools {
namespace {

struct Flags {
  std::string kinds;           // "demo" (demo_kinds.h); empty: none
  std::string realm = "demo";  // of the demonstration kinds
  bool compress = false;
  std::string plugins;
};

ProgramOptions Program(Flags* flags) {
  return {.name = "gridnode",
          .description = "A node of the mesh that hosts the conformance service, and plugins.",
          .defaults = {.isolated_actors = true},
          .flags = {{.name = "--kinds",
                     .value = &flags->kinds,
                     .help = "kinds of actors to host: demo (echo, counter, sleeper and crasher)",
                     .choices = {"demo"}},
                    {.name = "--realm",
                     .value = &flags->realm,
                     .help = "first segment of the names of these actors",
                     .needs = "--kinds"},
                    {"--compress", &flags->compress,
                     "compress responses, with the first --dictionary if there is one"},
                    {"--plugins", &flags->plugins,
                     "folder with a subfolder for each realm, whose shared objects add handlers "
                     "and actors"}}};
}

// Runs an actor in a process of its own, where this is one.
std::optional<int> RunIsolated(int argc, char** argv) {
  const std::optional<Name> actor = IsolatedActorName(argc, argv);
  if (!actor.has_value()) return std::nullopt;
  const absl::StatusOr<KindTable> kinds = DemoKinds(std::string(actor->realm()));
  return RunIsolatedActor(argc, argv, kinds.ok() ? *kinds : KindTable());
}

absl::Status AddConformanceService(Node& node, const Flags& flags, const NodeOptions& options) {
  std::vector<std::string> dictionaries;
  if (flags.compress && !options.dictionaries.empty()) {
    // A zstd dictionary begins with a magic number and its id, and only the id is needed here. If
    // the file can't be read, the node does not start, and says why.
    std::string& header = dictionaries.emplace_back(8, '\0');
    std::ifstream(options.dictionaries.front(), std::ios::binary)
        .read(header.data(), std::ssize(header));
  }
  return RegisterConformanceHandlers(
      node.manager(),
      {.sleep = RealSleep,
       .compression = flags.compress ? CompressionFor(dictionaries) : Compression()});
}

absl::Status AddDemoKinds(Node& node, const std::string& realm) {
  const absl::StatusOr<KindTable> kinds = DemoKinds(realm);
  if (!kinds.ok()) return {kinds.status().code(), absl::StrCat("--", kinds.status().message())};
  for (const auto& [path, kind] : kinds->kinds()) node.Host(kind);
  return absl::OkStatus();
}

absl::Status AddPlugins(Node& node, const std::string& folder, LogSink& log) {
  const absl::StatusOr<std::vector<std::string>> loaded = LoadPlugins(node, folder);
  if (!loaded.ok())
    return {loaded.status().code(), absl::StrCat("--plugins: ", loaded.status().message())};
  if (loaded->empty())
    log.Log(LogLevel::kWarning, "--plugins: there is no " + folder + "/REALM/*.so");
  for (const std::string& path : *loaded) log.Log(LogLevel::kInfo, "loaded the plugin " + path);
  return absl::OkStatus();
}

int Run(int argc, char** argv) {
  Flags flags;
  Settings settings = ReadSettings(argc, argv, Program(&flags));
  if (settings.exit_status.has_value()) return *settings.exit_status;
  if (flags.plugins.empty())
    settings.node.actor_threads = 1;  // the demonstration kinds need no more
  settings.on_ready = [&] {
    std::printf("ready %s\n", settings.node.local.c_str());
    std::fflush(stdout);
  };
  signal(SIGPIPE, SIG_IGN);
  signal(SIGHUP, SIG_IGN);  // until Serve handles it

  Node node(settings.node);
  absl::Status status = AddConformanceService(node, flags, settings.node);
  if (status.ok() && !flags.kinds.empty()) status = AddDemoKinds(node, flags.realm);
  if (status.ok() && !flags.plugins.empty())
    status = AddPlugins(node, flags.plugins, *settings.admin.log);
  return settings.Finish(status.ok() ? Serve(node, settings) : status);
}

}  // namespace
}  // namespace grid::tools

int main(int argc, char** argv) {
  if (const auto code = grid::tools::RunIsolated(argc, argv)) return *code;
  return grid::tools::Run(argc, argv);
}
