#include "grid/admin/settings/program_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/admin/operation.h"
#include "grid/admin/settings/limit_flags.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/one_of.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/base/text_file.h"
#include "grid/node/options/manager_options.h"

namespace grid::admin {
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
  } else if (absl::StrContains(*value, "${")) {
    flags->likely_slips.push_back(flag + " contains \"${\", but variables are not expanded");
  } else if (flag == "--directory" && value->empty()) {
    flags->likely_slips.emplace_back(
        "--directory is empty, so there are no names and no actors; write none if that is "
        "intended");
  }
}

// `of_library`: the options that the program has not added.
void NoteWhatWasGiven(const CLI::App& app, const std::set<const CLI::Option*>& of_library,
                      ParsedFlags* flags) {
  const CLI::Option* const config = app.get_config_ptr();
  if (config != nullptr && config->count() > 0) flags->config = config->results().back();
  const std::vector<CLI::Option*>& typed = app.parse_order();
  for (const CLI::Option* option : app.get_options()) {
    const std::string name = option->get_name();
    const bool given = option->count() > 0, own = !of_library.contains(option);
    if (given) flags->given.emplace(name, option->results());
    const std::string value =
        given ? absl::StrJoin(option->results(), ", ") : option->get_default_str();
    const bool is_typed = std::find(typed.begin(), typed.end(), option) != typed.end();
    const std::string source = !given ? "default" : is_typed ? "command line" : flags->config;
    if (option->get_configurable() && (given || !value.empty())) {
      flags->effective.push_back({name, value, source, own});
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
  NoteWhatWasGiven(app, {remaining.begin(), remaining.end()}, flags);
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
