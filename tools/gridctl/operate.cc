// gridctl log-level and reload: settings of nodes that run.
#include "tools/gridctl/operate.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/json/array.hpp>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "grid/authenticator.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct SettingFlags {
  ClientFlags client;
  std::string level;
  bool all = false;
  bool json = false;
};

using AskNode = absl::FunctionRef<absl::StatusOr<admin::Operated>(const Connection&)>;

template <typename Request>
absl::StatusOr<admin::Operated> CallGridnode(const SingleHandler<Request, admin::Operated>& handler,
                                             const Connection& node, const Request& request,
                                             const ClientFlags& flags) {
  absl::StatusOr<admin::Operated> done = handler.CallBlocking(
      node, request, {.timeout = admin::DurationOr(flags.timeout_text, kDefaultTimeout)});
  if (!absl::IsUnimplemented(done.status())) return done;
  return WithDelivery(absl::UnimplementedError("the node has no grid::Admin"), Delivery::kRejected);
}

int PrintOperated(const std::string& member, const absl::StatusOr<admin::Operated>& done,
                  bool as_json) {
  if (!done.ok())
    return Fail(absl::UnknownError(absl::StrCat(member, ": ", done.status().message())));
  std::vector<std::string> lines;
  boost::json::array said;
  for (const std::string& line : done->said) {
    lines.push_back(absl::StrCat(member, "  ", line));
    said.emplace_back(line);
  }
  const bool printed =
      as_json ? PrintJson({{"member", member}, {"said", std::move(said)}}) : PrintLines(lines);
  return printed ? 0 : CantWrite();
}

// A member that fails does not keep the others from being asked.
int AskEach(const SettingFlags& flags, AskNode ask) {
  std::vector<std::string> members;
  int status = 0;
  if (flags.all) {
    const auto collect = [&](const internal::ClusterReport& report,
                             const internal::MemberReports&) {
      for (const internal::ReportedMember& member : report.members) {
        if (member.state != MemberStateName(MemberState::kDown)) members.push_back(member.name);
      }
      return true;
    };
    status = WithClient(flags.client, [&](Client& client) {
      return WithClusterStatus(client, flags.client, collect);
    });
  } else {
    members.push_back(flags.client.remote);
  }
  ClientFlags one = flags.client;
  for (const std::string& member : members) {
    one.remote = member;
    const int asked = WithClient(one, [&](Client& client) {
      return PrintOperated(client.peer().host(), ask(client.peer()), flags.json);
    });
    status = std::max(status, asked);
  }
  return status;
}

std::shared_ptr<SettingFlags> AddSettingFlags(CLI::App& command) {
  auto flags = std::make_shared<SettingFlags>();
  AddClientFlags(command, &flags->client);
  command.add_flag("--all", flags->all,
                   "apply to every member that is not down, one after the other; without a "
                   "directory, to the node and its peers");
  AddJsonFlag(command, &flags->json, "print a JSON object for each node: member, said");
  return flags;
}

}  // namespace

absl::StatusOr<admin::Operated> Operate(const Connection& node, const ClientFlags& flags,
                                        admin::Operation operation) {
  if (!flags.admin_token_file.empty()) {
    const auto tokens = MakeFileAuthenticator({.file = flags.admin_token_file});
    if (!tokens.ok()) {
      return NotSent(absl::InvalidArgumentError(
          absl::StrCat("--admin-token-file: ", tokens.status().message())));
    }
    operation.token = (*tokens)->MakeToken("", "").value_or("");
  }
  return CallGridnode(admin::kOperate, node, operation, flags);
}

int FailOperation(const absl::Status& status, const ClientFlags& flags) {
  if (!absl::IsPermissionDenied(status)) return FailCall(status);
  if (!flags.admin_token_file.empty()) return Fail(status);
  return Fail(
      {status.code(), absl::StrCat(status.message(),
                                   "; use an operator's certificate or token, give the node's "
                                   "--admin-token-file, or connect as a member: "
                                   "--member, and --local with a name that it has as a --peer")});
}

void AddLogLevel(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("log-level", "show or change a node's log level");
  command->footer(
      "The level stays in effect until the node reloads its settings.\n"
      "The node must be a gridnode, or a program with an Admin.");
  const auto flags = AddSettingFlags(*command);
  command
      ->add_option("LEVEL", flags->level,
                   "debug, info, warning or error; without a level nothing changes")
      ->transform(CLI::IsMember(admin::LogLevels(), CLI::ignore_case));
  command->callback([=] {
    *chosen = [flags] {
      return AskEach(*flags, [&](const Connection& node) {
        return CallGridnode(admin::kOperate, node, {.what = "log-level", .argument = flags->level},
                            flags->client);
      });
    };
  });
}

void AddReload(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("reload", "make a node reload its settings, as SIGHUP does");
  command->footer(
      "Prints the changes that were applied, and those that need a restart.\n"
      "The node must be a gridnode, or a program with an Admin.");
  const auto flags = AddSettingFlags(*command);
  command->callback([=] {
    *chosen = [flags] {
      return AskEach(*flags, [&](const Connection& node) {
        return CallGridnode(admin::kReload, node, {}, flags->client);
      });
    };
  });
}

}  // namespace grid::tools
