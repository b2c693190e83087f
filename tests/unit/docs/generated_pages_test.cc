// Generates options.md and metrics.md of the reference, and checks that the committed pages are current.
#include <gtest/gtest.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <regex>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/actor/actor_metrics.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/patrol.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/settings/node_flags.h"
#include "tests/unit/docs/generated_page.h"

namespace grid::docs::generated_pages {
namespace {

using admin::Setting;

constexpr char kRewrite[] =
    "GRID_WRITE_PAGES=1 build/release/tests/unit_tests --gtest_filter='GeneratedPages.*'";

std::string Head(const std::string& title, const std::string& source) {
  return absl::StrCat("# ", title, "\n\nThis page is generated from ", source,
                      ". Don't edit it, but run\n`", kRewrite, "`.\n");
}

// Flags, URLs and patterns become code, because Markdown would change them.
std::string Cell(const std::string& text) {
  const std::regex code(R"(--[a-z][a-z-]*|[^\s,;]*(\*|://)([^\s;]*[^\s,;])?)");
  return absl::StrReplaceAll(std::regex_replace(text, code, "`$&`"), {{"|", "\\|"}});
}

std::string Row(const std::vector<std::string>& cells) {
  return absl::StrCat("| ", absl::StrJoin(cells, " | "), " |\n");
}

// --- options.md ---

constexpr char kOptionsIntroduction[] = R"(
`gridnode` and each server that uses `ReadSettings` have these flags. The key in a [configuration
file](formats.md#configuration-and-patrol-files) is the flag without its first two dashes. The *name* is
the keyword in Python, and the field in C++. A *security* setting is refused wherever it would be ignored.
`--http-calls` and `--plugins` of [`gridnode`](commands.md) are security settings too.

A duration is written as `500ms` or `2s`. A size is a whole number of bytes, `KiB`, `MiB` or `GiB`.
[Limits](limits.md) says what happens at a limit.
)";

constexpr char kOptionColumns[] = R"(

| flag | name | default | range | security | meaning |
|---|---|---|---|---|---|
)";

std::string RangeOf(const Setting& setting, CLI::Option& flag) {
  if (setting.group == Setting::kLimit) {
    // The error for an invalid value ends with the range, in the flag's own units.
    const std::string error = (*flag.get_validator(0))(std::string("?"));
    return error.substr(error.rfind("from ") + 5);
  }
  const Setting::Rules& rules = setting.rules;
  if (rules.most != 0) return absl::StrCat(rules.least, " to ", rules.most);
  return setting.Has(Setting::kChecked) ? absl::StrCat("at least ", rules.least) : "";
}

std::string RowOf(const Setting& setting, CLI::Option& flag) {
  // The help states a default that is no plain value.
  const std::pair<std::string, std::string> help = absl::StrSplit(setting.help, "; default: ");
  return Row({absl::StrCat("`", setting.flag, "`"), absl::StrCat("`", setting.name, "`"),
              Cell(help.second.empty() ? flag.get_default_str() : help.second),
              RangeOf(setting, flag), setting.Has(Setting::kSecurity) ? "yes" : "",
              Cell(help.first)});
}

template <typename Struct>
bool IsFieldOf(const Struct& owner, const Setting& setting) {
  const auto address = [](const void* field) { return reinterpret_cast<uintptr_t>(field); };
  return std::visit(address, setting.field) - address(&owner) < sizeof(Struct);
}

std::string OptionsPage() {
  // As DefaultSettings, but the addresses show which struct has a field.
  NodeOptions node;
  AdminOptions port;
  LogLevel level = LogLevel::kInfo;
  std::vector<Setting> settings = admin::ServerSettings(node, port, level);
  CLI::App app;
  using enum Setting::Group;
  for (const auto group : {kConnections, kNames, kMember, kAdmin, kLimit})
    admin::AddFlags(app, settings, group);

  std::string page = Head("Options", "the table of settings") + kOptionsIntroduction;
  const auto add = [&](const char* title, const char* note, const auto& belongs) {
    absl::StrAppend(&page, "\n## ", title, "\n\n", note, kOptionColumns);
    for (const Setting& setting : settings) {
      if (belongs(setting)) page += RowOf(setting, *app.get_option(setting.flag));
    }
    std::erase_if(settings, belongs);
  };
  const auto in = [](Setting::Group group) {
    return [group](const Setting& setting) { return setting.group == group; };
  };
  add("Connections", "These are fields of `NodeOptions`, except `ManagerOptions::insecure`.",
      in(kConnections));
  add("Members", "These are fields of `NodeOptions`.", in(kMember));
  add("The directory", "These are fields of `NodeOptions`.", in(kNames));
  add("The admin port and the log", "The names are Python's. C++ has `AdminOptions` instead.",
      in(kAdmin));
  add("RPC limits", "These are fields of `ManagerOptions::limits`.",
      [&](const Setting& setting) { return IsFieldOf(node.manager.limits, setting); });
  add("Limits of actors", "These are fields of `NodeOptions::actor_limits`.",
      [&](const Setting& setting) { return IsFieldOf(node.actor_limits, setting); });
  add("Other limits and timeouts",
      "These are fields of `NodeOptions`. With `gridnode` and `ReadSettings`, the default of\n"
      "`--start-timeout` is 0s.",
      in(kLimit));
  EXPECT_TRUE(settings.empty()) << "a group of settings has no section";
  return page;
}

TEST(GeneratedPages, OptionsAreCurrent) {
  ExpectCurrent("grid/docs/reference/options.md", OptionsPage(), kRewrite);
}

// --- metrics.md ---

constexpr char kMetricsIntroduction[] = R"(
The admin port serves these metrics at `/metrics`. [Counters](counters.md) explains their labels and reasons.
)";

