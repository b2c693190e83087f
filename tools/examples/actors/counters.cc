// Counters that outlive their machines.
//
// Three members are processes of their own. Each counter is an actor that starts when it is called,
// and keeps its count in files that the members share. We are a client, and count without end; then
// the member that keeps the names is killed, without warning. Another one takes over, the counters
// that were lost go on elsewhere, and none has forgotten anything.
//
//   example_counters                                              the demonstration, see Demonstrate
//   example_counters member FOLDER --local URL --host URL...      one member, until SIGTERM
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/state_store.h"
#include "grid/node.h"
#include "grid/serve.h"
#include "tools/examples/demonstration.h"

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using demonstration::Process, demonstration::Require;

constexpr char kCounters[] = "demo/counter";
constexpr int kCount = 10;

constexpr grid::MessageType<int64_t, int64_t> kAdd{"demo.add"};

// --- The actor ---

class Counter final : public grid::Actor {
 public:
  explicit Counter(std::shared_ptr<grid::StateStore> store) : store_(std::move(store)) {
    On(kAdd, [this](int64_t by, grid::ActorContext& context) { return Add(by, context); });
  }
  // Loads the count that earlier holders of the name saved. From now on their saves fail.
  asio::awaitable<absl::Status> OnStart(grid::ActorContext& context) override {
    const auto state = co_await store_->Load(context.name(), context.epoch());
    if (!state.ok()) co_return state.status();
    count_ = state->has_value() ? std::stoll(**state) : 0;
    co_return absl::OkStatus();
  }

 private:
  // Responds only after the new count is saved.
  asio::awaitable<absl::StatusOr<int64_t>> Add(int64_t by, grid::ActorContext& context) {
    const absl::Status saved =
        co_await store_->Save(context.name(), context.epoch(), std::to_string(count_ + by));
    if (!saved.ok()) co_return saved;
    co_return count_ += by;
  }

  const std::shared_ptr<grid::StateStore> store_;
  int64_t count_ = 0;
};

grid::NodeOptions Options(std::string local, std::vector<std::string> members) {
  grid::NodeOptions options{.local = std::move(local), .members = std::move(members)};
  options.manager.log = grid::SpdlogLog("example_counters", grid::LogLevel::kError);
  return options;
}

int Serve(const std::string& folder, const std::string& local,
          const std::vector<std::string>& members) {
  const auto store = grid::MakeFolderStateStore(folder);
  grid::Node node(Options(local, members));
  if (store.ok()) {
    node.Host(kCounters, [store = *store] { return std::make_unique<Counter>(store); });
  }
  const absl::Status status = store.ok() ? grid::Serve(node) : store.status();
  if (!status.ok()) std::cerr << local << ": " << status << "\n";
  return status.ok() ? 0 : 1;
}

// --- The demonstration ---

struct Counts {
  int64_t asked[kCount] = {};         // they may have been counted
  int64_t acknowledged[kCount] = {};  // they have been
};

// One more for each counter, at once.
void AddToAll(const grid::Node& client, Counts& counts) {
  grid::CallPolicy patient;
  patient.attempts = 100;
  patient.wait_for_holder = true;
  std::vector<std::future<absl::StatusOr<grid::Answer<int64_t>>>> answers;
  for (int i = 0; i < kCount; ++i) {
    ++counts.asked[i];
    answers.push_back(client.To(std::string(kCounters) + "/" + std::to_string(i), patient)
                          .Call(kAdd, 1, asio::use_future));
  }
  for (int i = 0; i < kCount; ++i) counts.acknowledged[i] += answers[i].get().ok();
}

void Demonstrate() {
  const std::vector<std::string> members = demonstration::LoopbackNames(3, 7427);
  const std::filesystem::path folder =
      std::filesystem::temp_directory_path() / ("example_counters-" + std::to_string(getpid()));
  Process processes[3];
  const auto start = [&](size_t member) {
    std::vector<std::string> arguments = {"example_counters", "member", folder, "--local",
                                          members[member]};
    for (const std::string& host : members) arguments.insert(arguments.end(), {"--host", host});
    processes[member].Start(std::move(arguments));
  };
  for (size_t member = 0; member < members.size(); ++member) start(member);

  grid::NodeOptions options = Options("counting", members);
  options.client = true;
  grid::Node client(std::move(options));
  const absl::Status started = client.Start();
  Require(started.ok(), "the client does not start: " + started.ToString());
  Counts counts;
  for (int i = 0; i < 50; ++i) AddToAll(client, counts);
  std::cout << kCount << " counters have counted to " << counts.acknowledged[0] << "\n";

  processes[0].Kill();  // of those that start together the first keeps the names
  const auto killed = std::chrono::steady_clock::now();
  AddToAll(client, counts);
  const auto pause = std::chrono::steady_clock::now() - killed;
  std::cout << "the member that keeps the names was killed; all count again after "
            << std::chrono::duration_cast<std::chrono::seconds>(pause).count() << " s\n";
  start(0);
  for (int i = 0; i < 50; ++i) AddToAll(client, counts);

  for (int i = 0; i < kCount; ++i) {
    const std::string name = std::string(kCounters) + "/" + std::to_string(i);
    const auto count = client.To(name).Call(kAdd, 0, asio::use_future).get();
    Require(count.ok(), name + " does not answer: " + count.status().ToString());
    Require(count->value >= counts.acknowledged[i], name + " has lost some");
    Require(count->value <= counts.asked[i], name + " has counted some twice");
  }
  std::cout << "none has lost anything, at " << counts.acknowledged[0] << "\n";
  Require(client.Stop().ok(), "the client did not stop well");
  for (const size_t member : {2, 1, 0}) {
    Require(processes[member].Terminate(), members[member] + " did not stop well");
  }
  std::filesystem::remove_all(folder);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.empty()) return demonstration::Run("example_counters", Demonstrate);
  std::string local;
  std::vector<std::string> hosts;
  for (size_t i = 2; i + 1 < words.size(); i += 2) {
    if (words[i] == "--local") local = words[i + 1];
    if (words[i] == "--host") hosts.push_back(words[i + 1]);
  }
  if (words[0] == "member" && !local.empty()) return Serve(words[1], local, hosts);
  std::cerr << "usage: example_counters [member FOLDER --local URL --host URL...]\n";
  return 2;
}
