// gridctl flush: takes every name from its holder.
#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct FlushFlags {
  ClientFlags client;
  bool confirm = false;
  bool json = false;
};

int RunFlush(const FlushFlags& flags) {
  if (!flags.confirm) {
    return Fail(absl::InvalidArgumentError(
        "flush: revokes every name in the cluster; pass --confirm to proceed"));
  }
  auto client = ClusterClient::Connect(flags.client, ClientUse::kNames);
  if (!client.ok()) return Fail(client.status());
  const absl::StatusOr<uint64_t> removed =
      (*client)->directory().Flush((*client)->timeout(), boost::asio::use_future).get();
  if (!removed.ok()) return Fail((*client)->Explain(removed.status()));
  const std::string line = absl::StrCat(*removed, " names flushed");
  const bool printed =
      flags.json ? PrintJson(boost::json::object{{"flushed", *removed}}) : PrintLine(line);
  return printed ? 0 : CantWrite();
}

}  // namespace

void AddFlush(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("flush", "revoke every registered name");
  command->footer(
      "Holders notice at their next lease renewal and stop the work that depends on their names.\n"
      "Until then, for one lease at most, no names are granted. Flushing needs an operator's\n"
      "credentials, or --member and a --local that the node has as a --peer.");
  auto flags = std::make_shared<FlushFlags>();
  AddClusterFlags(*command, &flags->client);
  command->add_flag("--confirm", flags->confirm, "required; without it nothing is flushed");
  AddJsonFlag(*command, &flags->json, "print a JSON object: flushed");
  command->callback([=] { *chosen = [flags] { return RunFlush(*flags); }; });
}

}  // namespace grid::tools
