// gridctl: the operator's command.
#include <cstdio>
#include <cstdlib>
#include <new>
#include <string>
#include <vector>

#include "tools/gridctl/context.h"
#include "tools/gridctl/program.h"

int main(int argc, char** argv) {
  // The size of a pipe's input is not known in advance, so a memory limit may come before ours.
  std::set_new_handler([] {
    std::fputs("gridctl: out of memory: the input or a response exceeds the memory limit\n",
               stderr);
    std::_Exit(1);
  });
  const std::vector<std::string> arguments(argv + (argc > 0 ? 1 : 0), argv + argc);
  const absl::Status loaded = grid::tools::LoadContext();
  // `context` can fix it.
  if (!loaded.ok() && !arguments.empty() && arguments.front() != "context") {
    return grid::tools::Fail(absl::InvalidArgumentError(loaded.message()));
  }
  return grid::tools::RunCommand(arguments);
}
