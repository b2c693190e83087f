// Programs drawn from a seed, in which each publication is either handled or reported. The test uses
// only public names, so it also builds with an installed release.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/sleep.h"
#include "grid/testing/simulation.h"
#include "tests/sanitized.h"
#include "tests/scenario/run_seeds.h"

namespace grid::conservation {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int> kNumber{"conservation.number"}, kWake{"conservation.wake"};
// The default deadline, less the drift of the clocks and the time to notice a return.
constexpr seconds kSurelyExpected{50};

enum class Form {
  kFunction,  // as of Node::Subscribe
  kNamed,     // the program starts it under a shared name, and again after its end
  kVirtual,   // a kind revives and rebalances it
  kSupervised,
};
enum class Flaw { kNone, kError, kException };

struct Subscriber {
  std::string name, topic;
  Form form;
  std::string party;        // its name, or that of its group
  std::string filter = {};  // for ActorContext::Subscribe; empty: its name is below the topic
  int node = 0;             // of a function or a named one
  Flaw flaw = Flaw::kNone;
  milliseconds load{0}, work{0};

  std::optional<ActorHandle> handle = {};
  uint64_t process = 0;  // in which the program has started it; 0: none, or it has ended
  std::map<int, int> instances = {};                       // that run, by node
  std::vector<std::pair<TimePoint, TimePoint>> gaps = {};  // without any
  TimePoint started = TimePoint::max();                    // for the first time
  TimePoint excused = TimePoint::max();                    // from then on it is no receiver
};

struct Sender {
  std::string topic;
  int node;
  bool groups = false, filtered = false;
  bool fresh = false;  // each message has a new Publisher
  size_t window = PublisherOptions().max_under_way;
  std::optional<Publisher> publisher = {};
};

struct Message {
  struct Run {
    const Subscriber* by;
    TimePoint at;
    bool ok;
  };
  const Sender* sender;
  uint64_t process;
  bool bad;
  bool beside_stop;  // a member was stopping
  TimePoint began, ended = TimePoint::max();
  absl::Status result = {};
  std::vector<Run> runs = {};
};

class Program {
 public:
  ~Program() {
    for (Sender& sender : senders_) sender.publisher.reset();
    over_ = true;
  }
  explicit Program(uint64_t seed) : Program(seed, 2 + static_cast<int>(seed % 4), seed / 4 % 8) {}
  // Each bit of `fresh` says that one of the senders has no lasting publisher.
  Program(uint64_t seed, int members, uint64_t fresh)
      : members_(members),
        client_(members),
        random_(~seed),
        orderly_(random_.OneIn(4)),
        has_packer_(seed % 5 != 1) {
    DrawSubscribers();
    const auto any_node = [&] { return random_.OneIn(2) ? client_ : Member(); };
    senders_ = {{.topic = "news", .node = any_node()},
                {.topic = "news", .node = any_node(), .filtered = true},
                {.topic = "jobs", .node = any_node(), .groups = true}};
    if (random_.OneIn(2)) senders_.back().window = 64;
    for (size_t i = 0; i < senders_.size(); ++i) senders_[i].fresh = (fresh >> i & 1) != 0;
    simulation_.emplace(testing::SimulationOptions{
        .nodes = members_ + 1,
        .seed = seed,
        .kinds = [this] { return Kinds(); },
        .members = std::views::iota(0, members_) | std::ranges::to<std::vector>(),
        .clients = {client_},
        .supervise = true});
  }

  std::vector<std::string> Go() {
    simulation_->RunFor(seconds(8));
    simulation_->Start(client_);
    simulation_->RunFor(seconds(2));
    for (Subscriber& subscriber : subscribers_) {
      if (subscriber.form == Form::kFunction) Start(subscriber);
      if (subscriber.form == Form::kVirtual)
        simulation_->actors(Member()).To(subscriber.name).Send(kWake, 0, [](const auto&) {});
    }
    Run(seconds(3), /*publishes=*/false);
    Run(seconds(1));
    for (uint64_t faults = 1 + random_.Below(3); faults > 0; --faults) {
      // A quiet publisher must later conclude from its watch what has happened.
      quiet_ = random_.OneIn(4);
      Fault();
      Run(seconds(orderly_ ? 12 : 1 + random_.Below(12)));
      quiet_ = false;
      Run(seconds(1));
    }
    const auto has_result = [&](const Message& message) {
      return message.ended != TimePoint::max() || !Lives(message);
    };
    for (int i = 0; i < 200 && !std::ranges::all_of(messages_, has_result); ++i)
      Run(seconds(1), /*publishes=*/false);
    return Violations();
  }
  const std::string& story() const { return simulation_->story(); }

