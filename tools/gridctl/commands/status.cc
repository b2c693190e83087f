// gridctl status: how all members are.
#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <thread>

#include "grid/admin/report/cluster_status.h"
#include "grid/admin/settings/command_line.h"
#include "grid/base/clock.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct StatusFlags {
  ClientFlags client;
  std::chrono::milliseconds every{0};
  bool json = false;
  bool check = false;
};

int RunStatus(Client& client, const StatusFlags& flags) {
  bool fails_check = false;
  const auto print = [&](const internal::ClusterReport& report,
                         const internal::MemberReports& members) {
    fails_check =
        flags.check && (report.members.empty() || !admin::ProblemsOf(report, members).empty());
    const WallTime now = RealClock()->WallNow();
    if (flags.json) return PrintJson(admin::ClusterStatusJson(report, now, members));
    const std::string text = admin::ClusterStatusText(report, now, members);
    return flags.every.count() > 0 ? PrintInPlace(text) : PrintText(text);
  };
  for (;; std::this_thread::sleep_for(flags.every)) {
    const int status = WithClusterStatus(client, flags.client, print);
    if (status == 0 && fails_check) return admin::kExitFailure;
    if (status != 0 || flags.every.count() == 0) return status;
  }
}

}  // namespace

void AddStatus(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("status", "show the health of all members, and any problems");
  command->footer(
      "Any node reports on all members. Without a directory, ask a Node or a Manager with an\n"
      "Admin. The report also has the cluster's name, the versions of kinds, and the program's\n"
      "own metrics. Problems are listed below the table.\n"
      "  round trip           the longest from another member, in clusters of up to 16\n"
      "  requests             in flight\n"
      "  errors               of handlers and actors since the member started\n"
      "  messages/s, bytes/s  both directions, rounded\n"
      "  ready, program       the program's own\n"
      "  version              the library's\n"
      "Empty columns are left out, so scripts should use --json. There, the values of metrics are\n"
      "strings. Each of the findings has its text, the members at fault, and its severity:\n"
      "problem or warning. A saturated I/O thread is among the problems, with severity warning.");
  auto flags = std::make_shared<StatusFlags>();
  AddClientFlags(*command, &flags->client);
  admin::AddDurationOption(*command, "--every", &flags->every,
                           "repeat at this interval, such as 2s, until interrupted");
  command->add_flag("--check", flags->check,
                    "exit with 1 if the cluster has a problem; warnings don't count. For a "
                    "container's health check, use the command health");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: majority, members (as `gridctl members` has them, with "
              "up_seconds, version, round_trip_us, errors, program, program_version, ready, "
              "log_level, metrics, more_metrics, stuck, stuck_actors, differs_in), problems, "
              "warnings, findings, leader, voters, cluster");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) { return RunStatus(client, *flags); });
    };
  });
}

}  // namespace grid::tools
