// gridctl: the operator's command.
#include <signal.h>

#include <CLI/CLI.hpp>
#include <string_view>

#include "grid/admin/settings/command_line.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/context.h"

namespace grid::tools {
namespace {

int Run(int argc, char** argv) {
  CLI::App app("Talks to a node of the mesh.", "gridctl");
  app.require_subcommand(1);
  Command chosen;
  AddCall(app, &chosen);
  AddStream(app, &chosen);
  AddBench(app, &chosen);
  AddConformance(app, &chosen);
  AddStatus(app, &chosen);
  AddHandlers(app, &chosen);
  AddTop(app, &chosen);
  AddTrace(app, &chosen);
  AddMembers(app, &chosen);
  AddState(app, &chosen);
  AddMember(app, &chosen);
  AddConnections(app, &chosen);
  AddLogLevel(app, &chosen);
  AddReload(app, &chosen);
  AddNames(app, &chosen);
  AddWatch(app, &chosen);
  AddFlush(app, &chosen);
  AddStart(app, &chosen);
  AddStop(app, &chosen);
  AddSend(app, &chosen);
  AddAsk(app, &chosen);
  AddGather(app, &chosen);
  AddPub(app, &chosen);
  AddSub(app, &chosen);
  AddDrain(app, &chosen);
  AddPatrol(app, &chosen);
  AddCompare(app, &chosen);
  AddDecode(app, &chosen);
  AddTrainDictionary(app, &chosen);
  AddCertificates(app, &chosen);
  AddCompletion(app, &chosen);
  AddContext(app, &chosen);
  const absl::Status loaded = LoadContext();
  // `context` can mend it.
  if (!loaded.ok() && argc > 1 && argv[1] != std::string_view("context")) {
    return Fail(absl::InvalidArgumentError(loaded.message()));
  }
  if (const ParseResult parsed = ParseArguments(app, argc, argv); !parsed.go()) {
    return parsed.status();
  }
  signal(SIGPIPE, SIG_IGN);  // a reader of our output that goes away is a failed write
  return chosen();
}

}  // namespace
}  // namespace grid::tools

int main(int argc, char** argv) { return grid::tools::Run(argc, argv); }
