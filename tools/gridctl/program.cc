#include "tools/gridctl/program.h"

#include <signal.h>

#include <CLI/CLI.hpp>

#include "grid/admin/settings/command_line.h"

namespace grid::tools {

std::unique_ptr<CLI::App> MakeParser(Command* chosen) {
  auto parser = std::make_unique<CLI::App>("Talks to a node of the mesh.", "gridctl");
  CLI::App& app = *parser;
  app.require_subcommand(1);
  AddCall(app, chosen);
  AddStream(app, chosen);
  AddBench(app, chosen);
  AddConformance(app, chosen);
  AddStatus(app, chosen);
  AddHealth(app, chosen);
  AddHandlers(app, chosen);
  AddTop(app, chosen);
  AddCalls(app, chosen);
  AddTrace(app, chosen);
  AddMembers(app, chosen);
  AddState(app, chosen);
  AddMember(app, chosen);
  AddConnections(app, chosen);
  AddLogLevel(app, chosen);
  AddReload(app, chosen);
  AddNames(app, chosen);
  AddWatch(app, chosen);
  AddFlush(app, chosen);
  AddStart(app, chosen);
  AddStop(app, chosen);
  AddSend(app, chosen);
  AddAsk(app, chosen);
  AddGather(app, chosen);
  AddPub(app, chosen);
  AddSub(app, chosen);
  AddDrain(app, chosen);
  AddPatrol(app, chosen);
  AddCompare(app, chosen);
  AddDecode(app, chosen);
  AddTrainDictionary(app, chosen);
  AddCertificates(app, chosen);
  AddAccess(app, chosen);
  AddCompletion(app, chosen);
  AddContext(app, chosen);
  AddShell(app, chosen);
  return parser;
}

int RunCommand(const std::vector<std::string>& arguments) {
  Command chosen;
  const std::unique_ptr<CLI::App> parser = MakeParser(&chosen);
  std::vector<const char*> argv = {"gridctl"};
  for (const std::string& argument : arguments) argv.push_back(argument.c_str());
  const admin::ParseResult parsed =
      admin::ParseArguments(*parser, static_cast<int>(argv.size()), argv.data());
  if (!parsed.go()) return parsed.status();
  signal(SIGPIPE, SIG_IGN);  // a reader of our output that goes away is a failed write
  return chosen();
}

}  // namespace grid::tools
