// gridctl completion: what makes a shell complete commands and options, from the parser's own table.
#include <CLI/CLI.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

std::string OptionsOf(const CLI::App& command) {
  std::vector<std::string> names;
  for (const CLI::Option* option : command.get_options()) {
    for (const std::string& name : option->get_lnames()) names.push_back("--" + name);
  }
  return absl::StrJoin(names, " ");
}

std::string Script(const CLI::App& app) {
  std::vector<std::string> commands;
  std::string cases;
  for (const CLI::App* command : app.get_subcommands({})) {
    commands.push_back(command->get_name());
    absl::StrAppend(&cases, "    ", command->get_name(), ") known='", OptionsOf(*command),
                    "' ;;\n");
  }
  return absl::StrCat(R"(_gridctl() {
  local word=${COMP_WORDS[COMP_CWORD]} known=
  case ${COMP_WORDS[1]} in
)",
                      cases, R"(  esac
  [ "$COMP_CWORD" -gt 1 ] || known=')",
                      absl::StrJoin(commands, " "), R"('
  case $COMP_CWORD:$word in
    1:* | *:-*) COMPREPLY=($(compgen -W "$known" -- "$word")) ;;
  esac
}
[ -z "${ZSH_VERSION:-}" ] || { autoload -U bashcompinit && bashcompinit; }
complete -o default -F _gridctl gridctl
)");
}

}  // namespace

void AddCompletion(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("completion", "print the shell completion script");
  command->footer("For bash, and for zsh after its compinit: source <(gridctl completion)");
  command->callback(
      [&app, chosen] { *chosen = [&app] { return PrintText(Script(app)) ? 0 : CantWrite(); }; });
}

}  // namespace grid::tools
