#include "grid/admin/settings/program_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/admin/operation.h"
#include "grid/admin/settings/duration.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/base/text_file.h"
#include "grid/node/options/manager_options.h"
#include "grid/settings.h"

namespace grid::admin {
namespace {

// Sums and multiples of such limits stay far from overflow.
constexpr uint64_t kLargestCountFlag = 1'000'000'000;
constexpr uint64_t kLargestSizeFlag = std::min<uint64_t>(uint64_t{1} << 40, SIZE_MAX / 4 + 1);

// How one type of value is written.
struct LimitSyntax {
  const char* type;
  const char* description;
  std::optional<uint64_t> (*parse)(absl::string_view text);
  std::string (*print)(uint64_t value);
};

constexpr LimitSyntax kCountSyntax = {"N", "a whole number",
                                      [](absl::string_view text) {
                                        uint64_t count = 0;
                                        return absl::SimpleAtoi(text, &count) ? std::optional(count)
                                                                              : std::nullopt;
                                      },
                                      [](uint64_t count) { return absl::StrCat(count); }};

constexpr std::pair<const char*, uint64_t> kSizeSuffixes[] = {
    {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}};

constexpr LimitSyntax kSizeSyntax = {
    "SIZE", "a whole number of bytes, KiB, MiB or GiB",
    [](absl::string_view text) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (!absl::ConsumeSuffix(&text, suffix)) continue;
        uint32_t count = 0;
        return absl::SimpleAtoi(text, &count) ? std::optional(count * unit) : std::nullopt;
      }
      return kCountSyntax.parse(text);
    },
    [](uint64_t bytes) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (bytes % unit == 0) return absl::StrCat(bytes / unit, suffix);
      }
      return absl::StrCat(bytes);
    }};

constexpr LimitSyntax kMillisecondSyntax = {
    "D", "a duration with its unit",
    [](absl::string_view text) -> std::optional<uint64_t> {
      const auto duration = ParseDuration({text.data(), text.size()});
      if (!duration.ok()) return std::nullopt;
      return std::chrono::ceil<std::chrono::milliseconds>(*duration).count();
    },
    [](uint64_t ms) {
      return ms % 1000 == 0 ? absl::StrCat(ms / 1000, "s") : absl::StrCat(ms, "ms");
    }};

class LimitFlags {
 public:
  LimitFlags(CLI::App& app, const std::vector<ProgramFlag>& own) : app_(app) {
    for (const ProgramFlag& flag : own) {
      // CLI11 takes a list of names, such as "-l, --lease{true}, !--no-lease".
      for (const absl::string_view name : absl::StrSplit(flag.name, absl::ByAnyChar(", !{"))) {
        taken_.insert(NormalKey(std::string(name)));
      }
    }
  }

  template <typename Number>
  void Count(const char* flag, Number* value, const char* help, uint64_t most = kLargestCountFlag) {
    Add(flag, help, kCountSyntax, 1, most, static_cast<int64_t>(*value), Setter(value));
  }
  template <typename Number>
  void Size(const char* flag, Number* value, const char* help, uint64_t most = kLargestSizeFlag) {
    Add(flag, help, kSizeSyntax, 1024, most, static_cast<int64_t>(*value), Setter(value));
  }
  void Time(const char* flag, std::chrono::milliseconds* value, const char* help,
            uint64_t least_ms) {
    constexpr uint64_t kDayMs = 86'400'000;
    Add(flag, help, kMillisecondSyntax, least_ms, kDayMs, value->count(), Setter(value));
  }

 private:
  template <typename Value>
  static std::function<void(uint64_t)> Setter(Value* value) {
    return [value](uint64_t number) { *value = static_cast<Value>(number); };
  }

  // A negative `initial` stands for a default that is no number.
  void Add(const char* flag, const char* help, LimitSyntax syntax, uint64_t least, uint64_t most,
           int64_t initial, const std::function<void(uint64_t)>& set) {
    if (taken_.contains(NormalKey(flag))) return;
    const auto check = [=](const std::string& text) {
      const std::optional<uint64_t> value = syntax.parse(text);
      if (value.has_value() && *value >= least && *value <= most) return std::string();
      return absl::StrCat("must be ", syntax.description, ", from ", syntax.print(least), " to ",
                          syntax.print(most));
    };
    const auto store = [=](const std::string& text) {
      if (const std::optional<uint64_t> value = syntax.parse(text)) set(*value);
    };
    app_.add_option_function<std::string>(flag, store, help)
        ->check(check)
        ->type_name(syntax.type)
        ->default_str(initial < 0 ? "" : syntax.print(static_cast<uint64_t>(initial)))
        ->group("Limits and timeouts");
  }