constexpr char kMetricColumns[] = R"(

| name | type | labels | meaning |
|---|---|---|---|
)";

// Every family, with a sample of each that has labels.
std::string PrometheusText() {
  const std::map<std::string, uint64_t> counts = {{"a", 1}};
  const HandlerStats handler = {.errors = counts, .shed = counts, .name = "a"};
  NodeStats node;
  node.manager.peers["http://a:1"] = {.since_last_pong = std::chrono::milliseconds(0),
                                      .drops = counts};
  node.manager.former_clients.drops = node.manager.refused = counts;
  node.manager.io_threads.emplace_back();
  node.manager.served = node.manager.called = {handler};
  node.directory.emplace();
  node.registry.emplace();
  node.membership.emplace();
  node.actors = {.residents_by_kind = counts,
                 .waiting_by_kind = counts,
                 .handlers = {{.errors = counts, .kind = "a"}}};
  node.kinds.emplace();
  node.isolated.emplace();
  node.settings_differing = 0;
  const auto of_program = [](MetricsSink& sink) {
    ExportMetrics(KindStarterStats(), sink);
    ExportMetrics(PatrolStats(), sink);
    ExportMetrics(PublisherStats(), sink);
    ExportMetrics(ProducerStats(), sink);
    ExportMetrics(SequenceCheck::Stats(), sink);
  };
  return admin::StatsToPrometheus(node) + admin::ProgramMetricsToPrometheus(of_program).value();
}

std::string LabelsOf(const std::string& sample) {
  const std::regex label(R"([{,](?!le=)(\w+)=)");
  std::vector<std::string> labels;
  for (std::sregex_iterator it(sample.begin(), sample.end(), label), end; it != end; ++it)
    labels.push_back("`" + it->str(1) + "`");
  return absl::StrJoin(labels, " ");
}

// The heading and the first sentence of a metric's section.
std::string SectionOf(const std::string& name, const std::string& labels) {
  if (labels.contains("`peer`")) return "Per peer\n\nThe struct is `ConnectionStats`.";
  constexpr std::pair<const char*, const char*> kByPrefix[] = {
      {"rpc_", "Per handler\n\nThe struct is `HandlerStats`."},
      {"grid_directory_",
       "This node's lease, names and watches\n\nThe struct is `DirectoryStats`."},
      {"grid_registry_", "The directory that this member hosts\n\nThe struct is `RegistryStats`."},
      {"grid_membership_", "Members and gossip\n\nThe struct is `MembershipStats`."},
      {"grid_actor_", "Actors\n\nThe struct is `ActorStats`."},
      {"grid_kind_", "Starts and stops on request\n\nThe struct is `KindHostStats`."},
      {"grid_isolated_", "Isolated actors\n\nThe struct is `IsolatedProcessesStats`."},
      {"grid_",
       "Per node\n\nThe struct is `ManagerStats`, except for `NodeStats::settings_differing`."}};
  for (const auto& [prefix, section] : kByPrefix) {
    if (name.starts_with(prefix)) return section;
  }
  return "Objects that a program owns\n\n"
         "These appear only if the program exports them, with `grid/actor/actor_metrics.h`.";
}

std::string MetricsPage() {
  const std::regex family(R"(# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n([^#].*)?)");
  const std::string text = PrometheusText();
  std::vector<std::string> order;
  std::map<std::string, std::string> rows;
  for (std::sregex_iterator it(text.begin(), text.end(), family), end; it != end; ++it) {
    const std::string name = it->str(1), labels = LabelsOf(it->str(4));
    const std::string section = SectionOf(name, labels);
    if (!rows.contains(section)) order.push_back(section);
    rows[section] += Row({"`" + name + "`", it->str(3), labels, Cell(it->str(2))});
  }
  std::string page = Head("Metrics", "the tables of metrics") + kMetricsIntroduction;
  for (const std::string& section : order)
    absl::StrAppend(&page, "\n## ", section, kMetricColumns, rows[section]);
  return page;
}

TEST(GeneratedPages, MetricsAreCurrent) {
  const std::string page = MetricsPage();
  ExpectCurrent("grid/docs/reference/metrics.md", page, kRewrite);
  for (const std::string& line : Lines(PrometheusText())) {
    if (!line.starts_with("# TYPE ")) continue;
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    EXPECT_TRUE(page.contains("| `" + words[2] + "` |")) << words[2];
  }
}

}  // namespace
}  // namespace grid::docs::generated_pages
