#include "grid/admin/settings/program_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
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
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/admin/operation.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/base/text_file.h"
#include "grid/node/options/manager_options.h"
#include "grid/settings.h"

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

// The settings without the limits that the program has as flags of its own, in any spelling.
std::vector<Setting> OfferedSettings(const ProgramOptions& program, ParsedFlags* flags) {
  std::vector<Setting> settings = ServerSettings(flags->node, flags->admin, flags->log_level);
  for (const ProgramFlag& flag : program.flags) {
    // CLI11 takes a list of names, such as "-l, --lease{true}, !--no-lease".
    for (const absl::string_view name : absl::StrSplit(flag.name, absl::ByAnyChar(", !{"))) {
      std::erase_if(settings, [key = NormalKey(std::string(name))](const Setting& setting) {
        return setting.group == Setting::kLimit && NormalKey(setting.flag) == key;
      });
    }
  }
  return settings;
}

}  // namespace

ParseResult ParseFlags(const SettingsSource& source, OwnFlags own, ParsedFlags* flags) {
  const ProgramOptions& program = source.program;
  flags->node = program.defaults;
  CLI::App app(program.description, program.name);
  const std::vector<Setting> settings = OfferedSettings(program, flags);
  using enum Setting::Group;
  for (const auto group : {kConnections, kMember, kNames, kAdmin, kLimit})
    AddFlags(app, settings, group);
  app.get_option("--local")->required(flags->node.local.empty() && !flags->node.client);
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
    return ParseResult::Refuse(program.name, std::string("--config: ") + kEmptyProtection);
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
