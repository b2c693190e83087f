// The rules for messages to actors, among whole members and under seeded faults:
//
//   - one sender's messages to one actor start in the order of sending;
//   - an outcome never contradicts what has happened to the message;
//   - no message runs twice;
//   - no message fails as "not sent" or "rejected" while its target can be expected.
//
// tools/soak runs it for as long as it is told.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/testing/simulation.h"
#include "tests/sanitized.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// The number of the message, padded with spaces to any size.
constexpr MessageType<std::string> kNumbered{"sim.numbered"};

class DeliveryRun {
 public:
  // Actors start, stop when idle, and are rebalanced in all of these.
  enum Mode { kRestarts, kResets, kCrashes, kFullMailboxes, kOutages, kAnyFaults, kModes };

  explicit DeliveryRun(uint64_t seed)
      : mode_(static_cast<Mode>(seed % kModes)), simulation_(Options(seed)) {}

  void Go() {
    simulation_.Start(kClient);
    ASSERT_TRUE(simulation_.RunUntil([this] { return AllReady(); }, seconds(30)));
    if (mode_ == kOutages) Subscribe();
    for (int round = 0; round < 2 && !::testing::Test::HasFailure(); ++round) {
      Load(random().Between(Duration(seconds(1)), Duration(seconds(6))));
      Disturb();
    }
    Load(seconds(3));
    simulation_.Heal();
    ASSERT_TRUE(simulation_.RunUntil([this] { return open_ == 0; }, seconds(200)));
    simulation_.RunFor(seconds(2));
    for (size_t number = 0; number < sent_.size(); ++number) Check(number);
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  static constexpr int kMembers = 5, kClient = 5, kActors = 6;
  // The process, and the actor.
  using Pair = std::pair<std::pair<int, uint64_t>, std::string>;
  struct Sent {
    Pair pair;
    TimePoint at;
    absl::Status outcome = absl::UnknownError("no outcome");
    int runs = 0;
  };

  class Recorder final : public Actor {
   public:
    explicit Recorder(DeliveryRun& run) {
      On(kNumbered, [&run](const std::string& text, ActorContext&) { return run.OnRun(text); });
    }
  };

  testing::SimulationOptions Options(uint64_t seed) {
    testing::SimulationOptions options{.nodes = kMembers + 1,
                                       .seed = seed,
                                       .kinds = [this] { return Kinds(); },
                                       .members = {0, 1, 2, 3, 4},
                                       .clients = {kClient}};
    options.node.voters = {"node0:9000", "node1:9000", "node2:9000"};
    // Half of the seeds use a feed, as many topics would.
    if (seed / kModes % 2 == 0) options.node.actor_limits.max_handles = 0;
    return options;
  }
  KindTable Kinds() {
    Kind kind{
        .path = *Path::Parse("sim/log"),
        .factory = [this](const StartArguments&) { return std::make_unique<Recorder>(*this); },
        .activation = Activation::OnCall(milliseconds(700)),
        .rebalance = 5};
    if (mode_ == kFullMailboxes) kind.options.mailbox.capacity = 8;
    KindTable kinds;
    EXPECT_TRUE(kinds.Add(std::move(kind)).ok());
    return kinds;
  }
  testing::Random& random() { return simulation_.random(); }
  int Any(int count) { return static_cast<int>(random().Below(static_cast<uint64_t>(count))); }
  bool AllReady() {
    for (int node = 0; node <= kClient; ++node) {
      if (!simulation_.parts(node).Ready().ok()) return false;
    }
    return true;
  }

  void Disturb() {
    const int node = Any(kMembers);
    if (mode_ == kRestarts || mode_ == kFullMailboxes) {
      Burst();
      simulation_.Stop(node);
      Load(seconds(1));
      simulation_.Start(node);
    } else if (mode_ == kCrashes) {
      simulation_.Crash(node);
      Load(seconds(random().OneIn(2) ? 1 : 18));
      simulation_.Start(node);
    } else if (mode_ == kOutages) {
      for (const int voter : {0, 1, 2}) simulation_.Crash(voter);
      Load(seconds(8 + Any(10)));
      for (const int voter : {0, 1, 2}) simulation_.Start(voter);
      Load(seconds(20));
    }
  }

  void Load(Duration time) {
    const TimePoint end = simulation_.cluster().Now() + time;
    while (simulation_.cluster().Now() < end) {
      Burst();
      if (mode_ == kOutages) Publish();
      // Some faults hit the messages of the burst on their way.
      simulation_.RunFor(std::chrono::microseconds(Any(1'500)));
      if (const int a = Any(kClient), b = Any(kClient + 1); mode_ == kResets && a != b) {
        simulation_.cluster().Sever(a, b);
      }
      if (mode_ == kAnyFaults && random().OneIn(4)) simulation_.ChangeFaults();
      if (random().OneIn(2)) Burst();
      simulation_.RunFor(milliseconds(Any(400)));
    }
  }

  void Burst() {
    const int node = Any(kClient + 1);
    if (!simulation_.runs(node)) return;
    const std::string name = absl::StrCat("sim/log/", Any(kActors));
    CallPolicy policy;
    if (random().OneIn(4)) policy.acknowledge = Acknowledgement::kDelivered;
    const Recipients kept = simulation_.actors(node).To(name, policy);
    for (int left = 1 + Any(20); left > 0; --left) {
      const size_t number = sent_.size();
      sent_.push_back({{{node, simulation_.process(node)}, name}, simulation_.cluster().Now()});
      if (policy.acknowledge == Acknowledgement::kDelivered) unconfirmed_.insert(number);
      std::string text = absl::StrCat(number);
      if (random().OneIn(40)) text.resize(70'000 + random().Below(150'000), ' ');
      ++open_;
      (random().OneIn(2) ? kept : simulation_.actors(node).To(name, policy))
          .Send(kNumbered, text, [this, number](const absl::Status& outcome) {
            --open_;
            sent_[number].outcome = outcome;
            if (!outcome.ok()) OnFailure(sent_[number]);
          });
    }
  }

  absl::Status OnRun(const std::string& text) {
    size_t number = 0;
    EXPECT_TRUE(absl::SimpleAtoi(text, &number));
    Sent& sent = sent_.at(number);
    EXPECT_EQ(++sent.runs, 1) << "message " << number << " has run twice";
    const auto [last, first] = last_run_.try_emplace(sent.pair, number);
    EXPECT_TRUE(first || last->second < number)
        << "message " << number << " to " << sent.pair.second << " runs after " << last->second;
    last->second = number;
    return absl::OkStatus();
  }

  void OnFailure(const Sent& sent) {
    const absl::Status& failure = sent.outcome;
    const bool late = simulation_.cluster().Now() - sent.at >= CallPolicy().deadline * 9 / 10;
    const bool sender_stops = absl::IsCancelled(failure) || absl::IsFailedPrecondition(failure);
    if (!IsSafeToRetry(failure) || late || sender_stops || mode_ == kAnyFaults) return;
    EXPECT_TRUE(mode_ == kFullMailboxes && IsOverload(failure))
        << "from node " << sent.pair.first.first << ": " << failure;
  }

  void Check(size_t number) const {
    const Sent& sent = sent_[number];
    if (sent.outcome.ok()) {
      EXPECT_TRUE(sent.runs == 1 || unconfirmed_.contains(number)) << "message " << number;
    } else if (IsSafeToRetry(sent.outcome)) {
      EXPECT_EQ(sent.runs, 0) << "message " << number << ": " << sent.outcome;
    }
  }

  // The members that do not vote stay healthy in an outage. One publishes to the other.
  void Subscribe() {
    bool subscribed = false;
    simulation_.actors(3).Start(
        *Name::Parse("sim/news/3"),
        Hears(kNumbered, [this](const std::string& text) { heard_.insert(text); }),
        {.holding = Holding::kShared},
        [&](const absl::StatusOr<ActorHandle>& handle) { subscribed = handle.ok(); });
    ASSERT_TRUE(simulation_.RunUntil([&] { return subscribed; }, seconds(30)));
    publisher_.emplace(
        simulation_.actors(4).To(Selector::Under(*Path::Parse("sim/news")), Routing::All()));
  }
  void Publish() {
    const std::string text = absl::StrCat(++published_);
    publisher_->Send(kNumbered, text, [this, text](const absl::Status& outcome) {
      EXPECT_TRUE(!outcome.ok() || heard_.contains(text)) << "publication " << text << " is lost";
    });
  }

  const Mode mode_;
  std::vector<Sent> sent_;
  std::set<size_t> unconfirmed_;  // these succeed before they run
  std::map<Pair, size_t> last_run_;
  int open_ = 0, published_ = 0;
  std::set<std::string> heard_;
  CheckedSimulation simulation_;
  std::optional<Publisher> publisher_;
};

TEST(SimulationTest, MessagesKeepTheirOrder_AndTheirOutcomesAreTrue) {
  RunSeeds<DeliveryRun>(kSanitized ? 6 : 18);
}

}  // namespace
}  // namespace grid