 private:
  class Listener final : public Actor {
   public:
    Listener(Program& program, Subscriber& subscriber) : program_(program), of_(subscriber) {
      On(kWake, [](const int&, ActorContext&) { return absl::OkStatus(); });
      On(kNumber,
         [this](const int& number, ActorContext&) { return program_.Handle(of_, number); });
    }
    ~Listener() override {
      if (node_.has_value()) program_.Count(of_, *node_, -1);
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      absl::Status status = co_await Sleep(of_.load);
      if (status.ok() && !of_.filter.empty()) status = co_await context.Subscribe(of_.filter);
      for (int node = 0; status.ok() && node < program_.members_; ++node) {
        if (program_.simulation_->cluster().name(node) == context.system().self()) node_ = node;
      }
      if (node_.has_value()) program_.Count(of_, *node_, 1);
      co_return status;
    }

   private:
    Program& program_;
    Subscriber& of_;
    std::optional<int> node_;
  };

  int Member() { return static_cast<int>(random_.Below(members_)); }
  TimePoint Now() { return simulation_->cluster().Now(); }
  bool Lives(const Message& message) const {
    const int node = message.sender->node;
    return simulation_->exists(node) && simulation_->process(node) == message.process;
  }

  // --- The subscribers ---

  void DrawSubscribers() {
    const bool flawed = !orderly_ && random_.OneIn(2);
    bad_one_in_ = random_.OneIn(2) ? 3 : 30;
    const auto add = [&](const std::string& path, Form form, const char* topic,
                         const char* filter) {
      const uint64_t count = form == Form::kSupervised ? 1 : random_.Below(4);
      for (uint64_t i = 0; i < count; ++i) {
        const std::string name = absl::StrCat(path, "/", i);
        subscribers_.push_back({.name = name,
                                .topic = topic,
                                .form = form,
                                .party = path.starts_with("jobs") ? path : name,
                                .filter = filter,
                                .node = Member(),
                                .flaw = static_cast<Flaw>(flawed ? random_.Below(3) : 0),
                                .load = milliseconds(random_.OneIn(3) ? 300 : 0),
                                .work = milliseconds(random_.OneIn(3) ? 3 : 0)});
      }
    };
    add("news/function", Form::kFunction, "news", "");
    add("news/named", Form::kNamed, "news", "");
    add("news/till", Form::kVirtual, "news", "");
    add("news/clerk", Form::kSupervised, "news", "");
    add("app/user", Form::kVirtual, "news", "news");
    add("app/watcher", Form::kVirtual, "news", "news/**");
    add("jobs/function", Form::kFunction, "jobs", "");
    add("jobs/named", Form::kNamed, "jobs", "");
    if (has_packer_) add("jobs/packer", Form::kSupervised, "jobs", "");
  }

  KindTable Kinds() {
    KindTable kinds;
    std::set<std::string> paths;
    for (const Subscriber& subscriber : subscribers_) {
      const std::string path = subscriber.name.substr(0, subscriber.name.rfind('/'));
      if (subscriber.form < Form::kVirtual || !paths.insert(path).second) continue;
      const bool on_call = subscriber.form == Form::kVirtual;
      Kind kind{.path = *Path::Parse(path),
                .factory =
                    [this](const StartArguments& start) {
                      return std::make_unique<Listener>(
                          *this,
                          *std::ranges::find(subscribers_, start.name.text(), &Subscriber::name));
                    },
                .activation = on_call ? Activation::OnCall(milliseconds(0)) : Activation::Count(1)};
      kind.revive = on_call;
      kind.rebalance = on_call ? 5 : 0;
      kind.options.attributes = {{"tier", "gold"}};
      EXPECT_TRUE(kinds.Add(kind).ok());
    }
    return kinds;
  }

  void Start(Subscriber& subscriber) {
    ActorOptions options{.holding = Holding::kShared, .attributes = {{"tier", "gold"}}};
    ActorFactory factory = [this, &subscriber] {
      return std::make_unique<Listener>(*this, subscriber);
    };
    if (subscriber.form == Form::kFunction) {
      options.attributes[kSingleUseName] = "true";
      factory = Hears(
          kNumber, [this, &subscriber](const int& number) { return Handle(subscriber, number); });
    }
    const uint64_t process = subscriber.process = simulation_->process(subscriber.node);
    const auto ended = [&subscriber, process](const absl::Status&) {
      if (subscriber.process == process) subscriber.process = 0;
    };
    subscriber.handle.reset();
    simulation_->actors(subscriber.node)
        .Start(*Name::Parse(subscriber.name), factory, options,
               [this, &subscriber, ended](const absl::StatusOr<ActorHandle>& started) {
                 if (!started.ok()) return ended(started.status());
                 if (!over_) subscriber.started = std::min(subscriber.started, Now());
                 subscriber.handle = *started;
                 started->WaitStopped(ended);
               });
  }

