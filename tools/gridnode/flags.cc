#include "tools/gridnode/flags.h"

#include <CLI/CLI.hpp>
#include <memory>

#include "grid/admin/operation.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/node/manager_options.h"

namespace grid::tools {
namespace {

void AddFlags(CLI::App& app, Flags* flags) {
  using enum NodeOption::Subject;
  for (const NodeOption::Subject subject : {kConnections, kMember, kNames}) {
    AddNodeFlags(app, subject, &flags->node);
  }
  app.get_option("--local")->required();
  CLI::Option* const kinds =
      app.add_option("--kinds", flags->kinds,
                     "kinds of actors to host: demo (echo, counter, sleeper and crasher)")
          ->check(CLI::IsMember({"demo"}));
  app.add_option("--realm", flags->realm, "first segment of the names of these actors")
      ->capture_default_str()
      ->needs(kinds);
  app.add_flag("--compress", flags->compress,
               "compress responses, with the first --dictionary if there is one");
  app.add_option("--admin", flags->admin,
                 "HOST:PORT that serves /healthz /readyz /metrics /status.json /console");
  app.add_option(
      "--admin-token-file", flags->admin_token_file,
      "file with the token that lets the console and gridctl drain, add and remove members");
  app.add_option(
      "--admin-host", flags->admin_hosts,
      "name under which --admin may be reached, besides addresses and localhost; repeatable");
  app.add_option("--log-level", flags->log_level, "debug, info, warning or error")
      ->transform(CLI::CheckedTransformer(LogLevels(), CLI::ignore_case));
  app.set_config("--config", "", "YAML file with any of these flags; the command line wins");
  app.config_formatter(std::make_shared<YamlConfig>(app, &flags->warnings));
  app.allow_config_extras(false);
}

}  // namespace

ParseResult ReadFlags(int argc, char** argv, Flags* flags) {
  CLI::App app("A node of the mesh that hosts the conformance service.", kProgram);
  AddFlags(app, flags);
  ParseResult parsed = ParseArguments(app, argc, argv);
  // They may explain the error; otherwise the caller logs them.
  if (!parsed.go()) {
    for (const std::string& warning : flags->warnings) PrintError(kProgram, "warning: " + warning);
    return parsed;
  }
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() > 0) flags->given.emplace(option->get_name(), option->results());
  }
  if (const absl::Status status = NameFlags(internal::Tidy(&flags->node)); !status.ok()) {
    return ParseResult::Refuse(kProgram, std::string(status.message()));
  }
  return ParseResult::Go();
}

}  // namespace grid::tools
