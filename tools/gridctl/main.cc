// gridctl: the operator's command.
#include <string>
#include <vector>

#include "tools/gridctl/context.h"
#include "tools/gridctl/program.h"

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv + (argc > 0 ? 1 : 0), argv + argc);
  const absl::Status loaded = grid::tools::LoadContext();
  // `context` can fix it.
  if (!loaded.ok() && !arguments.empty() && arguments.front() != "context") {
    return grid::tools::Fail(absl::InvalidArgumentError(loaded.message()));
  }
  return grid::tools::RunCommand(arguments);
}