  void Count(Subscriber& subscriber, int node, int change) {
    if (over_) return;
    const bool ran = !subscriber.instances.empty();
    if ((subscriber.instances[node] += change) <= 0) subscriber.instances.erase(node);
    const bool runs = !subscriber.instances.empty();
    if (runs) subscriber.started = std::min(subscriber.started, Now());
    if (ran && !runs) subscriber.gaps.emplace_back(Now(), TimePoint::max());
    if (!ran && runs && !subscriber.gaps.empty()) subscriber.gaps.back().second = Now();
  }

  asio::awaitable<absl::Status> Handle(const Subscriber& subscriber, int number) {
    if (absl::Status slept = co_await Sleep(subscriber.work); !slept.ok()) co_return slept;
    Message& message = messages_.at(static_cast<size_t>(number));
    const Flaw flaw = message.bad ? subscriber.flaw : Flaw::kNone;
    message.runs.push_back({&subscriber, Now(), flaw == Flaw::kNone});
    if (flaw == Flaw::kException) throw std::runtime_error("a bad message");
    co_return flaw == Flaw::kError ? absl::DataLossError("a bad message") : absl::OkStatus();
  }

  // --- The load and the faults ---

  void Publish(Sender& sender) {
    if (!simulation_->runs(sender.node) || stopping_ == sender.node) return;
    if (!sender.publisher.has_value() || sender.fresh) {
      Selector selector = Selector::Under(*Path::Parse(sender.topic));
      if (sender.filtered) selector.Where("tier", "gold");
      const Routing routing = sender.groups ? Routing::OnePerNextSegment() : Routing::All();
      sender.publisher.emplace(simulation_->actors(sender.node).To(selector, routing),
                               PublisherOptions{.max_under_way = sender.window});
    }
    Message& message =
        messages_.emplace_back(Message{&sender, simulation_->process(sender.node),
                                       random_.OneIn(bad_one_in_), stopping_.has_value(), Now()});
    sender.publisher->Send(kNumber, static_cast<int>(messages_.size()) - 1,
                           [this, &message](const absl::Status& result) {
                             message.result = result;
                             if (!over_) message.ended = Now();
                           });
  }

