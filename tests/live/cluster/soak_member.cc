// One cluster member with the default options, for tools/soak --real and --failover. It takes
// commands on standard input, and prints events: SECONDS KIND DETAILS, by the machine's monotonic clock.
//
//   soak_member LOCAL DIRECTORY STATE_FOLDER (MEMBER,MEMBER... | join=MEMBER) [OPTION=VALUE]...
//
//   load             increments random counters and calls random peers, until the member stops
//   read             prints the value of every counter
//   fill COUNT       starts idle actors on this member
//   members A,B...   Node::SetMembers
//   stats, stop
//
// An OPTION is a text or a list of NodeOptions. A LOCAL of "client" makes a client.
// SOAK_LEASE_MS and SOAK_TOKEN in the environment set the lease and the auth token.
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <future>
#include <iostream>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/directory/state_store.h"
#include "grid/node.h"
#include "handlers/single_handler.h"

namespace grid::live {
namespace {

constexpr MessageType<int64_t, int64_t> kIncrement{"soak.increment"};
// The request has the name that the caller has sent it to.
constexpr SingleHandler<std::string, NoPayload> kCheckName{HandlerId{100}};
constexpr int kCounters = 60;

std::string Seconds() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return absl::StrFormat("%.6f", std::chrono::duration<double>(now).count());
}

// One write for each line, so that the lines of different threads don't mix.
template <typename... Words>
void PrintAt(const std::string& time, const Words&... words) {
  std::string line = time;
  (absl::StrAppend(&line, " ", words), ...);
  line += '\n';
  if (write(STDOUT_FILENO, line.data(), line.size()) < 0) _exit(1);
}
template <typename... Words>
void Print(const Words&... words) {
  PrintAt(Seconds(), words...);
}

class EventLog final : public LogSink {
 public:
  void Log(LogLevel level, std::string_view message) override {
    if (level != LogLevel::kDebug) Print("log", std::string(message));
  }
};

class SavedCounter final : public Actor {
 public:
  explicit SavedCounter(StateStore& store) : store_(store) {
    On(kIncrement, [this](int64_t by, ActorContext& context) { return Increment(by, context); });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    const StateStore::Loaded state = co_await store_.Load(context.name(), context.epoch());
    if (state.ok() && state->has_value()) value_ = std::stoll(**state);
    co_return state.status();
  }
  void OnStop(const absl::Status& why) override {
    if (!why.ok()) Print("killed", why.message());
  }

 private:
  asio::awaitable<absl::StatusOr<int64_t>> Increment(int64_t by, ActorContext& context) {
    // The token was valid at this time, however long the process is suspended afterwards.
    const std::string time = Seconds();
    if (context.lease().valid()) PrintAt(time, "holds", context.name().text(), context.epoch());
    const absl::Status saved =
        co_await store_.Save(context.name(), context.epoch(), std::to_string(value_ + by));
    if (!saved.ok()) co_return saved;
    co_return value_ += by;
  }

