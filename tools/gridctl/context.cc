// gridctl context: settings that are the same in each call.
//
// A context is a file of environment variables, NAME.env, in ~/.config/gridctl. The file `current`
// there names the one in use, and GRIDCTL_CONTEXT one for a single shell.
#include "tools/gridctl/context.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/json/array.hpp>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/admin/settings/command_line.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/base/env_file.h"
#include "grid/base/text_file.h"
#include "grid/node/options/manager_options.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace fs = std::filesystem;
namespace json = boost::json;

constexpr size_t kMaxContext = size_t{64} << 10;
constexpr const char* kFileEnding = ".env";
constexpr const char* kInUseFile = "current";

fs::path FileOf(const std::string& name) { return ContextFolder() / (name + kFileEnding); }

// What was chosen last; empty: none.
std::string ChosenContext() {
  const auto file = internal::ReadTextFile(ContextFolder() / kInUseFile, kMaxContext);
  return file.ok() ? std::string(absl::StripAsciiWhitespace(file->text)) : "";
}

std::string ContextInUse() {
  const char* name = std::getenv("GRIDCTL_CONTEXT");
  return name != nullptr ? name : ChosenContext();
}

// A name is a file's, too.
std::string CheckContextName(const std::string& name) {
  const auto is_part = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
  };
  if (!name.empty() && name[0] != '.' && std::all_of(name.begin(), name.end(), is_part)) return "";
  return "a name has letters, digits, dots, - and _";
}

// What an option was given, as its environment variable has it. Files are found from anywhere.
std::string Setting(const CLI::Option& option) {
  std::vector<std::string> values = option.results();
  if (admin::HasTrait(option.get_single_name(), admin::Setting::kFile)) {
    std::error_code ignored;  // a working directory that is gone
    for (std::string& value : values) value = fs::absolute(value, ignored).lexically_normal();
  }
  return absl::StrJoin(values, ",");
}

// kNotFound: there is no such context. Other errors name the file.
absl::StatusOr<internal::EnvFile> ReadContext(const std::string& name) {
  const auto file = internal::ReadTextFile(FileOf(name), kMaxContext);
  if (absl::IsNotFound(file.status())) {
    return absl::NotFoundError(absl::StrCat("no context ", name));
  }
  if (!file.ok()) return file.status();
  return internal::EnvFile::Parse(FileOf(name), file->text, kEnvironmentPrefix);
}

struct ContextFlags {
  ClientFlags client;
  std::vector<CLI::Option*> settings;  // the options that fill `client`
  std::string name;
  bool remove = false;
  bool json = false;
};

std::vector<CLI::Option*> TypedSettings(const ContextFlags& flags) {
  std::vector<CLI::Option*> typed = flags.settings;
  std::erase_if(typed, [](const CLI::Option* option) { return option->count() == 0; });
  return typed;
}

// Keeps what it has of other options.
absl::Status SaveContext(const ContextFlags& flags) {
  absl::StatusOr<internal::EnvFile> file = ReadContext(flags.name);
  if (!file.ok() && !absl::IsNotFound(file.status())) return file.status();
  if (!file.ok()) file.emplace();
  if (!flags.client.remote.empty()) {
    const auto remote = internal::TypedHost("--remote", flags.client.remote, flags.client.node);
    if (!remote.ok()) return remote.status();
  }
  for (const CLI::Option* option : TypedSettings(flags)) {
    if (option->count() > 1 && option->get_delimiter() == '\0') {
      return absl::InvalidArgumentError(
          absl::StrCat(option->get_name(), ": a context can store only one value"));
    }
    if (absl::Status set = file->Set(EnvironmentName(*option), Setting(*option)); !set.ok())
      return set;
  }
  if (file->settings().empty()) {
    return absl::NotFoundError(
        absl::StrCat("no context ", flags.name, "; pass options to create it"));
  }
  return WriteFile(FileOf(flags.name), file->Text());
}