  void Run(Duration time, bool publishes = true) {
    for (const TimePoint end = Now() + time; Now() < end;) {
      for (Subscriber& one : subscribers_) {
        const bool due = one.form == Form::kNamed && one.excused == TimePoint::max() &&
                         one.process != simulation_->process(one.node);
        if (due && simulation_->runs(one.node) && stopping_ != one.node) Start(one);
      }
      for (Sender& sender : senders_) {
        if (publishes && !quiet_ && random_.OneIn(2)) Publish(sender);
      }
      simulation_->RunFor(milliseconds(random_.Below(time > seconds(30) ? 2'000 : 400)));
    }
  }

  void Fault() {
    enum { kStop, kUnsubscribe, kCrash, kFreeze, kCut };
    const uint64_t kind = random_.Below(orderly_ ? kCrash : kCut + 1);
    const int node = Member(), other = (node + 1 + Member()) % (client_ + 1);
    const seconds outage(orderly_                             ? 1
                         : random_.OneIn(8) && kind <= kCrash ? 80
                                                              : 1 + random_.Below(24));
    // In a cluster of two, a long outage of the only voter costs the other member its lease too.
    const bool ends_all_leases =
        members_ == 2 && node == 0 && outage > seconds(5) && kind != kUnsubscribe && kind != kCut;
    for (Subscriber& one : subscribers_) {
      // A function is no receiver without its lease, which a cut can cost either of its ends.
      const bool affected =
          one.node == node || ends_all_leases || (kind == kCut && one.node == other);
      const bool leaves = kind == kUnsubscribe && one.handle.has_value();
      if (affected && (one.form == Form::kFunction || leaves))
        one.excused = std::min(one.excused, Now());
      if (affected && leaves) one.handle->Stop(StopMode::kAfterCurrent, [](const auto&) {});
    }
    if (kind == kUnsubscribe) return simulation_->Tell(absl::StrCat("unsubscribe on ", node));
    if (kind == kStop) {
      stopping_ = node;
      simulation_->BeginStop(node, [](const absl::Status&, Duration) {});
      while (simulation_->exists(node)) Run(milliseconds(1));
      stopping_.reset();
    }
    if (kind == kCrash) simulation_->Crash(node);
    if (kind == kFreeze) simulation_->SetSuspended(node, true);
    if (kind == kCut) simulation_->SetCut(node, other, true);
    if (!orderly_ && random_.OneIn(10)) {
      for (size_t i = 0; i < PublisherOptions().max_behind + 100; ++i) Publish(senders_.front());
    }
    Run(outage);
    if (kind == kFreeze) return simulation_->SetSuspended(node, false);
    if (kind == kCut) return simulation_->SetCut(node, other, false);
    for (Sender& sender : senders_) {
      if (sender.node == node) sender.publisher.reset();
    }
    simulation_->Start(node);
  }

  // --- The rules ---

  // Whether `subscriber` is a receiver, whatever the publisher knows of it: it runs, or has not been
  // absent for `absence`.
  static bool Receives(const Subscriber& subscriber, const Message& message, Duration absence) {
    const TimePoint from = message.began - seconds(2);
    const bool selected = subscriber.topic == message.sender->topic &&
                          (!message.sender->filtered || subscriber.filter.empty());
    const auto is_too_long = [&](const auto& gap) {
      return gap.second > from && std::min(gap.second, message.ended) - gap.first >= absence;
    };
    return selected && subscriber.started <= from && message.ended < subscriber.excused &&
           std::ranges::none_of(subscriber.gaps, is_too_long);
  }

  std::vector<std::string> Violations() const {
    std::map<std::string, std::string> first;  // by rule
    for (size_t number = 0; number < messages_.size(); ++number) {
      const Message& message = messages_[number];
      const auto check = [&](bool holds, const char* rule, const std::string& party = "") {
        if (holds) return;
        first.try_emplace(
            rule, absl::StrCat("[", rule, "] message ", number, " to ", party, " from node ",
                               message.sender->node, message.sender->filtered ? " with Where" : "",
                               message.sender->fresh ? " by a new publisher" : "", " at ",
                               message.began.time_since_epoch() / milliseconds(1),
                               " ms: ", message.result.ToString()));
      };
      const bool ended = message.ended != TimePoint::max();
      check(ended || !Lives(message), "no result");
      const bool lacks_worker =
          message.sender->groups && !has_packer_ && absl::IsNotFound(message.result);
      check(message.result.ok() || !orderly_ || !Lives(message) || lacks_worker, "needless error");
      std::set<std::string> ran, handled;
      for (const Message::Run& run : message.runs) {
        check(ran.insert(run.by->party).second, "run twice", run.by->party);
        if (run.ok && run.at <= message.ended) handled.insert(run.by->party);
      }
      const bool ok = ended && message.result.ok();
      check(!ok || !message.sender->groups || !handled.empty(), "OK without a worker");
      for (const Subscriber& subscriber : subscribers_) {
        check(!ok || !Receives(subscriber, message, kSurelyExpected) ||
                  handled.contains(subscriber.party),
              "OK but not handled", subscriber.party);
        const bool runs =
            orderly_ && !message.beside_stop && Receives(subscriber, message, Duration(0));
        check(!ended || !lacks_worker || !runs, "running worker skipped", subscriber.party);
      }
    }
    std::vector<std::string> violations;
    violations.reserve(first.size());
    for (const auto& [rule, text] : first) violations.push_back(text);
    if (messages_.empty()) violations.emplace_back("no message was published");
    return violations;
  }

  const int members_, client_;
  testing::Random random_;
  const bool orderly_;  // members only restart in good order, so no publication may fail
  const bool has_packer_;  // otherwise the jobs may be without any worker
  uint64_t bad_one_in_ = 1;
  bool quiet_ = false, over_ = false;
  std::optional<int> stopping_;
  std::deque<Subscriber> subscribers_;
  std::vector<Sender> senders_;
  std::deque<Message> messages_;
  std::optional<testing::Simulation> simulation_;
};

TEST(SimulationTest, PublicationsAreHandledOrReported) {
  RunAllSeeds<Program>(kSanitized ? 4 : 32);
}

// These seeds reach rare orders of events: a lost lease of the publisher's own node, a stale list after
// a failover, a group's former workers, and a client that misses the beginning of a member's stop.
TEST(SimulationTest, PublicationsSurviveRareOrdersOfEvents) {
  for (const uint64_t seed : {128u, 415u, 429u, 574u})
    EXPECT_EQ(Program(seed, /*members=*/3, /*fresh=*/0).Go(), std::vector<std::string>())
        << "seed " << seed;
}

}  // namespace
}  // namespace grid::conservation
