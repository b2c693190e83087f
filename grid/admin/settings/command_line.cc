#include "grid/admin/settings/command_line.h"

#include <CLI/CLI.hpp>
#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "grid/admin/settings/manual_page.h"
#include "grid/admin/settings/suggestion.h"
#include "grid/base/escape.h"
#include "grid/version.h"

namespace grid::admin {
namespace {

// The command that was chosen, or the program itself.
const CLI::App& Chosen(const CLI::App& app) {
  const std::vector<CLI::App*> commands = app.get_subcommands();
  return commands.empty() ? app : *commands.front();
}

// What the program does not know explains more than what is missing beside it: somebody has
// mistyped that. Empty: it knows everything.
std::string Unknown(const CLI::App& app) {
  const std::vector<std::string> unknown = app.remaining(true);
  if (unknown.empty()) return {};
  const CLI::App& chosen = Chosen(app);
  const std::string typed = unknown.front().substr(0, unknown.front().find('='));
  const bool is_flag = typed.starts_with('-');
  std::vector<std::string> known;
  if (is_flag) {
    for (const CLI::Option* option : chosen.get_options()) {
      for (const std::string& name : option->get_lnames()) known.push_back("--" + name);
    }
  } else {
    for (const CLI::App* command : chosen.get_subcommands({})) known.push_back(command->get_name());
  }
  const std::string nearest = NearestTo(typed, known);
  if (nearest == typed) return typed + " must come after the command";
  const char* what = is_flag ? "unknown flag " : known.empty() ? "unexpected " : "unknown command ";
  return what + typed + DidYouMean(nearest);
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
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) {
      app.exit(error);  // prints what was called for
      return ParseResult::Exit(0);
    }
    std::string why = Unknown(app);
    if (why.empty()) {
      why = error.what();
      if (Chosen(app).get_require_subcommand_min() > 0) why += "; --help lists the commands";
    }
    return ParseResult::Refuse(app.get_name(), std::move(why));
  }
  return ParseResult::Go();
}

void PrintError(std::string_view program, std::string_view message) {
  std::string line = std::string(program).append(": ").append(message);
  absl::StripTrailingAsciiWhitespace(&line);
  line = internal::Escaped(line) + '\n';
  std::fflush(stdout);
  std::fwrite(line.data(), 1, line.size(), stderr);
}

}  // namespace grid::admin
