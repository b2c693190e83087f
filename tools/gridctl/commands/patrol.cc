// gridctl patrol: keeps as many actors of each kind running as a file says.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/json/object.hpp>
#include <csignal>
#include <future>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/internal/supervise/patrol_plan.h"
#include "grid/admin/settings/command_line.h"
#include "grid/admin/settings/yaml_scan.h"
#include "grid/base/text_file.h"
#include "grid/directory/watch_view.h"
#include "tools/gridctl/cluster_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"
#include "tools/gridctl/patrol_file.h"

namespace grid::tools {
namespace {

namespace asio = boost::asio;

// For --once, stops of what is too many included.
constexpr std::chrono::seconds kDefaultOnce{60};

struct PatrolFlags {
  ClientFlags client;
  std::string file;
  bool once = false;
  bool json = false;
};

// The kinds of a file, each with its Patrol, and what is seen of their actors. Everything on the
// control thread, but for what says otherwise.
class Patrols {
 public:
  Patrols(ClusterClient& cluster, const PatrolFlags& flags, std::shared_ptr<LogSink> log)
      : cluster_(cluster), flags_(flags), log_(std::move(log)) {}
  // Any other thread.
  ~Patrols() {
    for (Patrolled& kind : kinds_) kind.watcher.Close();
    for (std::future<void>& watching : watching_) watching.wait();
    std::promise<void> gone;
    asio::post(cluster_.io(), [&] {
      kinds_.clear();
      gone.set_value();
    });
    gone.get_future().wait();
  }
  Patrols(const Patrols&) = delete;
  Patrols& operator=(const Patrols&) = delete;

  // Any other thread, once.
  absl::Status Begin(const std::vector<PatrolEntry>& entries) {
    kinds_.reserve(entries.size());
    for (const PatrolEntry& entry : entries) {
      absl::StatusOr<Watcher> watcher = cluster_.directory().Watch(Selector::Under(entry.kind));
      if (!watcher.ok()) return watcher.status();
      kinds_.push_back({.wanted = entry,
                        .watcher = *std::move(watcher),
                        .view = WatchView(Selector::Under(entry.kind), 1)});
    }
    for (Patrolled& kind : kinds_) {
      watching_.push_back(asio::co_spawn(cluster_.io(), Watch(kind), asio::use_future));
    }
    return absl::OkStatus();
  }

  // Completes with OK when asked to end, or with --once when all is as it is to be; with why it
  // can't go on otherwise. Any thread, once.
  std::future<absl::Status> Ended() { return ended_.get_future(); }
  void End(absl::Status why) {
    if (!std::exchange(told_, true)) ended_.set_value(std::move(why));
  }

  // What is missing and what is too many, in words; empty: nothing.
  std::string Open() const {
    std::vector<std::string> open;
    for (const Patrolled& kind : kinds_) {
      const PatrolPlan plan = PlanOf(kind);
      if (kind.view.filled() && plan.start.empty() && plan.stop.empty()) continue;
      const bool acting = kind.patrol != nullptr && kind.patrol->acting();
      open.push_back(absl::StrCat(kind.wanted.kind.text(), ": ", plan.start.size(), " to start, ",
                                  plan.stop.size(), " to stop",
                                  acting ? "" : ", and this process is not the active supervisor"));
    }
    return absl::StrJoin(open, "; ");
  }

 private:
  struct Patrolled {
    PatrolEntry wanted;
    std::unique_ptr<Patrol> patrol = nullptr;  // null until the view is filled
    Watcher watcher;
    WatchView view;  // only its entries are used, not its events
  };

  static bool IsCounted(const Patrolled& kind, const Entry& entry) {
    return PatrolledIndex(kind.wanted.kind, entry.name).has_value();
  }

