// Arbitrary text as gridnode's configuration, as a patrol file and as access rules. Each is read or
// refused with the name of its file, and nothing throws or runs without end.
#include <CLI/CLI.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "fuzz/require.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/yaml_config.h"
#include "grid/authorization.h"
#include "tools/gridctl/patrol_file.h"

namespace grid::tools {
namespace {

using fuzz::Require;

struct Program {
  Program() {
    admin::AddNodeFlags(app, NodeOption::Subject::kConnections, &options);
    admin::AddNodeFlags(app, NodeOption::Subject::kMember, &options);
    app.set_config("--config", "file");
  }

  NodeOptions options;
  CLI::App app;
};

void TryConfiguration(const std::string& text) {
  static const Program* const program = new Program;
  std::istringstream input(text);
  std::vector<std::string> warnings;
  try {
    admin::YamlConfig(program->app, &warnings).from_config(input);
  } catch (const CLI::ConversionError& error) {
    Require(std::string(error.what()).starts_with("--config: file"), "an error names no file");
  }
  for (const std::string& warning : warnings) {
    Require(warning.starts_with("file:"), "a warning names no file");
  }
}

void RequireFileName(const absl::Status& status) {
  Require(status.ok() || std::string(status.message()).starts_with("file:"),
          "an error names no file");
}

void Run(const std::string& text) {
  TryConfiguration(text);
  RequireFileName(ParsePatrolFile("file", text).status());
  const absl::StatusOr<std::vector<AccessRule>> rules = ParseAccessRules("file", text);
  RequireFileName(rules.status());
  Require(!rules.ok() || MakeAuthorizer(*rules).ok(), "rules that were read can't be used");
}

}  // namespace
}  // namespace grid::tools

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::tools::Run(std::string(data, data + size));
  return 0;
}
