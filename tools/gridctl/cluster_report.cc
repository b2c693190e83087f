#include "tools/gridctl/cluster_report.h"

#include <boost/asio/use_future.hpp>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/cluster_status.h"
#include "tools/gridctl/command.h"

namespace grid::tools {

int WithClient(const ClientFlags& flags, absl::FunctionRef<int(Client&)> run) {
  auto client = Client::Connect(flags, admin::DurationOr(flags.timeout_text, kDefaultTimeout));
  return client.ok() ? run(**client) : Fail(client.status());
}

int WithClusterReport(Client& client, const ClientFlags& flags,
                      absl::FunctionRef<bool(const internal::ClusterReport&)> print) {
  const absl::StatusOr<internal::ClusterReport> report =
      internal::kClusterReport
          .Call(client.peer(), {},
                {.timeout = admin::DurationOr(flags.timeout_text, kDefaultTimeout)},
                boost::asio::use_future)
          .get();
  if (absl::IsUnimplemented(report.status())) {
    return Fail(absl::UnimplementedError(absl::StrCat(
        flags.remote, " has no member list: it is no grid::Node, or runs with --directory none")));
  }
  if (!report.ok()) return FailCall(report.status());
  return print(*report) ? 0 : CantWrite();
}

int WithClusterReport(const ClientFlags& flags,
                      absl::FunctionRef<bool(const internal::ClusterReport&)> print) {
  return WithClient(flags, [&](Client& client) { return WithClusterReport(client, flags, print); });
}

int WithClusterStatus(Client& client, const ClientFlags& flags, PrintStatus print) {
  const RequestOptions options{.timeout = admin::DurationOr(flags.timeout_text, kDefaultTimeout)};
  absl::StatusOr<internal::ClusterReport> report =
      internal::kClusterReport.CallBlocking(client.peer(), {}, options);
  if (!report.ok() && !absl::IsUnimplemented(report.status())) return FailCall(report.status());
  const absl::StatusOr<internal::MemberReports> members =
      internal::kMemberReports.CallBlocking(client.peer(), {.of_all = true}, options);
  if (!report.ok()) {
    if (absl::IsUnimplemented(members.status())) {
      return Fail(absl::UnimplementedError(
          flags.remote + " reports no status: it is a Manager without grid::Admin"));
    }
    if (!members.ok()) return FailCall(members.status());
    report = admin::MembersThatReport(*members);
  }
  internal::MemberReports reports = members.value_or(internal::MemberReports());
  if (!members.ok() && !absl::IsUnimplemented(members.status()) &&
      !absl::IsPermissionDenied(members.status())) {
    for (const internal::ReportedMember& member : report->members) {
      reports.members.push_back(
          {.member = member.name, .error = std::string(members.status().message())});
    }
  }
  return print(*report, reports) ? 0 : CantWrite();
}

}  // namespace grid::tools
