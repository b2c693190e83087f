// gridctl members, state and member: the cluster as a node sees it, and taking members in.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/asio/use_future.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/listings.h"
#include "grid/admin/settings/suggestion.h"
#include "grid/base/text_cursor.h"
#include "grid/membership/gossip_membership.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/operate.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace json = boost::json;
using internal::ClusterReport;
using internal::Quoted;
using internal::ReportedMember;
using internal::ReportedValue;

struct MembersFlags {
  ClientFlags client;
  std::string key;     // of state
  std::string action;  // of member
  std::string name;
  bool json = false;
};

std::string MemberLine(const ReportedMember& member, size_t width) {
  std::string line = Quoted(member.name);
  line.resize(std::max(width, line.size()), ' ');
  absl::StrAppend(&line, "  ", member.state);
  for (const auto& [key, value] : member.attributes) {
    if (!admin::IsHiddenAttribute(key))
      absl::StrAppend(&line, "  ", Quoted(key), "=", Quoted(value));
  }
  return line;
}

bool PrintMembers(const ClusterReport& report, bool as_json) {
  if (!as_json) {
    size_t width = 0;
    for (const ReportedMember& member : report.members) {
      width = std::max(width, Quoted(member.name).size());
    }
    std::vector<std::string> lines;
    for (const ReportedMember& member : report.members) lines.push_back(MemberLine(member, width));
    if (!report.majority)
      lines.emplace_back("in a minority: less than half of the members can be reached");
    return PrintLines(lines);
  }
  return PrintJson({{"majority", report.majority}, {"members", admin::MembersToJson(report)}});
}

bool PrintState(const ClusterReport& report, const std::string& key, bool as_json) {
  std::vector<std::string> lines;
  json::array values;
  for (const ReportedValue& value : report.values) {
    if (!key.empty() && value.key != key) continue;
    lines.push_back(absl::StrCat(Quoted(value.key), "  ", Quoted(value.member), "  ", value.value));
    values.push_back(json::object{{"key", value.key},
                                  {"member", value.member},
                                  {"value", value.value},
                                  {"age_ms", value.age_ms}});
  }
  return as_json ? PrintJson({{"values", std::move(values)}}) : PrintLines(lines);
}

absl::Status AskToChange(const Connection& node, const MembersFlags& flags) {
  if (!flags.client.admin_token_file.empty()) {
    return Operate(node, flags.client, {.what = flags.action, .argument = flags.name}).status();
  }
  const auto timeout = admin::DurationOr(flags.client.timeout_text, kDefaultTimeout);
  return flags.action == "add"
             ? AskToAdd(node, flags.name, timeout, boost::asio::use_future).get()
             : AskToRemove(node, flags.name, timeout, boost::asio::use_future).get();
}

int ChangeMembers(const MembersFlags& flags) {
  return WithClient(flags.client, [&](Client& client) {
    const absl::Status changed = AskToChange(client.peer(), flags);
    if (!changed.ok()) return FailOperation(changed, flags.client);
    const char* const outcome = flags.action == "add" ? "added" : "removed";
    const bool printed = flags.json ? PrintJson({{"member", flags.name}, {"outcome", outcome}})
                                    : PrintLine(absl::StrCat(flags.name, " ", outcome));
    return printed ? 0 : CantWrite();
  });
}

}  // namespace

void AddMembers(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "members", "list the cluster's members and their states, as one node sees them");
  command->footer(
      "Each line has a member's name, state and attributes. joining: it can't hold names yet;\n"
      "suspect: it does not respond; leaving: it is draining; down: it stopped or is unreachable,\n"
      "and stays listed for a minute.");
  auto flags = std::make_shared<MembersFlags>();
  AddClientFlags(*command, &flags->client);
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: majority, and members, each with name, state, "
              "incarnation, attributes, values (of gridctl state)");
  command->callback([=] {
    *chosen = [flags] {
      return WithClusterReport(flags->client, [&](const ClusterReport& report) {
        return PrintMembers(report, flags->json);
      });
    };
  });
}

void AddState(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("state", "show the state that members share, such as their load");
  command->footer("Each line has a key, the member, and its value.");
  auto flags = std::make_shared<MembersFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_option("KEY", flags->key, "only this key: load, or a key of the application");
  AddJsonFlag(*command, &flags->json,
              "print a JSON object: values, each with key, member, value, age_ms");
  command->callback([=] {
    *chosen = [flags] {
      return WithClusterReport(flags->client, [&](const ClusterReport& report) {
        return PrintState(report, flags->key, flags->json);
      });
    };
  });
}

void AddMember(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "member", "add a node to the running cluster, or remove one; needs a directory");
  command->footer(
      "All members connect to an added node until it is removed. Start it with all others as "
      "--peer.\n"
      "A stop of the whole cluster restores the configured members. The command needs the node's\n"
      "--admin-token-file; or --member, and a --local that the node has as a --peer.");
  auto flags = std::make_shared<MembersFlags>();
  AddClientFlags(*command, &flags->client);
  command->add_option("ACTION", flags->action, "add or remove")
      ->required()
      ->check([](const std::string& action) {
        const bool known = action == "add" || action == "remove";
        return known ? ""
                     : action + " is neither add nor remove" + admin::HintFor(action, {"members"});
      });
  command->add_option("URL", flags->name, "the node's --local")->required();
  AddJsonFlag(*command, &flags->json, "print a JSON object: member, outcome");
  command->callback([=] { *chosen = [flags] { return ChangeMembers(*flags); }; });
}

}  // namespace grid::tools
