// gridctl context: settings that are the same in each call.
//
// A context is a file of environment variables, NAME.env, in ~/.config/gridctl. The file `current`
// there names the one in use, and GRIDCTL_CONTEXT one for a single shell.
#include "tools/gridctl/context.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "grid/base/text_file.h"
#include "grid/internal/node/manager_options.h"
#include "tools/common/command_line.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace fs = std::filesystem;

constexpr size_t kMaxContext = size_t{64} << 10;
constexpr const char* kFileEnding = ".env";
constexpr const char* kInUseFile = "current";

// Empty: this user has none.
fs::path ContextFolder() {
  for (const auto& [variable, below] : {std::pair("XDG_CONFIG_HOME", ""), {"HOME", ".config"}}) {
    const char* folder = std::getenv(variable);
    if (folder != nullptr && *folder != '\0') return fs::path(folder) / below / "gridctl";
  }
  return {};
}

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
  static const std::set<std::string> kFiles = {
      "--token-file", "--admin-token-file", "--tls-cert", "--tls-key", "--tls-key-passphrase-file",
      "--tls-ca",     "--dictionary"};
  std::vector<std::string> values = option.results();
  if (kFiles.contains(option.get_name())) {
    std::error_code ignored;  // a working directory that is gone
    for (std::string& value : values) value = fs::absolute(value, ignored).lexically_normal();
  }
  return absl::StrJoin(values, ",");
}

// Environment variables.
using Settings = std::map<std::string, std::string>;

// kNotFound: there is no such context. Other errors name the file.
absl::StatusOr<Settings> ReadContext(const std::string& name) {
  const auto file = internal::ReadTextFile(FileOf(name), kMaxContext);
  if (absl::IsNotFound(file.status())) {
    return absl::NotFoundError(absl::StrCat("no context ", name));
  }
  if (!file.ok()) return file.status();
  Settings settings;
  for (absl::string_view line :
       absl::StrSplit(file->text, absl::ByAnyChar("\r\n"), absl::SkipWhitespace())) {
    const std::pair<std::string, std::string> setting =
        absl::StrSplit(absl::StripAsciiWhitespace(line), absl::MaxSplits('=', 1));
    if (!absl::StartsWith(setting.first, kEnvironmentPrefix)) {
      return absl::InvalidArgumentError(absl::StrCat(
          FileOf(name).string(), ": \"", line, "\" is not ", kEnvironmentPrefix, "NAME=VALUE"));
    }
    settings.insert(setting);
  }
  return settings;
}

struct ContextFlags {
  ClientFlags client;
  std::string name;
  bool remove = false;
};

// Keeps what it has of other options.
absl::Status SaveContext(const ContextFlags& flags, const CLI::App& command) {
  absl::StatusOr<Settings> settings = ReadContext(flags.name);
  if (!settings.ok() && !absl::IsNotFound(settings.status())) return settings.status();
  if (!settings.ok()) settings.emplace();
  if (!flags.client.remote.empty()) {
    const auto remote = internal::TypedHost("--remote", flags.client.remote, flags.client.node);
    if (!remote.ok()) return remote.status();
  }
  for (const CLI::Option* option : command.get_options()) {
    if (option->count() == 0 || option->get_positional()) continue;
    if (option->count() > 1 && option->get_delimiter() == '\0') {
      return absl::InvalidArgumentError(
          absl::StrCat(option->get_name(), ": a context has room for one"));
    }
    (*settings)[EnvironmentName(*option)] = Setting(*option);
  }
  if (settings->empty()) {
    return absl::NotFoundError(
        absl::StrCat("no context ", flags.name, "; give it the options that it is to have"));
  }
  return WriteFile(FileOf(flags.name),
                   absl::StrJoin(*settings, "\n", absl::PairFormatter("=")) + "\n");
}

// A line for each: whether it is in use, its name, and what it has.
std::string ContextList() {
  std::set<std::string> names;
  std::error_code ignored;
  for (const fs::directory_entry& entry : fs::directory_iterator(ContextFolder(), ignored)) {
    if (entry.path().extension() == kFileEnding) names.insert(entry.path().stem());
  }
  std::string list;
  const std::string in_use = ContextInUse();
  for (const std::string& name : names) {
    const absl::StatusOr<Settings> settings = ReadContext(name);
    absl::StrAppend(&list, name == in_use ? "* " : "  ", name, "  ",
                    settings.ok() ? absl::StrJoin(*settings, " ", absl::PairFormatter("="))
                                  : settings.status().message(),
                    "\n");
  }
  return list;
}

int RunContext(const ContextFlags& flags, const CLI::App& command) {
  if (ContextFolder().empty()) {
    return Fail(absl::FailedPreconditionError("contexts are kept in HOME, which is not set"));
  }
  if (flags.name.empty()) {
    for (const CLI::Option* option : command.get_options()) {
      if (option->count() > 0)
        return Fail(absl::InvalidArgumentError("say which NAME is to have them"));
    }
    return Print(AsBytes(ContextList())) ? 0 : CantWrite();
  }
  std::error_code failed;
  if (flags.remove) {
    if (ChosenContext() == flags.name) fs::remove(ContextFolder() / kInUseFile, failed);
    if (fs::remove(FileOf(flags.name), failed)) return 0;
    return Fail(absl::NotFoundError(absl::StrCat("no context ", flags.name)));
  }
  fs::create_directories(ContextFolder(), failed);
  absl::Status status = SaveContext(flags, command);
  if (status.ok()) status = WriteFile(ContextFolder() / kInUseFile, flags.name + "\n");
  return status.ok() ? 0 : Fail(status);
}

}  // namespace

absl::Status LoadContext() {
  if (ContextFolder().empty()) return absl::OkStatus();
  const std::string name = ContextInUse();
  if (name.empty()) return absl::OkStatus();
  if (const std::string why = CheckContextName(name); !why.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("GRIDCTL_CONTEXT ", name, ": ", why));
  }
  const absl::StatusOr<Settings> settings = ReadContext(name);
  if (!settings.ok()) return settings.status();
  for (const auto& [variable, value] : *settings) {
    setenv(variable.c_str(), value.c_str(), /*overwrite=*/0);
  }
  return absl::OkStatus();
}

void AddContext(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("context", "settings that are the same in each call, saved under a name");
  command->footer(
      "Without NAME all are listed, * before the one in use. NAME uses it from now on; with "
      "options\n"
      "it has them from now on, and no others. The environment and the command line win.\n"
      "GRIDCTL_CONTEXT names the one for a single shell; empty: none.");
  auto flags = std::make_shared<ContextFlags>();
  AddClientFlags(*command, &flags->client);
  // What is saved is what is typed.
  for (CLI::Option* option : command->get_options()) option->required(false)->envname("");
  CLI::Option* name =
      command->add_option("NAME", flags->name, "of the context")->check(CheckContextName);
  command->add_flag("--remove", flags->remove, "forget it")->needs(name);
  command->callback([=] { *chosen = [flags, command] { return RunContext(*flags, *command); }; });
}

}  // namespace grid::tools
