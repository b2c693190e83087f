// gridctl stop and drain: end actors, or take a member out of service.
#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/json/object.hpp>
#include <deque>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/member_drain.h"
#include "grid/admin/settings/command_line.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/node/options/manager_options.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/operate.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace asio = boost::asio;
namespace json = boost::json;

using std::chrono::milliseconds;

constexpr milliseconds kDefaultLimit{30'000};
constexpr size_t kAtATime = 64;

struct StopFlags {
  ClientFlags client;
  std::string path;  // of drain also a member
  std::string mode = "after-queue";
  std::string limit;  // empty: kDefaultLimit
  bool json = false;
};

const std::map<std::string, StopMode> kModes = {{"after-current", StopMode::kAfterCurrent},
                                                {"after-queue", StopMode::kAfterQueue},
                                                {"kill", StopMode::kKill}};

// False: nobody reads it.
bool PrintStopped(const Entry& entry, const absl::StatusOr<StopResult>& stopped, bool as_json) {
  const std::string name = entry.name.text();
  if (as_json) {
    json::object out{{"name", name}, {"member", entry.member}, {"epoch", entry.epoch}};
    out["outcome"] = !stopped.ok() ? "failed" : stopped->killed ? "killed" : "stopped";
    if (!stopped.ok()) {
      for (auto& item : ErrorToJson(stopped.status())) out[item.key()] = item.value();
    }
    return PrintJson(out);
  }
  if (!stopped.ok()) {
    const char* const hint = absl::IsDeadlineExceeded(stopped.status())
                                 ? "; a killed actor keeps its name until its handler returns"
                                 : "";
    admin::PrintError(
        "gridctl",
        absl::StrCat(name, ": ", stopped.status().message(), " (",
                     std::string(DeliveryName(DeliveryOf(stopped.status()))), ")", hint));
    return true;
  }
  return PrintLine(
      absl::StrCat(name, stopped->killed ? " killed at " : " stopped at ", entry.member));
}

// Stops all of them, some at a time; prints what became of each, in their order.
int StopAll(ClusterClient& cluster, const std::vector<Entry>& entries, const StopFlags& flags) {
  cluster.ReachHolders(entries);
  const milliseconds limit = admin::DurationOr(flags.limit, kDefaultLimit);
  std::deque<std::pair<Entry, std::future<absl::StatusOr<StopResult>>>> under_way;
  bool failed = false, printed = true;
  const auto finish = [&] {
    const absl::StatusOr<StopResult> stopped = under_way.front().second.get();
    failed = failed || !stopped.ok();
    printed = printed && PrintStopped(under_way.front().first, stopped, flags.json);
    under_way.pop_front();
  };
  for (const Entry& entry : entries) {
    if (under_way.size() == kAtATime) finish();
    StopRequest request{.name = entry.name,
                        .member = entry.member,
                        .epoch = entry.epoch,
                        .mode = kModes.at(flags.mode),
                        .limit = limit,
                        .timeout = limit + cluster.timeout()};
    under_way.emplace_back(entry,
                           cluster.node().starter().Stop(std::move(request), asio::use_future));
  }
  while (!under_way.empty()) finish();
  if (!printed) return CantWrite();
  return failed ? admin::kExitFailure : 0;
}

// Resolves and stops; nobody there is a failure.
int StopSelected(ClusterClient& cluster, const Selector& selector, const StopFlags& flags) {
  const absl::StatusOr<std::vector<Entry>> entries = cluster.Resolve(selector);
  if (!entries.ok()) return Fail(entries.status());
  const char* const hint = flags.path.contains("/") ? "" : "; a member is written HOST:PORT";
  if (entries->empty()) return Fail(absl::NotFoundError("no actor at " + flags.path + hint));
  return StopAll(cluster, *entries, flags);
}

int RunStop(const StopFlags& flags) {
  absl::StatusOr<Name> name = Name::Parse(flags.path);
  if (!name.ok()) {
    return Fail(absl::InvalidArgumentError(
        absl::StrCat(name.status().message(),
                     "; stop needs a full name; use drain for all actors below a path")));
  }
  auto cluster = ClusterClient::Connect(flags.client);
  if (!cluster.ok()) return Fail(cluster.status());
  return StopSelected(**cluster, Selector::Of({*name}), flags);
}

// Returns how many actors drain with the member.
absl::StatusOr<uint64_t> AskToDrain(ClusterClient& cluster, const StopFlags& flags) {
  const Connection member = cluster.node().manager().Connection(flags.path);
  if (flags.client.admin_token_file.empty()) {
    return DrainMember(member, cluster.timeout(), asio::use_future).get();
  }
  const absl::StatusOr<admin::Operated> done = Operate(member, flags.client, {.what = "drain"});
  if (!done.ok()) return done.status();
  return done->actors;
}

int DrainOne(ClusterClient& cluster, const StopFlags& flags) {
  const std::shared_ptr<const MembershipView> view = cluster.node().members().View();
  if (const Member* const member = view->Find(flags.path);
      member == nullptr || member->state == MemberState::kDown) {
    return Fail(absl::NotFoundError(absl::StrCat(flags.path, " is not a member")));
  }
  cluster.Reach({flags.path});
  const absl::StatusOr<uint64_t> marked = AskToDrain(cluster, flags);
  if (!marked.ok()) {
    if (flags.json) PrintJson(ErrorToJson(marked.status()));
    return FailOperation(marked.status(), flags.client);
  }
  const bool printed =
      flags.json
          ? PrintJson(json::object{{"member", flags.path}, {"actors", *marked}})
          : PrintLine(absl::StrCat(flags.path, " is draining, with its ", *marked, " actors"));
  return printed ? 0 : CantWrite();
}

int RunDrain(StopFlags flags) {
  // No path has a colon.
  const bool member = flags.path.contains(':');
  if (member) {
    absl::StatusOr<std::string> name = internal::TypedHost("MEMBER", flags.path, flags.client.node);
    if (!name.ok()) return Fail(name.status());
    flags.path = *std::move(name);
  }
  absl::StatusOr<Path> path = member ? Path::Root() : Path::Parse(flags.path);
  if (!path.ok()) return Fail(path.status());
  auto cluster = ClusterClient::Connect(flags.client);
  if (!cluster.ok()) return Fail(cluster.status());
  if (member) return DrainOne(**cluster, flags);
  return StopSelected(**cluster, Selector::Under(*std::move(path)), flags);
}

void AddLimit(CLI::App& command, StopFlags* flags) {
  admin::AddDurationOption(command, "--limit", &flags->limit,
                           "kill actors that have not stopped after this time; default: 30s");
}

}  // namespace

