// gridctl names: who holds what.
#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <utility>

#include "grid/admin/report/listings.h"
#include "grid/admin/settings/command_line.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct NamesFlags {
  ClientFlags client;
  std::string path;
  bool attributes = false;
  bool away = false;
  bool json = false;
};

bool PrintEntries(const std::vector<Entry>& entries, bool attributes) {
  std::vector<std::string> lines;
  const size_t width = admin::NameWidth(entries);
  for (const Entry& entry : entries) lines.push_back(admin::EntryLine(entry, width, attributes));
  return PrintLines(lines);
}

int RunNames(const NamesFlags& flags) {
  absl::StatusOr<Selector> selector = SelectorOf(flags.path);
  if (!selector.ok()) return Fail(selector.status());
  auto client = ClusterClient::Connect(flags.client, ClientUse::kNames);
  if (!client.ok()) return Fail(client.status());
  const absl::StatusOr<Resolution> found =
      (*client)->Lookup(std::move(*selector).WithAway(flags.away));
  if (!found.ok()) return Fail(found.status());
  const bool printed =
      flags.json ? PrintJson(boost::json::object{{"names", admin::EntriesToJson(found->entries)},
                                                 {"complete", found->complete}})
                 : PrintEntries(found->entries, flags.attributes);
  if (!printed) return CantWrite();
  if (!found->complete) {
    admin::PrintError(
        "gridctl",
        "the directory has restarted, and some members have not re-registered yet: names "
        "may be missing");
  }
  return 0;
}

}  // namespace

void AddNames(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "names", "list the registered names and their holders, and mark the durable ones");
  auto flags = std::make_shared<NamesFlags>();
  AddClusterFlags(*command, &flags->client);
  command->add_option("PATH", flags->path, "only this name, and those below it: realm/kind/...");
  command->add_flag("--attributes", flags->attributes,
                    "show attributes, except those whose key begins with _");
  command->add_flag("--away", flags->away,
                    "also list the names without a holder that publishers expect back");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: names, each with name, holding, epoch, member, "
              "incarnation (text, as jq changes the digits of such numbers), lifetime (live, "
              "durable or away), attributes; and "
              "complete, false while the directory restarts");
  command->callback([=] { *chosen = [flags] { return RunNames(*flags); }; });
}

}  // namespace grid::tools