  StateStore& store_;
  int64_t value_ = 0;
};

class IdleActor final : public Actor {};

std::string CounterName(uint64_t number) { return absl::StrCat("soak/counter/", number); }

// Does not wait for responses, so that a counter that is unavailable does not stop the others' load.
void Load(const Node& node, const std::atomic<bool>& stopping) {
  std::mt19937 random(std::random_device{}());
  for (; !stopping; std::this_thread::sleep_for(std::chrono::milliseconds(25))) {
    const std::string name = CounterName(random() % kCounters);
    node.To(name, {.deadline = std::chrono::seconds(5)})
        .Call(kIncrement, 1, [name, began = Seconds()](const absl::StatusOr<Answer<int64_t>>& sum) {
          sum.ok() ? Print("acknowledged", name, began, sum->value)
                   : Print("failed", name, sum.status().ToString());
        });
    const std::vector<std::string> peers = node.manager().Peers();
    if (peers.empty()) continue;
    const std::string& peer = peers[random() % peers.size()];
    kCheckName.Call(node.manager().Connection(peer), peer, {},
                    [](const absl::StatusOr<NoPayload>&) {});
  }
}

void ReadAll(const Node& node) {
  for (int counter = 0; counter < kCounters; ++counter) {
    const auto value = node.To(CounterName(counter)).Call(kIncrement, 0, asio::use_future).get();
    Print("value", CounterName(counter), value.ok() ? value->value : -1);
  }
  Print("read");
}

void Fill(const Node& node, int count) {
  const std::string path = absl::StrCat("soak/idle/", getpid(), "-");
  std::deque<std::future<absl::StatusOr<ActorHandle>>> starting;
  for (int next = 0; next < count || !starting.empty();) {
    if (next < count && starting.size() < 256) {
      const ActorFactory make = [] { return std::make_unique<IdleActor>(); };
      starting.push_back(node.actors().Start(*Name::Parse(absl::StrCat(path, next++)), make,
                                             ActorOptions(), asio::use_future));
      continue;
    }
    const absl::Status started = starting.front().get().status();
    if (!started.ok()) Print("log", started.ToString());
    starting.pop_front();
  }
  Print("filled");
}

// Prints when the re-registration of names has made its last progress.
void WatchClaims(const Node& node) {
  for (uint64_t last = 0;; std::this_thread::sleep_for(std::chrono::milliseconds(2))) {
    const uint64_t claimed = node.directory().Stats().claimed;
    if (std::exchange(last, claimed) != claimed) Print("claimed", claimed);
  }
}

void PrintStats(const Node& node) {
  const NodeStats stats = node.Stats();
  const auto view = node.members().View();
  const auto count = [&](auto test) {
    return std::count_if(view->members.begin(), view->members.end(), test);
  };
  Print("stats", "ready", node.Ready().ok(), "up",
        count([](const Member& one) { return one.state == MemberState::kUp; }), "zoned",
        count([](const Member& one) { return !one.Attribute(Member::kZone).empty(); }), "actors",
        stats.actors->residents, "lost", stats.directory->lost, "names",
        stats.registry.has_value() ? stats.registry->entries : 0);
}

void SetOption(const std::string& word, NodeOptions& options) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(word, absl::MaxSplits('=', 1));
  for (const NodeOption& option : NodeOptionTable()) {
    if (parts.first != option.name) continue;
    if (const auto* const text = std::get_if<0>(&option.field)) options.** text = parts.second;
    if (const auto* const list = std::get_if<1>(&option.field))
      (options.**list).push_back(parts.second);
  }
}

int Run(char** argv) {
  NodeOptions options{.local = argv[1], .listen = ":7420", .directory = argv[2]};
  options.client = options.local == "client";
  for (char** word = argv + 5; *word != nullptr; ++word) SetOption(*word, options);
  absl::string_view members = argv[4];
  if (absl::ConsumePrefix(&members, "join=")) {
    options.join = std::string(members);
  } else {
    options.members = absl::StrSplit(members, ',');
  }
  if (std::getenv("SOAK_ALLOW_JOIN") != nullptr) options.allow_join = {"*"};
  if (const char* const most = std::getenv("SOAK_MAX_ACTORS")) {
    options.actor_limits.max_actors = std::stoul(most);
  }
  if (const char* const lease = std::getenv("SOAK_LEASE_MS")) {
    options.lease = std::chrono::milliseconds(std::stol(lease));
  }
  if (const char* const token = std::getenv("SOAK_TOKEN")) options.manager.token = token;
  options.manager.insecure = true;  // it runs in a network namespace of the test's own
  // The runs wait for readiness, and start members that can't join.
  options.start_timeout = {};
  options.manager.log = std::make_shared<EventLog>();
  const std::shared_ptr<StateStore> store = *MakeFolderStateStore(argv[3]);
  Node node(options);
  if (!options.client)
    node.Host("soak/counter", [&store] { return std::make_unique<SavedCounter>(*store); });
  absl::Status started = kCheckName.Register(node.manager(), [&node](const std::string& name) {
    if (name != node.name()) Print("misdirected", name);
    return NoPayload();
  });
  started.Update(node.Start());
  Print("started", started.ToString());
  if (!started.ok()) return 1;

  std::atomic<bool> stopping = false;
  for (std::string command, argument; std::cin >> command;) {
    if (command == "fill" || command == "members") std::cin >> argument;
    if (command == "load") std::thread([&] { Load(node, stopping); }).detach();
    if (command == "read") ReadAll(node);
    if (command == "stats") PrintStats(node);
    if (command == "members")
      Print("members", node.SetMembers(absl::StrSplit(argument, ',')).ToString());
    if (command == "fill") {
      Fill(node, std::stoi(argument));
      std::thread([&] { WatchClaims(node); }).detach();
    }
    if (command == "stop") {
      stopping = true;
      Print("stopped", node.Stop().ToString());
      break;
    }
  }
  _exit(0);  // with its threads
}

}  // namespace
}  // namespace grid::live

int main(int argc, char** argv) { return argc >= 5 ? grid::live::Run(argv) : 2; }