  PatrolPlan PlanOf(const Patrolled& kind) const {
    std::vector<Entry> held = kind.view.Entries();
    std::erase_if(held, [&](const Entry& entry) { return !IsCounted(kind, entry); });
    const PatrolEntry& wanted = kind.wanted;
    if (!wanted.each_member) return PlanPatrol(wanted.kind, wanted.count, held);
    const Attributes with = wanted.placement.has_value() ? wanted.placement->with() : Attributes();
    return PlanEachMember(wanted.kind,
                          MembersFor(wanted.kind, with, *cluster_.node().members().View()), held);
  }

  asio::awaitable<void> Watch(Patrolled& kind) {
    for (;;) {
      const absl::StatusOr<WatchEvent> event = co_await kind.watcher.Next();
      if (absl::IsCancelled(event.status())) co_return;
      if (!event.ok()) co_return End(event.status());
      Apply(*event, kind);
      // Not earlier: an actor that is started before the first listing would be reported as one
      // that was already running.
      if (kind.patrol == nullptr && kind.view.filled()) Supervise(kind);
      if (flags_.once && IsDoneAfter(*event)) End(absl::OkStatus());
    }
  }

  // A plan visits every actor. An event about one actor completes at most one step of the last
  // plan, so the next plan waits for as many events as that one had steps.
  bool IsDoneAfter(const WatchEvent& event) {
    if (!event.whole() && steps_left_ > 1) {
      --steps_left_;
      return false;
    }
    const auto listed = [](const Patrolled& kind) { return kind.view.filled(); };
    if (!std::all_of(kinds_.begin(), kinds_.end(), listed)) return false;
    steps_left_ = 0;
    bool done = true;
    for (const Patrolled& kind : kinds_) {
      const PatrolPlan plan = PlanOf(kind);
      done = done && plan.start.empty() && plan.stop.empty();
      // The start for a member that leaves becomes needless without an event.
      steps_left_ += plan.stop.size() + (kind.wanted.each_member ? 0 : plan.start.size());
    }
    return done;
  }

  void Supervise(Patrolled& kind) {
    const PatrolEntry& entry = kind.wanted;
    PatrolOptions options{.io = &cluster_.io(),
                          .path = entry.kind,
                          .count = Activation::Count(entry.count).count(),
                          .each_member = entry.each_member,
                          .placement = entry.placement,
                          .parameters = entry.parameters,
                          .log = log_};
    auto patrol = Patrol::Make(cluster_.directory(), cluster_.node().members(),
                               cluster_.node().starter(), std::move(options));
    if (!patrol.ok()) return End(patrol.status());
    kind.patrol = *std::move(patrol);
  }

  void Apply(const WatchEvent& event, Patrolled& kind) {
    const char* const appeared = kind.view.filled() ? "started" : "runs";
    const std::vector<Entry> before = event.whole() ? kind.view.Entries() : std::vector<Entry>();
    kind.view.Apply(event);
    if (event.kind == WatchEvent::Kind::kChanged) return;
    if (event.kind == WatchEvent::Kind::kRemoved) return TellAll("ended", kind, event.entries, {});
    TellAll(appeared, kind, event.entries, before);
    if (event.whole()) TellAll("ended", kind, before, kind.view.Entries());
  }

  void TellAll(const char* what, const Patrolled& kind, const std::vector<Entry>& entries,
               const std::vector<Entry>& except) {
    std::set<std::pair<Name, uint64_t>> skipped;
    for (const Entry& entry : except) skipped.emplace(entry.name, entry.epoch);
    for (const Entry& entry : entries) {
      if (IsCounted(kind, entry) && !skipped.contains({entry.name, entry.epoch})) Tell(what, entry);
    }
  }

  void Tell(const std::string& what, const Entry& entry) {
    const bool printed =
        flags_.json ? PrintJson(boost::json::object{{"event", what},
                                                    {"name", entry.name.text()},
                                                    {"member", entry.member},
                                                    {"epoch", entry.epoch}})
                    : PrintLine(absl::StrCat(what, " ", entry.name.text(), " at ", entry.member));
    if (!printed) End(absl::UnavailableError("can't write to standard output"));
  }

