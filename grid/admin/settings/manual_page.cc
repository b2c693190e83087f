#include "grid/admin/settings/manual_page.h"

#include <CLI/CLI.hpp>
#include <map>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "grid/version.h"

namespace grid::admin {
namespace {

// As text: a line that begins with a dot would be a request.
std::string Plain(const std::string& text) {
  return "\\&" + absl::StrReplaceAll(text, {{"\\", "\\e"}, {"-", "\\-"}, {"\n", "\n\\&"}});
}

std::string Footer(const CLI::App& command) {
  if (command.get_footer().empty()) return "";
  return absl::StrCat(".PP\n.nf\n", Plain(command.get_footer()), "\n.fi\n");
}

std::string NamesOf(const CLI::Option& option) {
  if (option.get_positional()) return option.get_name(/*positional=*/true);
  std::string names = option.get_name(false, /*all_options=*/true);
  // Behind a colon CLI11 lists what is allowed.
  const std::string type = option.get_type_name();
  if (option.get_type_size() != 0) absl::StrAppend(&names, " ", type.substr(0, type.find(':')));
  return names;
}

std::string OptionText(const CLI::Option& option) {
  std::string text = option.get_description();
  if (!option.get_default_str().empty()) {
    absl::StrAppend(&text, "; default: ", option.get_default_str());
  }
  if (!option.get_envname().empty()) absl::StrAppend(&text, " (", option.get_envname(), ")");
  return absl::StrCat(".TP\n.B ", Plain(NamesOf(option)), "\n", Plain(text), "\n");
}

// Options by their text, and how many commands have them.
using Shared = std::map<std::string, int>;

Shared SharedOptions(const std::vector<const CLI::App*>& commands) {
  Shared shared;
  for (const CLI::App* command : commands) {
    for (const CLI::Option* option : command->get_options()) ++shared[OptionText(*option)];
  }
  std::erase_if(shared, [](const auto& option) { return option.second < 5; });
  return shared;
}

std::string CommandText(const CLI::App& command, const Shared& shared) {
  std::string usage = command.get_name();
  std::string options;
  std::vector<std::string> others;
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_positional()) absl::StrAppend(&usage, " ", NamesOf(*option));
    const std::string text = OptionText(*option);
    if (shared.contains(text)) {
      others.push_back(option->get_name());
    } else {
      options += text;
    }
  }
  return absl::StrCat(".SS ", Plain(usage), "\n", Plain(command.get_description()), "\n", options,
                      ".PP\nAlso ", Plain(absl::StrJoin(others, ", ")), ".\n", Footer(command));
}

}  // namespace

std::string ManualPage(const CLI::App& program) {
  const std::string& name = program.get_name();
  const std::vector<const CLI::App*> commands = program.get_subcommands({});
  std::string page = absl::StrCat(
      ".TH ", absl::AsciiStrToUpper(name), " 1 \"\" \"grid ", GRID_VERSION, "\"\n.SH NAME\n", name,
      " \\- ", Plain(program.get_description()), "\n.SH SYNOPSIS\n.B ", name,
      commands.empty() ? "" : "\nCOMMAND", "\n[OPTION]...\n.SH OPTIONS\n");
  for (const CLI::Option* option : program.get_options()) page += OptionText(*option);
  page += Footer(program);
  if (commands.empty()) return page;
  const Shared shared = SharedOptions(commands);
  page += ".SH OPTIONS OF MANY COMMANDS\n";
  for (const auto& [text, count] : shared) page += text;
  page += ".SH COMMANDS\n";
  for (const CLI::App* command : commands) page += CommandText(*command, shared);
  return page;
}

}  // namespace grid::admin
