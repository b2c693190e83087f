// gridctl handlers and top: what handlers do, and which of them hurts.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/node/reports/member_report.h"
#include "tools/gridctl/cluster_report.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/key_reader.h"
#include "tools/gridctl/offered.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using internal::MemberReports;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

const std::map<std::string, admin::HandlerOrder>& Orders() {
  static const std::map<std::string, admin::HandlerOrder> orders = {
      {"handler", admin::HandlerOrder::kHandler}, {"calls", admin::HandlerOrder::kCalls},
      {"errors", admin::HandlerOrder::kErrors},   {"running", admin::HandlerOrder::kRunning},
      {"median", admin::HandlerOrder::kMedian},   {"99", admin::HandlerOrder::kSlowest},
      {"waited", admin::HandlerOrder::kWaited},   {"bytes", admin::HandlerOrder::kBytes}};
  return orders;
}

struct HandlersFlags {
  ClientFlags client;
  admin::CallsView view;
  milliseconds every{0};
  bool offered = false;
  bool json = false;
};

// While top waits for a node that hangs, it shows old figures and reads no keys. A healthy node
// waits up to a second for the other members.
constexpr milliseconds kTopTimeout{3000};

absl::StatusOr<MemberReports> Ask(Client& client, const HandlersFlags& flags,
                                  milliseconds default_timeout = kDefaultTimeout) {
  const milliseconds timeout = admin::DurationOr(flags.client.timeout_text, default_timeout);
  absl::StatusOr<MemberReports> reports = internal::kMemberReports.CallBlocking(
      client.peer(), {.of_all = flags.view.of_all}, {.timeout = timeout});
  if (!reports.ok()) return reports;
  // Replace the text only here, because nodes of 0.12.0 send and compare it.
  for (internal::MemberReport& member : reports->members) {
    if (member.error == internal::kServesNoReports)
      member.error = "is a Manager without grid::Admin";
  }
  return reports;
}

int FailToAsk(const absl::Status& why, const HandlersFlags& flags) {
  if (absl::IsUnimplemented(why)) {
    FailWithoutAdmin(flags.client.remote);
  } else {
    FailCall(why);
  }
  return 1;
}

std::string Head(const HandlersFlags& flags) {
  std::string sorted;
  for (const auto& [name, order] : Orders()) {
    if (order == flags.view.order) sorted = name;
  }
  return absl::StrCat(
      flags.view.called ? "calls made" : "calls served", ", sorted by ", sorted,
      flags.view.library ? ", with the library's" : "",
      "\nq quits, h c e r m 9 w b sort, s served or made, l the library's handlers\n");
}

// False: to end.
bool Obey(char key, admin::CallsView* view) {
  if (key == 's') view->called = !view->called;
  if (key == 'l') view->library = !view->library;
  for (const auto& [name, order] : Orders()) {
    if (name.front() == key) view->order = order;
  }
  return key != 'q';
}

MemberReports Unreachable(const std::string& node, const absl::Status& why) {
  MemberReports report;
  report.members.push_back(
      {.member = node, .error = absl::StrCat("still trying: ", why.message())});
  return report;
}

