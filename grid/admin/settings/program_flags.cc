#include "grid/admin/settings/program_flags.h"

#include <CLI/CLI.hpp>
#include <memory>
#include <type_traits>
#include <variant>

#include "grid/admin/operation.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/one_of.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/node/manager_options.h"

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
  app.set_config("--config", "", "YAML file with any of these flags; the command line wins");
  app.config_formatter(std::make_shared<YamlConfig>(app, &flags->warnings));
  app.allow_config_extras(false);
  std::vector<std::shared_ptr<void>> scratch;
  try {
    AddOwnFlags(app, program, own, &scratch);
  } catch (const CLI::Error& error) {
    return ParseResult::Refuse(program.name, std::string("ProgramOptions::flags: ") + error.what());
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
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() > 0) flags->given.emplace(option->get_name(), option->results());
  }
  if (const absl::Status status = NameFlags(internal::Tidy(&flags->node)); !status.ok()) {
    return ParseResult::Refuse(program.name, std::string(status.message()));
  }
  flags->admin.origins = flags->node.allowed_origins;
  return ParseResult::Go();
}

}  // namespace grid::admin
