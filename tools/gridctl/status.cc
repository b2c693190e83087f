// gridctl status: how all members are.
#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <thread>

#include "grid/admin/report/cluster_status.h"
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
};

int RunStatus(Client& client, const StatusFlags& flags) {
  const RequestOptions options{.timeout =
                                   admin::DurationOr(flags.client.timeout_text, kDefaultTimeout)};
  for (;; std::this_thread::sleep_for(flags.every)) {
    absl::StatusOr<internal::ClusterReport> report =
        internal::kClusterReport.CallBlocking(client.peer(), {}, options);
    if (!report.ok() && !absl::IsUnimplemented(report.status())) return FailCall(report.status());
    // Without it the table has gaps.
    const internal::MemberReports told =
        internal::kMemberReports.CallBlocking(client.peer(), {.of_all = true}, options)
            .value_or(internal::MemberReports());
    if (!report.ok() && told.members.empty()) {
      return Fail(absl::UnimplementedError(
          flags.client.remote +
          " reports no status: it is a Manager without grid::Admin, or runs an older release"));
    }
    if (!report.ok()) report = admin::MembersThatReport(told);
    const WallTime now = RealClock()->WallNow();
    if (flags.json) {
      if (!PrintJson(admin::ClusterStatusJson(*report, now, told))) return CantWrite();
    } else {
      const std::string text = admin::ClusterStatusText(*report, now, told);
      if (!(flags.every.count() > 0 ? PrintInPlace(text) : PrintText(text))) return CantWrite();
    }
    if (flags.every.count() == 0) return 0;
  }
}

}  // namespace

void AddStatus(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("status", "show the health of all members, and any problems");
  command->footer(
      "Any node reports on all members. round trip: the longest from another member, in clusters "
      "of\n"
      "up to 16; requests: in flight; errors: of handlers and actors since the member started;\n"
      "messages/s and bytes/s: both directions, rounded. Problems are listed below the table.");
  auto flags = std::make_shared<StatusFlags>();
  AddClientFlags(*command, &flags->client);
  admin::AddDurationOption(*command, "--every", &flags->every,
                           "repeat at this interval, such as 2s, until interrupted");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: majority, members (as `gridctl members` has them, with "
              "up_seconds, version, round_trip_us, errors), problems, leader, voters");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) { return RunStatus(client, *flags); });
    };
  });
}

}  // namespace grid::tools
