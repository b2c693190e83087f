// gridctl calls: the calls and streams that are in flight.
#include <CLI/CLI.hpp>
#include <memory>
#include <utility>

#include "grid/admin/report/in_flight_table.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/operate.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct InFlightFlags {
  ClientFlags client;
  internal::ReportsQuestion question{.calls = internal::kDefaultListedCalls};
  bool json = false;
};

int PrintInFlight(Client& client, const InFlightFlags& flags) {
  absl::StatusOr<internal::MemberReports> reports = internal::kMemberReports.CallBlocking(
      client.peer(), flags.question,
      {.timeout = admin::DurationOr(flags.client.timeout_text, kDefaultTimeout)});
  if (absl::IsPermissionDenied(reports.status()) && !flags.client.admin_token_file.empty()) {
    auto done = Operate(client.peer(), flags.client, {.what = "calls", .question = flags.question});
    if (!done.ok()) return FailOperation(done.status(), flags.client);
    reports = std::move(done->reports);
  }
  if (!reports.ok() && !absl::IsUnimplemented(reports.status())) {
    return FailOperation(reports.status(), flags.client);
  }
  if (!reports.ok() || reports->members.empty() || !reports->members[0].in_flight.has_value()) {
    return Fail(absl::UnimplementedError(flags.client.remote + " " + admin::kListsNoCalls));
  }
  const bool printed = flags.json ? PrintJson(admin::InFlightJson(*reports))
                                  : PrintText(admin::InFlightText(*reports));
  return printed ? 0 : CantWrite();
}

}  // namespace

void AddCalls(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("calls", "list the oldest calls and streams that a node serves or awaits");
  command->footer(
      "Needs an operator's credentials or the node's --admin-token-file.\n"
      "Stuck calls come first: their handlers still run well past the deadline.\n"
      "This command and /in-flight.json list at most the 1,000 oldest calls of a member,\n"
      "including the library's own streams, and 3,000 of all members. Further calls are counted.\n"
      "A subroute or peer above 256 bytes loses its middle.");
  auto flags = std::make_shared<InFlightFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_flag("--all", flags->question.of_all, "list the calls of all members");
  command->add_flag("--library", flags->question.library,
                    "include the library's own streams, such as watches");
  command->add_option("--count", flags->question.calls, "the most calls to list for each member")
      ->capture_default_str()
      ->check(CLI::Range(uint64_t{1}, internal::kMaxListedCalls));
  AddJsonFlag(
      *command, &flags->json,
      "print a JSON object: calls (each with member, handler, name, subroute, peer, served, "
      "stream, age_ms, time_left_ms, state, ended, stuck), more, problems");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client,
                        [&](Client& client) { return PrintInFlight(client, *flags); });
    };
  });
}

}  // namespace grid::tools
