// gridnode: a runnable node. It hosts the conformance service, and the handlers and actors of plugins.
#include <signal.h>
#include <sys/resource.h>

#include <cstdio>
#include <fstream>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/isolated_processes.h"
#include "grid/base/text_file.h"
#include "grid/http_calls.h"
#include "grid/node.h"
#include "grid/plugin.h"
#include "grid/settings.h"
#include "grid/sleep.h"
#include "tools/common/compression_flag.h"
#include "tools/common/demo_kinds.h"
#include "tools/conformance/conformance.h"

namespace grid::tools {
namespace {

boost::asio::awaitable<void> Pause(std::chrono::milliseconds time) {
  (co_await grid::Sleep(time)).IgnoreError();
}

struct Flags {
  std::string kinds;           // "demo" (demo_kinds.h); empty: none
  std::string realm = "demo";  // of the demonstration kinds
  bool compress = false;
  bool http_calls = false;
  std::string plugins;
};

absl::Status ReportPlugins(const absl::StatusOr<std::vector<std::string>>& found,
                           const std::string& folder, LogSink& log) {
  if (!found.ok()) {
    return {found.status().code(), absl::StrCat("--plugins: ", found.status().message())};
  }
  if (found->empty())
    log.Log(LogLevel::kWarning, "--plugins: there is no " + folder + "/REALM/*.so");
  return absl::OkStatus();
}

absl::Status CheckOwnFlags(const Flags& flags, LogSink& log) {
  if (const absl::Status kinds = DemoKinds(flags.realm).status(); !kinds.ok()) {
    return {kinds.code(), absl::StrCat("--", kinds.message())};
  }
  if (flags.plugins.empty()) return absl::OkStatus();
  return ReportPlugins(CheckPlugins(flags.plugins), flags.plugins, log);
}

ProgramOptions Program(Flags* flags) {
  return {.name = "gridnode",
          .description = "A node of the mesh that hosts the conformance service, and plugins.",
          .defaults = {.isolated_actors = true},
          .flags = {{.name = "--kinds",
                     .value = &flags->kinds,
                     .help = "kinds of actors to host: demo (echo, counter, sleeper and crasher)",
                     .choices = {"demo"},
                     .shown = true},
                    {.name = "--realm",
                     .value = &flags->realm,
                     .help = "first segment of the names of these actors",
                     .needs = "--kinds",
                     .shown = true},
                    {.name = "--compress",
                     .value = &flags->compress,
                     .help = "compress responses, with the first --dictionary if there is one; "
                             "never for secrets",
                     .shown = true},
                    {.name = "--http-calls",
                     .value = &flags->http_calls,
                     .help = "accept calls with HTTP and JSON on the node's own port",
                     .shown = true},
                    {.name = "--plugins",
                     .value = &flags->plugins,
                     .help = "folder with a subfolder for each realm, whose shared objects add "
                             "handlers and actors; without it, actors get one thread by default",
                     .shown = true}},
          .check = [flags](LogSink& log) { return CheckOwnFlags(*flags, log); }};
}

// Runs an actor in a process of its own, where this is one.
std::optional<int> RunIsolated(int argc, char** argv) {
  if (const auto code = RunIsolatedPluginActor(argc, argv)) return code;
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
      {.sleep = Pause,
       .compression = flags.compress ? CompressionFor(dictionaries) : Compression()});
}

absl::Status AddDemoKinds(Node& node, const std::string& realm) {
  const absl::StatusOr<KindTable> kinds = DemoKinds(realm);
  if (!kinds.ok()) return {kinds.status().code(), absl::StrCat("--", kinds.status().message())};
  for (const auto& [path, kind] : kinds->kinds()) node.Host(kind);
  return absl::OkStatus();
}

// The plugins that are loaded.
class Plugins {
 public:
  Plugins(Node& node, std::string folder) : node_(node), folder_(std::move(folder)) {}

  absl::Status Load(LogSink& log) {
    const absl::StatusOr<std::vector<std::string>> first = LoadPlugins(node_, folder_);
    if (absl::Status status = ReportPlugins(first, folder_, log); !status.ok()) return status;
    loaded_ = *first;
    for (const std::string& line : Changes()) log.Log(LogLevel::kInfo, line);
    return absl::OkStatus();
  }
  absl::StatusOr<std::vector<std::string>> Reload() {
    if (absl::Status status = LoadNewPlugins(node_, folder_, &loaded_); !status.ok()) return status;
    return Changes();
  }

 private:
  std::vector<std::string> Changes() {
    std::vector<std::string> lines;
    for (const std::string& path : loaded_) {
      // The file of a replaced version may have been removed.
      const auto version = internal::LookAtFile(path).value_or(internal::FileVersion());
      const auto [known, is_new] = versions_.emplace(path, version);
      if (is_new) lines.push_back("loaded the plugin " + path);
      if (known->second != version && version != internal::FileVersion())
        lines.push_back(path +
                        " has changed; restart the node to apply it, or use a new file name");
    }
    return lines;
  }

  Node& node_;
  const std::string folder_;
  std::vector<std::string> loaded_;
  std::map<std::string, internal::FileVersion> versions_;  // when they were loaded
};

// The usual soft limit of 1,024 exists for programs that use select.
void RaiseDescriptorLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = std::max(limit.rlim_cur, std::min<rlim_t>(limit.rlim_max, 1 << 20));
  setrlimit(RLIMIT_NOFILE, &limit);
}

int Run(int argc, char** argv) {
  RaiseDescriptorLimit();
  Flags flags;
  Settings settings = ReadSettings(argc, argv, Program(&flags));
  if (settings.exit_status.has_value()) return *settings.exit_status;
  if (flags.plugins.empty() && settings.node.actor_threads < 0)
    settings.node.actor_threads = 1;  // the demonstration kinds need no more
  signal(SIGPIPE, SIG_IGN);
  signal(SIGHUP, SIG_IGN);  // until Serve handles it

  Node node(settings.node);
  settings.on_ready = [&] {
    const std::string& given = settings.node.local;
    std::printf("ready %s\n", (given.ends_with(":0") ? node.name() : given).c_str());
    std::fflush(stdout);
  };
  absl::Status status = AddConformanceService(node, flags, settings.node);
  if (status.ok() && !flags.kinds.empty()) status = AddDemoKinds(node, flags.realm);
  if (status.ok() && flags.http_calls) status = EnableHttpCalls(node);
  Plugins plugins(node, flags.plugins);
  if (status.ok() && !flags.plugins.empty()) {
    status = plugins.Load(*settings.admin.log);
    settings.admin.reload = [&plugins](const std::string&) { return plugins.Reload(); };
  }
  return settings.Finish(status.ok() ? Serve(node, settings) : status);
}

}  // namespace
}  // namespace grid::tools

int main(int argc, char** argv) {
  if (const auto code = grid::tools::RunIsolated(argc, argv)) return *code;
  return grid::tools::Run(argc, argv);
}