// What happens between two answers, again and again. With `keys` it outlasts a restart of the node.
int Watch(Client& client, HandlersFlags& flags, bool keys) {
  std::optional<KeyReader> reader;
  if (keys) reader.emplace();
  absl::StatusOr<MemberReports> before = Ask(client, flags);
  if (!before.ok()) return FailToAsk(before.status(), flags);
  auto at = steady_clock::now();
  // The first numbers come soon.
  auto next = at + std::min<milliseconds>(flags.every, std::chrono::seconds(1));
  MemberReports shown;
  std::chrono::duration<double> time{0};
  for (;;) {
    const auto left = std::chrono::ceil<milliseconds>(next - steady_clock::now());
    std::optional<char> key;
    if (left.count() > 0) {
      if (reader.has_value()) {
        key = reader->Next(left);
      } else {
        std::this_thread::sleep_for(left);
      }
    }
    if (key.has_value()) {
      if (!Obey(*key, &flags.view)) return 0;
      if (time.count() == 0) continue;
    } else {
      absl::StatusOr<MemberReports> now = Ask(client, flags, keys ? kTopTimeout : kDefaultTimeout);
      if (!now.ok() && !keys) return FailToAsk(now.status(), flags);
      const auto asked = steady_clock::now();
      time = asked - at;
      shown = now.ok() ? admin::Since(before.ok() ? *before : MemberReports(), *now)
                       : Unreachable(flags.client.remote, now.status());
      before = std::move(now);
      at = asked;
      next = at + flags.every;
    }
    const std::string head = keys ? Head(flags) : "";
    const auto head_lines = static_cast<size_t>(std::count(head.begin(), head.end(), '\n'));
    flags.view.width = ScreenWidth();
    flags.view.height = std::max(ScreenHeight(), head_lines) - head_lines;
    const bool printed = flags.json
                             ? PrintJson(admin::CallsJson(shown))
                             : PrintInPlace(head + admin::CallsText(shown, flags.view, time));
    if (!printed) return CantWrite();
  }
}

int Once(Client& client, const HandlersFlags& flags) {
  const absl::StatusOr<MemberReports> report = Ask(client, flags);
  if (!report.ok()) return FailToAsk(report.status(), flags);
  const bool printed = flags.json ? PrintJson(admin::CallsJson(*report))
                                  : PrintText(admin::CallsText(*report, flags.view, {}));
  return printed ? 0 : CantWrite();
}

void AddViewFlags(CLI::App& command, HandlersFlags* flags) {
  AddClientFlags(command, &flags->client);
  command.add_flag("--called", flags->view.called, "show outgoing calls instead of served calls");
  command
      .add_option("--sort", flags->view.order,
                  "by handler, calls, errors, running, median, 99, waited or bytes")
      ->transform(admin::OneOf(Orders()));
}

}  // namespace

void AddHandlers(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("handlers", "show calls, errors and latencies of a node's handlers");
  command->footer(
      "Totals since the node started, or rates per second with --every. running: calls in flight.\n"
      "median, p99: latency. waited: p99 of the time queued for a worker or in a mailbox. in, "
      "out:\n"
      "payload bytes. Handlers 224 to 255 are the library's own. Actor handlers are listed by "
      "kind\n"
      "and message type.");
  auto flags = std::make_shared<HandlersFlags>();
  AddViewFlags(*command, flags.get());
  command->add_flag("--all", flags->view.of_all,
                    "include all members that the node is connected to");
  admin::AddDurationOption(*command, "--every", &flags->every,
                           "repeat at this interval, such as 2s, until interrupted");
  command
      ->add_flag("--offered", flags->offered,
                 "list the node's registered handlers and their types instead")
      ->excludes("--all", "--every", "--called", "--sort");
  AddJsonFlag(
      *command, &flags->json,
      "print a JSON object: members, each with member, error, served, called, links and kinds");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) {
        if (flags->offered) return PrintOffered(client, flags->client, flags->json);
        return flags->every.count() > 0 ? Watch(client, *flags, false) : Once(client, *flags);
      });
    };
  });
}

void AddTop(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "top", "show a live, sortable table of the handlers of all members; q quits");
  command->footer(
      "Like `gridctl handlers --all --every 1s`, with keys that change the sort order.\n"
      "It leaves out the columns that have no room, and keeps trying while the node is away.");
  auto flags = std::make_shared<HandlersFlags>();
  flags->view = {.of_all = true, .order = admin::HandlerOrder::kCalls, .library = false};
  flags->every = std::chrono::seconds(1);
  AddViewFlags(*command, flags.get());
  command->add_flag("--library", flags->view.library,
                    "also show the library's own handlers, as the key l does");
  admin::AddDurationOption(*command, "--every", &flags->every, "refresh interval; default: 1s");
  command->callback([=] {
    *chosen = [flags] {
      return WithClient(flags->client, [&](Client& client) { return Watch(client, *flags, true); });
    };
  });
}

}  // namespace grid::tools
