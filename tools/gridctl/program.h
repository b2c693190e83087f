// gridctl's command line as a whole: for main, and for each line of gridctl shell.
#ifndef GRID_TOOLS_GRIDCTL_PROGRAM_H_
#define GRID_TOOLS_GRIDCTL_PROGRAM_H_

#include <memory>
#include <string>
#include <vector>

#include "tools/gridctl/command.h"

namespace grid::tools {

// A parser with all commands. It can parse only once. `chosen` must outlive it.
std::unique_ptr<CLI::App> MakeParser(Command* chosen);

// Runs the command that `arguments` name, which lack the program's name. Returns its exit status.
int RunCommand(const std::vector<std::string>& arguments);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_PROGRAM_H_