  ClusterClient& cluster_;
  const PatrolFlags& flags_;
  const std::shared_ptr<LogSink> log_;
  std::vector<Patrolled> kinds_;
  std::vector<std::future<void>> watching_;
  std::promise<absl::Status> ended_;
  size_t steps_left_ = 0;  // a lower bound on the starts and stops that --once still awaits
  bool told_ = false;
};

// Waits for the end, with --once no longer than `limit`.
absl::Status Wait(ClusterClient& cluster, Patrols& patrols, const PatrolFlags& flags) {
  std::future<absl::Status> ended = patrols.Ended();
  if (!flags.once) return ended.get();
  const auto limit = admin::DurationOr(flags.client.timeout_text, kDefaultOnce);
  if (ended.wait_for(limit) != std::future_status::ready) {
    asio::post(cluster.io(), [&patrols, limit] {
      patrols.End(absl::DeadlineExceededError(absl::StrCat(
          "the desired state was not reached after ", limit.count(), " ms: ", patrols.Open())));
    });
  }
  return ended.get();
}

int RunPatrol(const PatrolFlags& flags) {
  const std::string path = flags.file == "-" ? "/dev/stdin" : flags.file;
  const absl::StatusOr<std::string> text = internal::ReadFile(path, admin::kMaxYamlBytes);
  if (!text.ok()) return Fail(absl::InvalidArgumentError(text.status().message()));
  std::vector<std::string> warnings;
  const auto entries = ParsePatrolFile(path, *text, &warnings);
  for (const std::string& warning : warnings) admin::PrintError("gridctl", "warning: " + warning);
  if (!entries.ok()) return Fail(entries.status());
  auto cluster = ClusterClient::Connect(flags.client, ClientUse::kPatrol);
  if (!cluster.ok()) return Fail(cluster.status());
  // Otherwise the first actors all come to life on those that are there first.
  (*cluster)->ReachAll();
  for (const PatrolEntry& entry : *entries) (*cluster)->AwaitLoads(entry.placement);
  const auto log = SpdlogLog("gridctl", flags.client.verbose ? LogLevel::kDebug : LogLevel::kInfo);
  Patrols patrols(**cluster, flags, log);
  asio::signal_set signals((*cluster)->io(), SIGINT, SIGTERM);
  signals.async_wait([&](const boost::system::error_code& ec, int) {
    if (!ec) patrols.End(flags.once ? absl::CancelledError("interrupted") : absl::OkStatus());
  });
  if (absl::Status status = patrols.Begin(*entries); !status.ok()) return Fail(status);
  const absl::Status ended = Wait(**cluster, patrols, flags);
  return ended.ok() ? 0 : Fail(ended);
}

}  // namespace

void AddPatrol(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "patrol",
      "supervise actors: keep the numbers that a file specifies running, until interrupted");
  command->footer(
      "The file is YAML, a list of up to 100 kinds:\n"
      "  - kind: demo/counter      # its actors are demo/counter/0, demo/counter/1, ...\n"
      "    count: 2                # 0 to 100000, or: each member\n"
      "    placement: spread       # optional, as for gridctl start\n"
      "    parameters: {from: 10}  # optional, passed to each start\n"
      "Each output line has an actor and an event: runs (already running), started or ended.\n"
      "SIGINT and SIGTERM end the command with status 0, and the actors keep running. Each kind\n"
      "has one active supervisor, either gridctl or a program. The others name it and wait until\n"
      "it exits or its lease expires. --once succeeds no matter which supervisor did the work.\n"
      "As a client, this command can't have a URL as its --local.");
  auto flags = std::make_shared<PatrolFlags>();
  AddClusterFlags(*command, &flags->client);
  command->add_option("FILE", flags->file, "file with the desired actors; - is stdin")->required();
  command->add_flag("--once", flags->once,
                    "exit when the desired state is reached; fail after --timeout (default: 60s)");
  AddJsonFlag(*command, &flags->json, "each line as a JSON object: event, name, member, epoch");
  command->callback([=] { *chosen = [flags] { return RunPatrol(*flags); }; });
}

}  // namespace grid::tools