// Of each: whether it is in use, its name, and what it has.
bool PrintContexts(bool as_json) {
  std::set<std::string> names;
  std::error_code ignored;
  for (const fs::directory_entry& entry : fs::directory_iterator(ContextFolder(), ignored)) {
    if (entry.path().extension() == kFileEnding) names.insert(entry.path().stem());
  }
  std::vector<std::string> lines;
  json::array contexts;
  const std::string in_use = ContextInUse();
  for (const std::string& name : names) {
    const absl::StatusOr<internal::EnvFile> file = ReadContext(name);
    const internal::EnvFile::Settings settings = file.value_or(internal::EnvFile()).settings();
    const std::string error(file.status().message());
    lines.push_back(
        absl::StrCat(name == in_use ? "* " : "  ", name, "  ",
                     file.ok() ? absl::StrJoin(settings, " ", absl::PairFormatter("=")) : error));
    json::object values;
    for (const auto& [variable, value] : settings) values[variable] = value;
    json::object context{
        {"name", name}, {"in_use", name == in_use}, {"settings", std::move(values)}};
    if (!file.ok()) context["error"] = error;
    contexts.push_back(std::move(context));
  }
  return as_json ? PrintJson({{"contexts", std::move(contexts)}}) : PrintLines(lines);
}

int RunContext(const ContextFlags& flags) {
  if (ContextFolder().empty()) {
    return Fail(absl::FailedPreconditionError("contexts are kept in HOME, which is not set"));
  }
  if (flags.name.empty()) {
    if (!TypedSettings(flags).empty()) {
      return Fail(
          absl::InvalidArgumentError("give the NAME of the context that stores these options"));
    }
    return PrintContexts(flags.json) ? 0 : CantWrite();
  }
  std::error_code failed;
  if (flags.remove) {
    if (ChosenContext() == flags.name) fs::remove(ContextFolder() / kInUseFile, failed);
    if (fs::remove(FileOf(flags.name), failed)) return 0;
    return Fail(absl::NotFoundError(absl::StrCat("no context ", flags.name)));
  }
  fs::create_directories(ContextFolder(), failed);
  absl::Status status = SaveContext(flags);
  if (status.ok()) status = WriteFile(ContextFolder() / kInUseFile, flags.name + "\n");
  return status.ok() ? 0 : Fail(status);
}

}  // namespace

fs::path ContextFolder() {
  for (const auto& [variable, below] : {std::pair("XDG_CONFIG_HOME", ""), {"HOME", ".config"}}) {
    const char* folder = std::getenv(variable);
    if (folder != nullptr && *folder != '\0') return fs::path(folder) / below / "gridctl";
  }
  return {};
}

absl::Status LoadContext() {
  if (ContextFolder().empty()) return absl::OkStatus();
  const std::string name = ContextInUse();
  if (name.empty()) return absl::OkStatus();
  if (const std::string why = CheckContextName(name); !why.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("GRIDCTL_CONTEXT ", name, ": ", why));
  }
  const absl::StatusOr<internal::EnvFile> file = ReadContext(name);
  if (!file.ok()) return file.status();
  for (const auto& [variable, value] : file->settings()) {
    setenv(variable.c_str(), value.c_str(), /*overwrite=*/0);
  }
  return absl::OkStatus();
}

void AddContext(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("context", "save options under a name, as defaults for later commands");
  command->footer(
      "Without NAME, lists all contexts and marks the current one with *. With NAME, makes it the\n"
      "current context and adds the given options to it:\n"
      "  gridctl context shop --remote https://10.0.0.1:9000 --tls-ca ca.pem\n"
      "The command line overrides the environment, which overrides the context. GRIDCTL_CONTEXT\n"
      "selects a context for one shell; an empty value selects none.\n"
      "\n"
      "A context is the file gridctl/NAME.env in $XDG_CONFIG_HOME or ~/.config, with lines such\n"
      "as GRIDCTL_REMOTE=URL. You may edit it: comments, quotes around a value and export are\n"
      "allowed, and this command keeps the lines that it does not change. Repeating a variable\n"
      "with another value is an error.");
  auto flags = std::make_shared<ContextFlags>();
  AddClientFlags(*command, &flags->client);
  // What is saved is what is typed.
  flags->settings = command->get_options();
  for (CLI::Option* option : flags->settings) {
    option->required(false)->envname("");
    // Accept an empty value, because it removes the setting from the context.
    if (admin::HasTrait(option->get_single_name(), admin::Setting::kNotEmpty))
      option->get_validator(0)->active(false);
  }
  CLI::Option* name =
      command->add_option("NAME", flags->name, "name of the context")->check(CheckContextName);
  command->add_flag("--remove", flags->remove, "delete the context")->needs(name);
  AddJsonFlag(*command, &flags->json,
              "list them as a JSON object: contexts, each with name, in_use, settings");
  command->callback([=] { *chosen = [flags] { return RunContext(*flags); }; });
}

}  // namespace grid::tools