  CLI::App& app_;
  std::set<std::string> taken_;
};

}  // namespace

// The flags of a server for its limits and timeouts (grid/docs/limits.md).
//
// They are not in NodeOptionTable: a program may feed that public table to its own parser, where a
// further entry could collide with one of its flags.
//
// Leaves out each flag that `own` has too, in any spelling. `options` must outlive the parsing.
void AddLimitFlags(CLI::App& app, const std::vector<ProgramFlag>& own, NodeOptions* options) {
  LimitFlags add(app, own);
  add.Time("--lease", &options->lease, "how long a dead member keeps its names", /*least_ms=*/1000);
  add.Time("--start-timeout", &options->start_timeout,
           "wait this long to join, then fail; with 0s, join in the background", /*least_ms=*/0);
  add.Time("--gossip-lost", &options->gossip_lost,
           "mark a suspect down after this time if it has lost its connections", /*least_ms=*/1000);
  add.Time("--gossip-silent", &options->gossip_silent,
           "mark a suspect down after this time if it is only silent", /*least_ms=*/1000);

  Limits& rpc = options->manager.limits;
  add.Size("--max-message-bytes", &rpc.max_message_bytes, "one WebSocket message", UINT32_MAX);
  add.Size("--max-payload-bytes", &rpc.max_payload_bytes, "one fragmented payload");
  add.Size("--max-reassembly-bytes", &rpc.max_reassembly_bytes, "a connection's partial payloads");
  add.Count("--max-reassemblies", &rpc.max_reassemblies, "a connection's partial payloads");
  add.Size("--max-output-bytes", &rpc.max_output_bytes, "a connection's output queue");
  add.Size("--max-window-bytes", &rpc.max_window_bytes, "a connection's stream windows");
  add.Size("--max-buffered-bytes", &rpc.max_buffered_bytes, "the buffers of all connections");
  add.Count("--max-inflight", &rpc.max_inflight, "a connection's calls in flight", 1'048'575);
  add.Count("--max-worker-queue", &rpc.max_worker_queue, "calls that wait to start");
  add.Count("--max-worker-threads", &rpc.max_worker_threads, "threads of the worker pool", 32'768);
  add.Count("--max-pre-handshake", &rpc.max_pre_handshake, "unfinished handshakes");
  add.Count("--max-waiting", &rpc.max_waiting, "requests that wait for a peer's connection");
  add.Count("--max-clients", &rpc.max_clients, "connected clients");
  add.Count("--max-resets", &rpc.max_resets, "a peer's cancelled calls that a handler still runs");

  add.Count("--max-watches", &options->max_watches,
            "directory watches; a leader serves ten times as many", kLargestCountFlag / 10);
  add.Count("--max-operations", &options->max_operations, "directory operations in flight");
  add.Count("--max-sessions", &options->max_sessions, "members of a hosted directory");
  add.Size("--max-answer-bytes", &options->max_answer_bytes, "one response or list from etcd");

  ActorLimits& actors = options->actor_limits;
  add.Count("--actor-threads", &options->actor_threads, "threads that run actors", 1024);
  add.Count("--max-actors", &actors.max_actors, "actors and mailboxes");
  add.Count("--max-processes", &options->max_processes, "isolated actors");
  add.Count("--max-deliveries", &actors.max_deliveries, "incoming actor messages in flight");
  add.Count("--max-calls", &actors.max_calls, "outgoing actor messages in flight");
  add.Count("--max-waiting-calls", &actors.max_waiting_calls, "messages that wait for an actor");
  add.Count("--max-targets", &actors.max_targets, "targets of one actor message");
  add.Count("--max-fan-out", &actors.max_fan_out, "members that one message is in flight to");
  add.Count("--max-handles", &actors.max_handles, "watched selectors and shared names");
  add.Count("--max-locations", &actors.max_locations, "cached locations of actors");
  add.Count("--max-remembered", &actors.max_remembered, "outcomes kept for deduplication");
  add.Size("--max-remembered-bytes", &actors.max_remembered_bytes, "the size of these outcomes");
  add.Count("--max-stop-hooks", &actors.max_stop_hooks, "stop hooks that run at a time");
}

namespace {

template <typename Value>
CLI::Option* AddOwnFlag(CLI::App& app, const ProgramFlag& flag, Value* value) {
  if constexpr (std::is_same_v<Value, bool>) {
    return app.add_flag(flag.name, *value, flag.help);
  } else {
    CLI::Option* const option = app.add_option(flag.name, *value, flag.help);
    return *value == Value() ? option : option->capture_default_str();
  }
}

// Otherwise each new flag of the library could break a program.
void RemoveOverriddenFlags(CLI::App& app, const ProgramOptions& program) {
  for (const ProgramFlag& flag : program.flags) {
    for (const absl::string_view name : absl::StrSplit(flag.name, ',')) {
      CLI::Option* const option =
          app.get_option_no_throw(std::string(absl::StripAsciiWhitespace(name)));
      if (option == nullptr) continue;
      if (option == app.get_config_ptr()) {
        app.set_config();
      } else {
        app.remove_option(option);
      }
    }
  }
}

void NoteLikelySlips(const std::string& flag, const std::optional<std::string>& value,
                     ParsedFlags* flags) {
  const std::string variable = "GRIDNODE_" + absl::AsciiStrToUpper(NormalKey(flag));
  if (const std::string name = absl::StrReplaceAll(variable, {{"-", "_"}}); !value.has_value()) {
    if (std::getenv(name.c_str()) != nullptr)
      flags->likely_slips.push_back("the variable " + name + " is ignored; use " + flag);
  } else if (value->contains("${")) {
    flags->likely_slips.push_back(flag + " contains \"${\", but variables are not expanded");
  } else if (flag == "--directory" && value->empty()) {
    flags->likely_slips.emplace_back(
        "--directory is empty, so there are no names and no actors; write none if that is "
        "intended");
  }
}

std::string NameOfLevel(LogLevel level) {
  const std::map<std::string, LogLevel> levels = LogLevels();
  return std::ranges::find(levels, level, [](const auto& named) { return named.second; })->first;
}

// `of_library`: the options that the program has not added.
void NoteWhatWasGiven(const CLI::App& app, const std::set<const CLI::Option*>& of_library,
                      const ProgramOptions& program, ParsedFlags* flags) {
  const CLI::Option* const config = app.get_config_ptr();
  if (config != nullptr && config->count() > 0) flags->config = config->results().back();
  const std::vector<CLI::Option*>& typed = app.parse_order();
  for (const CLI::Option* option : app.get_options()) {
    const std::string name = option->get_name();
    const bool given = option->count() > 0, own = !of_library.contains(option);
    if (given) flags->given.emplace(name, option->results());
    std::string value = given ? absl::StrJoin(option->results(), ", ") : option->get_default_str();
    if (given && name == "--log-level") value = NameOfLevel(flags->log_level);
    const bool is_typed = std::ranges::contains(typed, option);
    const std::string source = !given ? "default" : is_typed ? "command line" : flags->config;
    if (option->get_configurable() && (given || !value.empty())) {
      const auto shows = [&](const ProgramFlag& flag) { return flag.shown && flag.name == name; };
      flags->effective.push_back(
          {name, value, source, own && std::ranges::none_of(program.flags, shows)});
    }
    if (!own) NoteLikelySlips(name, given ? std::optional(value) : std::nullopt, flags);
    if (!given || own) continue;
    // Also if it equals the default.
    if (name == "--route") flags->node.manager.route = flags->node.route;
  }
}

void AddOwnFlags(CLI::App& app, const ProgramOptions& program, OwnFlags own,
                 std::vector<std::shared_ptr<void>>* scratch) {
  for (const ProgramFlag& flag : program.flags) {
    const auto add = [&]<typename Value>(Value* value) {
      if (own == OwnFlags::kWrite) return AddOwnFlag(app, flag, value);
      const auto unused = std::make_shared<Value>();
      scratch->push_back(unused);
      return AddOwnFlag(app, flag, unused.get());
    };
    CLI::Option* const option = std::visit(add, flag.value);
    if (!flag.choices.empty()) option->check(CLI::IsMember(flag.choices));
    if (!flag.needs.empty()) option->needs(flag.needs);
  }
}

void AddAdminFlags(CLI::App& app, ParsedFlags* flags) {
  AdminOptions& admin = flags->admin;
  app.add_option("--admin", admin.address,
                 "HOST:PORT that serves /healthz /readyz /metrics /status.json /console");
  app.add_option(
      "--admin-token-file", admin.token_file,
      "file with the token that lets the console and gridctl drain, add and remove members, stop "
      "actors and close connections");
  app.add_option(
      "--admin-host", admin.hosts,
      "name under which --admin may be reached, besides addresses and localhost; repeatable");
  app.add_option("--max-metric-subroutes", admin.max_metric_subroutes,
                 "/metrics sums the series of a handler that has more subroutes than this");
  CLI::Option* const otlp =
      app.add_option("--otlp", admin.otlp,
                     "export calls as OpenTelemetry spans to http://HOST:PORT, or to this file");
  app.add_option("--otlp-one-of", admin.otlp_one_of, "export one call in this many")
      ->check(CLI::Range(1, 1'000'000'000))
      ->needs(otlp);
  app.add_option("--log-level", flags->log_level, "debug, info, warning or error")
      ->transform(OneOf(LogLevels()));
}

}  // namespace

std::map<std::string, FlagType> AdminAndLimitFlags() {
  ParsedFlags unused;
  CLI::App app;
  app.set_help_flag();
  AddAdminFlags(app, &unused);
  AddLimitFlags(app, {}, &unused.node);
  std::map<std::string, FlagType> types;
  for (const CLI::Option* option : app.get_options()) {
    const std::string written = option->get_type_name();
    const std::string type = written.substr(0, written.find(':'));
    FlagType& found = types[option->get_name()];
    found = option->get_items_expected_max() > 1 ? FlagType::kTexts : FlagType::kText;
    if (type == "N" || type == "UINT") found = FlagType::kCount;
    if (type == "SIZE") found = FlagType::kSize;
    if (type == "D") found = FlagType::kDuration;
  }
  return types;
}

ParseResult ParseFlags(const SettingsSource& source, OwnFlags own, ParsedFlags* flags) {
  const ProgramOptions& program = source.program;
  flags->node = program.defaults;
  CLI::App app(program.description, program.name);
  using enum NodeOption::Subject;
  for (const NodeOption::Subject subject : {kConnections, kMember, kNames}) {
    AddNodeFlags(app, subject, &flags->node);
  }
  app.get_option("--local")->required(flags->node.local.empty() && !flags->node.client);
  AddAdminFlags(app, flags);
  AddLimitFlags(app, program.flags, &flags->node);
  app.set_config("--config", "", "YAML file with any of these flags; the command line wins");
  // Reload the file of the start, because the working directory may have changed.
  if (const std::string& first = source.first.config; !first.empty())
    app.get_config_ptr()->transform([first](const std::string&) { return first; });
  app.config_formatter(std::make_shared<YamlConfig>(app, &flags->warnings));
  app.allow_config_extras(false);
  app.add_flag(
         "--check", flags->check,
         "read all settings, print them with their sources, and exit: with 0 only if there is "
         "no error and no warning")
      ->configurable(false);
  RemoveOverriddenFlags(app, program);
  const std::vector<const CLI::Option*> remaining = std::as_const(app).get_options();
  std::vector<std::shared_ptr<void>> scratch;
  try {
    AddOwnFlags(app, program, own, &scratch);
  } catch (const CLI::Error& error) {
    return ParseResult::Refuse(program.name, std::string("ProgramOptions::flags: ") + error.what());
  }

  if (!program.version.empty() && app.get_option_no_throw("--version") == nullptr) {
    app.set_version_flag("--version", program.name + " " + program.version);
  }

  std::vector<const char*> argv;
  argv.reserve(source.arguments.size());
  for (const std::string& argument : source.arguments) argv.push_back(argument.c_str());
  ParseResult parsed = ParseArguments(app, static_cast<int>(argv.size()), argv.data());
  if (!parsed.go()) {
    // They may explain the error; otherwise the caller logs them.
    for (const std::string& warning : flags->warnings)
      PrintError(program.name, "warning: " + warning);
    return parsed;
  }
  NoteWhatWasGiven(app, {remaining.begin(), remaining.end()}, program, flags);
  if (const CLI::Option* config = app.get_config_ptr();
      config != nullptr && config->count() > 0 && flags->config.empty())
    return ParseResult::Refuse(program.name,
                               std::string("--config: ") + internal::kEmptyProtection);
  if (source.overrides != nullptr) source.overrides(flags->node);
  if (const absl::Status status = NameFlags(internal::Tidy(&flags->node)); !status.ok()) {
    return ParseResult::Refuse(program.name, std::string(status.message()));
  }
  flags->config = internal::AbsolutePath(flags->config);
  flags->admin.origins = flags->node.allowed_origins;
  flags->admin.program = program.name;
  flags->admin.version = program.version;
  return ParseResult::Go();
}

}  // namespace grid::admin
