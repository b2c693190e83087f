// gridctl connections: lists the connections of a node, or closes one.
#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/admin/report/text_table.h"
#include "grid/node/reports/connection_service.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/operate.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using internal::ConnectionList;

struct ConnectionsFlags {
  ClientFlags client;
  uint64_t close = 0;
  bool json = false;
};

absl::StatusOr<ConnectionList> AskForConnections(Client& client, const ConnectionsFlags& flags) {
  absl::StatusOr<ConnectionList> list = internal::kConnections.CallBlocking(
      client.peer(), {.close = flags.close},
      {.timeout = admin::DurationOr(flags.client.timeout_text, kDefaultTimeout)});
  if (!absl::IsUnimplemented(list.status())) return list;
  return WithDelivery(
      absl::UnimplementedError("the server is no grid::Node, and has no grid::Admin"),
      Delivery::kRejected);
}

int ListConnections(Client& client, const ConnectionsFlags& flags) {
  const absl::StatusOr<ConnectionList> list = AskForConnections(client, flags);
  if (!list.ok()) return FailCall(list.status());
  std::vector<admin::TextRow> rows = {
      {"number", "name", "role", "address", "credential", "subject"}};
  boost::json::array objects;
  for (const internal::ReportedConnection& one : list->connections) {
    std::vector<std::string> proven = one.alternative_names;
    if (!one.subject.empty()) proven.insert(proven.begin(), one.subject);
    rows.push_back({absl::StrCat(one.number), one.name, one.role, one.address, one.source,
                    absl::StrJoin(proven, " ")});
    objects.push_back({{"number", one.number},
                       {"name", one.name},
                       {"role", one.role},
                       {"address", one.address},
                       {"source", one.source},
                       {"subject", one.subject},
                       {"alternative_names", boost::json::array(one.alternative_names.begin(),
                                                                one.alternative_names.end())}});
  }
  const bool printed = flags.json ? PrintJson({{"connections", std::move(objects)}})
                                  : PrintText(admin::TextTable(rows));
  return printed ? 0 : CantWrite();
}

int CloseConnection(Client& client, const ConnectionsFlags& flags) {
  const admin::Operation disconnect{.what = "disconnect", .argument = absl::StrCat(flags.close)};
  const absl::Status closed = flags.client.admin_token_file.empty()
                                  ? AskForConnections(client, flags).status()
                                  : Operate(client.peer(), flags.client, disconnect).status();
  if (!closed.ok()) return FailOperation(closed, flags.client);
  const bool printed = flags.json ? PrintJson({{"closed", flags.close}})
                                  : PrintLine(absl::StrCat("connection ", flags.close, " closed"));
  return printed ? 0 : CantWrite();
}

}  // namespace

void AddConnections(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "connections", "list a node's connections with their identities, or close one");
  command->footer(
      "Closing needs an operator's credentials or the node's --admin-token-file. The other side "
      "can\n"
      "connect again: to keep it out, deny it in the access rules or retire its token first.");
  auto flags = std::make_shared<ConnectionsFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_option("--close", flags->close, "close the connection with this number")
      ->check(CLI::PositiveNumber);
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: connections, each with number, name, role, address, source, "
              "subject, alternative_names; or closed");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) {
        return flags->close == 0 ? ListConnections(client, *flags)
                                 : CloseConnection(client, *flags);
      });
    };
  });
}

}  // namespace grid::tools