void AddStop(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("stop", "stop an actor, wherever it runs");
  auto flags = std::make_shared<StopFlags>();
  AddClusterFlags(*command, &flags->client);
  command
      ->add_option("PATH", flags->path,
                   "the actor's full name; a shared name stops all its holders")
      ->required();
  command
      ->add_option(
          "--mode", flags->mode,
          "after-current (reject queued messages), after-queue (handle them first) or kill")
      ->check(CLI::IsMember({"after-current", "after-queue", "kill"}))
      ->capture_default_str();
  AddLimit(*command, flags.get());
  AddJsonFlag(*command, &flags->json,
              "each as a JSON object: name, member, epoch, outcome (stopped, killed, failed)");
  command->callback([=] { *chosen = [flags] { return RunStop(*flags); }; });
}

void AddDrain(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "drain", "take a member out of service, or stop all actors below a path; needs a directory");
  command->footer(
      "A draining member and its actors keep running, but no new actors start there, and messages "
      "go\n"
      "to other members where possible. This lasts until it restarts. Draining a member needs an\n"
      "operator's credentials, the node's --admin-token-file, or --member with a peer's name.\n"
      "The actors below a path handle their queued messages and then stop.");
  auto flags = std::make_shared<StopFlags>();
  AddClusterFlags(*command, &flags->client);
  command->add_option("PATH", flags->path, "a member's URL, or a path of actors")->required();
  AddLimit(*command, flags.get());
  AddJsonFlag(*command, &flags->json,
              "print JSON objects: member, actors; for a path, the same as stop");
  command->callback([=] { *chosen = [flags] { return RunDrain(*flags); }; });
}

}  // namespace grid::tools
