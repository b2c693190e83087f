// gridctl start: brings an actor to life on some member.
#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/placement.h"
#include "grid/base/host_url.h"
#include "grid/node/options/manager_options.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct StartFlags {
  ClientFlags client;
  std::string name;
  std::string on;
  std::string placement;
  std::vector<std::string> parameters;  // "key=value"
  bool json = false;
};

absl::StatusOr<StartRequest> RequestOf(const StartFlags& flags) {
  absl::StatusOr<Name> name = Name::Parse(flags.name);
  if (!name.ok()) return name.status();
  StartRequest request{.name = *std::move(name)};
  if (!flags.on.empty()) request.placement = Placement::On(flags.on);
  if (!flags.placement.empty()) {
    absl::StatusOr<Placement> placement = Placement::Parse(flags.placement);
    if (!placement.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--placement: ", placement.status().message()));
    }
    request.placement = *std::move(placement);
  }
  for (const std::string& entry : flags.parameters) {
    const size_t equals = entry.find('=');
    if (equals == std::string::npos) {
      return absl::InvalidArgumentError(absl::StrCat("--param ", entry, ": not KEY=VALUE"));
    }
    request.parameters.insert_or_assign(entry.substr(0, equals), entry.substr(equals + 1));
  }
  absl::Status status = CheckStartParameters(request.parameters);
  if (!status.ok()) return absl::InvalidArgumentError(absl::StrCat("--param: ", status.message()));
  return request;
}

// Those that may be chosen.
std::set<std::string> HostsOf(const MembershipView& view, const Name& name) {
  std::set<std::string> hosts;
  for (const Member& member : view.members) {
    const bool up = member.state == MemberState::kUp;
    if (up && !HostedKind(member, name).empty()) hosts.insert(member.name);
  }
  return hosts;
}

int RunStart(StartFlags flags) {
  if (!flags.on.empty()) {
    absl::StatusOr<std::string> member = internal::TypedHost("--on", flags.on, flags.client.node);
    if (!member.ok()) return Fail(member.status());
    flags.on = NormalName(*member);
  }
  absl::StatusOr<StartRequest> request = RequestOf(flags);
  if (!request.ok()) return Fail(request.status());
  auto cluster = ClusterClient::Connect(flags.client);
  if (!cluster.ok()) return Fail(cluster.status());
  request->policy.deadline = (*cluster)->timeout();
  const std::string name = request->name.text();
  if (!flags.on.empty()) (*cluster)->AwaitMember(flags.on);
  (*cluster)->Reach(flags.on.empty() ? HostsOf(*(*cluster)->node().members().View(), request->name)
                                     : std::set<std::string>{flags.on});
  (*cluster)->AwaitLoads(request->placement);
  const absl::StatusOr<StartResult> started =
      (*cluster)->node().starter().Start(*std::move(request), boost::asio::use_future).get();
  if (!started.ok()) {
    if (flags.json) PrintJson(ErrorToJson(started.status()));
    return FailCall(started.status());
  }
  const std::string outcome = started->already_running ? "already running" : "started";
  const bool printed = flags.json
                           ? PrintJson(boost::json::object{{"name", name},
                                                           {"outcome", outcome},
                                                           {"member", started->member},
                                                           {"epoch", started->epoch}})
                           : PrintLine(absl::StrCat(name, " ", outcome, " at ", started->member));
  return printed ? 0 : CantWrite();
}

}  // namespace

void AddStart(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("start", "start an actor and print where it runs");
  command->footer("The command also succeeds if the actor is already running.");
  auto flags = std::make_shared<StartFlags>();
  AddClusterFlags(*command, &flags->client);
  command->add_option("NAME", flags->name, "REALM/KIND/KEY: the path of its kind, and a key")
      ->required();
  CLI::Option* on = command->add_option("--on", flags->on, "on this member and no other");
  command
      ->add_option(
          "--placement", flags->placement,
          "how to choose the member: spread (the default), random, round-robin, hash, "
          "least(METRIC), on(MEMBER), near-caller, beside(PATH) or with(KEY=VALUE), in any letter "
          "case. isolated(...) around any of them runs the actor in its own process")
      ->excludes(on);
  command
      ->add_option("--param", flags->parameters,
                   "KEY=VALUE for the actor's factory; repeatable. Keys that begin with _ are "
                   "hidden from listings")
      ->allow_extra_args(false);
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: name, outcome (started, already running), member, epoch");
  command->callback([=] { *chosen = [flags] { return RunStart(*flags); }; });
}

}  // namespace grid::tools
