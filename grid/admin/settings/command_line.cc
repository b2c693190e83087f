#include "grid/admin/settings/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/suggestion.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/version.h"

namespace grid::admin {
namespace {

// The command that was chosen, or the program itself.
const CLI::App& Chosen(const CLI::App& app) {
  const std::vector<CLI::App*> commands = app.get_subcommands();
  return commands.empty() ? app : *commands.front();
}

struct Swallowed {
  std::string why;  // empty: there is none
  bool is_security = false;
};

// Finds a flag that has taken the next flag as its value, as when a shell variable is unset.
Swallowed SwallowedFlag(const CLI::App& command, std::span<const char* const> arguments) {
  for (const CLI::Option* option : command.parse_order()) {
    for (const std::string& value : option->results()) {
      const std::string flag = value.substr(0, value.find('='));
      if (!option->nonpositional() || !flag.starts_with("--") ||
          command.get_option_no_throw(flag) == nullptr ||
          std::ranges::count(arguments, absl::StrCat(option->get_name(), "=", value)) > 0) {
        continue;
      }
      return {absl::StrCat(option->get_name(), " has taken the flag ", flag,
                           " as its value; its own value is missing"),
              HasTrait(flag.substr(2), Setting::kSecurity)};
    }
  }
  return {};
}

// Explains the first unknown argument, which is the likely cause of any missing one. May be empty.
std::string Unknown(const CLI::App& app) {
  const std::vector<std::string> unknown = app.remaining(true);
  if (unknown.empty()) return {};
  const CLI::App& chosen = Chosen(app);
  const std::string& first = unknown.front();
  const bool is_flag = first.starts_with('-');
  const std::string typed = is_flag ? first.substr(0, first.find('=')) : first;
  std::vector<std::string> known;
  for (const CLI::App* command : chosen.get_subcommands({})) known.push_back(command->get_name());
  const bool has_commands = !known.empty();
  for (const CLI::Option* option : chosen.get_options()) {
    for (const std::string& name : option->get_lnames()) known.push_back("--" + name);
  }
  if (std::count(known.begin(), known.end(), typed) > 0)
    return typed + " must come after the command";
  if (!has_commands && (typed == "true" || typed == "false"))
    return "unexpected " + typed + "; write --FLAG=" + typed;
  const char* what = is_flag ? "unknown flag " : has_commands ? "unknown command " : "unexpected ";
  return what + WithoutUserInfo(typed) + HintFor(typed, known);
}

void ReadIntegersAsDecimal(CLI::App& command) {
  for (CLI::Option* option : command.get_options()) {
    const std::string type = option->get_type_name();
    if (type.starts_with("INT") || type.starts_with("UINT")) option->transform(WithoutLeadingZeros);
  }
  for (CLI::App* subcommand : command.get_subcommands({})) ReadIntegersAsDecimal(*subcommand);
}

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

// The program's page in the language of man(7), made from the table of its options.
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

}  // namespace

ParseResult ParseResult::Refuse(std::string_view program, std::string why) {
  PrintError(program, why);
  return {kExitBadArguments, std::move(why)};
}

ParseResult ParseArguments(CLI::App& app, int argc, const char* const* argv) {
  // A server's own flags take precedence.
  if (app.get_option_no_throw("--version") == nullptr) {
    app.set_version_flag("--version", app.get_name() + " " + GRID_VERSION);
  }
  if (app.get_option_no_throw("--manual") == nullptr) {
    app.add_flag_callback(
           "--manual", [&app] { throw CLI::CallForVersion(ManualPage(app), 0); },
           "Print the man page")
        ->configurable(false);
  }
  // The parser would read an empty value as true.
  if (std::count(argv, argv + argc, std::string_view("--insecure=")) > 0)
    return ParseResult::Refuse(app.get_name(), "--insecure=: the value is empty");
  ReadIntegersAsDecimal(app);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) {
      app.exit(error);  // prints what was called for
      return ParseResult::Exit(0);
    }
    std::string why = SwallowedFlag(Chosen(app), {argv, argv + argc}).why;
    if (why.empty()) why = Unknown(app);
    if (why.empty()) {
      why = error.what();
      if (Chosen(app).get_require_subcommand_min() > 0) why += "; --help lists the commands";
    }
    return ParseResult::Refuse(app.get_name(), std::move(why));
  }
  const Swallowed slip = SwallowedFlag(Chosen(app), {argv, argv + argc});
  if (slip.is_security) return ParseResult::Refuse(app.get_name(), slip.why);
  if (!slip.why.empty()) PrintError(app.get_name(), "warning: " + slip.why);
  return ParseResult::Go();
}

std::string WithoutLeadingZeros(std::string text) {
  const size_t first = std::min(text.find_first_not_of(" \t+-"), text.size());
  size_t end = first;
  while (text[end] == '0' && absl::ascii_isdigit(static_cast<unsigned char>(text[end + 1]))) ++end;
  return text.erase(first, end - first);
}

void PrintError(std::string_view program, std::string_view message) {
  if (program.empty()) return;
  std::string line = std::string(program).append(": ").append(message);
  absl::StripTrailingAsciiWhitespace(&line);
  line = internal::Escaped(line) + '\n';
  std::fflush(stdout);
  std::fwrite(line.data(), 1, line.size(), stderr);
}

}  // namespace grid::admin
