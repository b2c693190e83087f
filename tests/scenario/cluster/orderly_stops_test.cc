// Orderly stops of one, several or all members, under load and at the same time as faults. The
// members have the default options, except for their leases and their few permits for stop hooks.
// stop_history.h has the rules, and tools/soak runs it for as long as it is told.
//
//   the client ---> relays and plain handlers ---> stores and the singleton <--- any node
//   any node -----> the topic: a singleton, a named actor, a store, and a subscription on each member
//   the client ---> carts, whose stop hooks may call the total
//   the client ---> actors of kinds with drawn Features, which may subscribe and publish
//
// No chain of calls leaves a member and returns to it, because a stopping member could not tell the
// returning call from new work. No process is suspended, because a handler that resumes after its
// lease has to check that lease itself.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <boost/system/system_error.hpp>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/publisher.h"
#include "grid/sleep.h"
#include "grid/testing/simulation.h"
#include "handlers/single_handler.h"
#include "tests/sanitized.h"
#include "tests/scenario/cluster/stop_history.h"
#include "tests/scenario/leak_checks.h"
#include "tests/scenario/run_seeds.h"

namespace grid::orderly_stops {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

// Both carry Message::number.
constexpr MessageType<int64_t, int64_t> kJob{"sim.job"};
constexpr SingleHandler<int64_t, int64_t> kPlainJob{HandlerId{100}};

constexpr char kTopic[] = "sim/news";
constexpr char kNamedSubscriber[] = "sim/news/named/0";
constexpr char kTotal[] = "sim/cart/total";
constexpr char kBroken[] = "sim/broken/0";  // a dependency that never starts
constexpr std::array kRelays = {"sim/relay/0", "sim/relay/1", "sim/relay/2"};
// These send no further messages.
constexpr std::array kSinks = {"sim/store/0", "sim/store/1", "sim/store/2", "sim/single/0"};
constexpr std::array kLeases = {seconds(3), seconds(5), seconds(9), seconds(15), seconds(15)};

class StopsRun {
 public:
  // The first two have no faults, and kCalm stops one member at a time.
  enum Mode { kCalm, kManyStops, kNetworkFaults, kCrashes, kModes };

  // A `basic` run has no stop hooks, declared subscriber or drawn kinds,
  // so that the seeds of earlier failures keep their timing.
  explicit StopsRun(uint64_t seed, bool basic = false)
      : basic_(basic),
        random_(~seed),
        publishing_kinds_(seed / kModes),
        mode_(static_cast<Mode>(seed % kModes)),
        members_(random_.OneIn(3) ? 4 + Below(2) : 3),
        leases_differ_(!random_.OneIn(3)),
        simulation_(Options(seed)) {
    clock_ = simulation_.cluster().shared_clock();
    history_.calm = mode_ == kCalm;
    for (const Features& kind : drawn_) simulation_.Tell(kind.Text());
  }

  // Returns the violations.
  std::vector<std::string> Go() {
    simulation_.Start(client());
    bool ready = Settle();
    for (const char* const name : kRelays) Send(NewMessage(ProcessOf(client()), name));
    for (const char* const name : kSinks) Send(NewMessage(ProcessOf(client()), name));
    ready = ready && Settle();
    History::Violations found;
    for (int round = 0; round < 2 && ready && found.empty(); ++round) {
      in_round_ = true;
      RunRound();
      in_round_ = false;
      ready = Settle();
      found = history_.Check();
    }
    if (!ready) found.emplace("no recovery", WhyNotReady());
    if (found.empty()) CheckLeftovers(found);
    std::vector<std::string> lines;
    for (const auto& [rule, text] : found) lines.push_back(absl::StrCat("[", rule, "] ", text));
    return lines;
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  // Every actor of the run. The message says what it has to do.
  class Worker : public Actor {
   public:
    Worker(StopsRun& run, Holder& holder) : run_(run), holder_(holder) {
      On(kJob, [this](int64_t number, ActorContext& context) {
        holder_.lease = context.lease();
        return run_.HandleInActor(&holder_, &run_.MessageOf(number));
      });
      holder.has_hook =
          !run.basic_ && (absl::StartsWith(holder.name, "sim/store/") || IsCart(holder.name));
      holder.fenced = run.fenced_;
      if (holder.has_hook) BeforeStop([this](ActorContext&) { return run_.Save(&holder_); });
    }
    ~Worker() override { holder_.ended = run_.Now(); }
    void OnStop(const absl::Status& why) override { run_.OnActorStop(holder_, why); }

   protected:
    StopsRun& run_;
    Holder& holder_;
  };

  class DrawnWorker final : public Worker {
   public:
    DrawnWorker(StopsRun& run, Holder& holder) : Worker(run, holder), features_(*holder.features) {
      holder.has_hook = features_.hook;
      if (features_.hook)
        BeforeStop(
            [this](ActorContext&) { return run_.Save(&holder_, child_ ? &*child_ : nullptr); });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      holder_.lease = context.lease();
      if (features_.publishes) run_.PublishFromActor(*holder_.process);
      absl::Status status = co_await Prepare(context);
      holder_.loaded = status.ok() && holder_.lease.valid();
      holder_.process->hooks_held_until = std::max(holder_.process->hooks_held_until, run_.Now());
      if (features_.timer)
        status.Update(
            context.Every(milliseconds(700), [this](ActorContext&) { return Tick(); }).status());
      if (features_.quits) context.Stop();
      co_return status;
    }
    void OnStop(const absl::Status& why) override {
      Worker::OnStop(why);
      if (child_.has_value()) child_->Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
    }

   private:
    asio::awaitable<absl::Status> Prepare(ActorContext& context) {
      Process* const process = holder_.process;
      absl::Status status = co_await grid::Sleep(features_.start_time);
      if (status.ok() && !features_.dependency.empty() && run_.Exists(*process)) {
        Message& message = run_.NewMessage(*process, features_.dependency);
        run_.Complete(message, absl::CancelledError("OnStart was cancelled, or still waits"));
        const Recipients to = context.system().To(message.to);
        const absl::StatusOr<Answer<int64_t>> answer = co_await to.Call(kJob, message.number);
        status = answer.status();
        run_.Complete(message, status);
      }
      if (features_.failure == Features::kEverywhere ||
          (features_.failure == Features::kOnFirstMember && process->node == 0)) {
        status.Update(absl::UnavailableError("no database"));
      }
      if (status.ok() && features_.subscribes && run_.Exists(*process)) {
        const std::string topic = absl::StrCat(kTopic, "/", holder_.name);  // see ActorOf
        status = co_await context.Subscribe(topic);
      }
      if (!status.ok() || !features_.child || !run_.Exists(*process)) co_return status;
      const Name name = *Name::Parse(absl::StrCat("sim/child/", ++run_.children_));
      const ActorFactory factory = run_.ChildFactory(process, name.text());
      const ActorOptions options{.fenced_stop_hook = run_.fenced_};
      const absl::StatusOr<ActorHandle> child =
          co_await context.system().Start(name, factory, options);
      if (child.ok()) child_ = *child;
      co_return child.status();
    }
    asio::awaitable<void> Tick() {
      (void)co_await grid::Sleep(milliseconds(50));
      holder_.interrupted = !holder_.lease.valid();
    }

    const Features& features_;
    std::optional<ActorHandle> child_;
  };

  int client() const { return members_; }
  TimePoint Now() const { return clock_->Now(); }
  int Below(int count) { return static_cast<int>(random_.Below(static_cast<uint64_t>(count))); }
  Duration UpTo(Duration most) { return random_.Between(Duration(0), most); }
  template <typename Values>
  typename Values::value_type OneOf(const Values& values) {
    return values[random_.Below(values.size())];
  }
  Process& ProcessOf(int node) { return *current_.at(node); }
  Message& MessageOf(int64_t number) { return history_.messages.at(static_cast<size_t>(number)); }
  bool Exists(const Process& process) {
    return &ProcessOf(process.node) == &process && simulation_.exists(process.node);
  }

  // --- Drawn kinds ---

  std::vector<Features> DrawKinds() {
    std::vector<Features> kinds(basic_ ? 0 : 2);
    for (size_t i = 0; i < kinds.size(); ++i) {
      Features& kind = kinds[i];
      kind.path = absl::StrCat("sim/drawn", i);
      if (!random_.OneIn(4)) kind.start = static_cast<Features::Start>(Below(Features::kStarts));
      kind.quits = kind.supervised() && random_.OneIn(6);
      kind.hook = !random_.OneIn(3);
      kind.child = random_.OneIn(2);
      kind.subscribes = !kind.quits && random_.OneIn(2);
      kind.publishes = !kind.quits && mode_ < kNetworkFaults && ((publishing_kinds_ >> i) & 1) != 0;
      kind.timer = random_.OneIn(3);
      // Enough parents to hold all permits of a member. Subscribers cost more time.
      kind.actors = 1 + Below(kind.subscribes || kind.supervised() ? 3 : 12);
      if (random_.OneIn(3)) kind.long_call = UpTo(seconds(6));
      if (random_.OneIn(3)) kind.start_time = UpTo(seconds(7));
      if (random_.OneIn(3)) kind.dependency = random_.OneIn(4) ? kBroken : kSinks[1];
      if (random_.OneIn(4))
        kind.failure = random_.OneIn(3) ? Features::kEverywhere : Features::kOnFirstMember;
    }
    return kinds;
  }

  Kind KindWith(const Features* features, Process* process) {
    const std::array<Activation, Features::kStarts> activations = {
        Activation::OnCall(), Activation::OnCall(kIdleTime),
        Activation::Count(static_cast<size_t>(features->actors)), Activation::EachMember(),
        Activation::Explicit()};
    const Kind::Factory factory = [this, features, process](const StartArguments& start) {
      return NewDrawnWorker(process, start.name.text(), features);
    };
    return {.path = *Path::Parse(features->path),
            .factory = factory,
            .activation = activations[features->start],
            .options = {.fenced_stop_hook = fenced_}};
  }
  ActorFactory ChildFactory(Process* process, const std::string& name) {
    return [this, process, name] { return NewDrawnWorker(process, name, &child_features_); };
  }
  std::unique_ptr<Actor> NewDrawnWorker(Process* process, const std::string& name,
                                        const Features* features) {
    history_.holders.push_back(
        {.name = name, .process = process, .began = Now(), .features = features});
    return std::make_unique<DrawnWorker>(*this, history_.holders.back());
  }

  // Starts the actors, and calls one of each kind shortly before the stops and one during them.
  void UseDrawnKinds() {
    for (const Features& kind : drawn_) {
      for (int key = 0; key < kind.actors && !kind.supervised(); ++key) {
        const std::string name = absl::StrCat(kind.path, "/", key);
        if (kind.start == Features::kExplicit) {
          simulation_.parts(client()).starter().Start({.name = *Name::Parse(name)},
                                                      [](const absl::StatusOr<StartResult>&) {});
        }
        Send(NewMessage(ProcessOf(client()), name));
      }
      if (kind.quits) continue;
      for (const Duration delay : {UpTo(seconds(1)), UpTo(seconds(4))}) {
        After(delay, [this, &kind] {
          SendJob(ProcessOf(client()), absl::StrCat(kind.path, "/", Below(kind.actors)),
                  kind.long_call, /*only_delivered=*/false);
        });
      }
    }
  }

  // The subscription of a drawn actor is named <topic>/<actor>/<key>.
  static std::string ActorOf(const Target& subscriber) {
    const std::string& name = subscriber.name.text();
    const size_t begin = name.find("sim/drawn");
    return begin == std::string::npos ? name : name.substr(begin, name.rfind('/') - begin);
  }

  // --- Members ---

  // These functions first run inside the constructor of `simulation_`.
  testing::SimulationOptions Options(uint64_t seed) {
    testing::SimulationOptions options{.nodes = members_ + 1, .seed = seed};
    for (int node = 0; node < members_; ++node) options.members.push_back(node);
    options.clients = {client()};
    options.adjust = [this](int node, NodeOptions& member) {
      if (leases_differ_ && node != client()) member.lease = OneOf(kLeases);
      leases_[node] = member.lease;
      member.actor_limits.max_stop_hooks = static_cast<size_t>(permits_);
    };
    options.setup = [this](int node, Manager& manager) {
      history_.processes.push_back({.node = node});
      Process* const process = current_[node] = &history_.processes.back();
      const auto handler = [this, process](int64_t number) {
        Message& message = MessageOf(number);
        message.running_work = true;
        return Handle(process, &message.to, &message);
      };
      EXPECT_TRUE(kPlainJob.Register(manager, handler).ok());
    };
    options.kinds = [this] { return KindsOf(&history_.processes.back()); };
    return options;
  }

  KindTable KindsOf(Process* process) {
    KindTable kinds;
    if (process->node == client()) return kinds;
    const Kind::Factory factory = [this, process](const StartArguments& start) {
      return NewWorker(process, start.name.text(), /*subscription=*/false);
    };
    const auto add = [&](const char* path, const Activation& activation) {
      Kind kind{.path = *Path::Parse(path), .factory = factory, .activation = activation};
      if (!basic_ && kind.path.text() == "sim/store")
        kind.subscriptions = {{kTopic, kDeclaredSubscriber}};
      kind.options.fenced_stop_hook = fenced_;
      EXPECT_TRUE(kinds.Add(kind).ok());
    };
    if (!basic_) add("sim/cart", Activation::OnCall());
    add("sim/relay", Activation::OnCall());
    add("sim/store", Activation::OnCall());
    add("sim/single", Activation::Count(1));
    add("sim/news/named", Activation::OnCall());
    add("sim/news/single", Activation::Count(1));
    if (basic_) return kinds;
    EXPECT_TRUE(kinds.Add(KindWith(&broken_features_, process)).ok());
    for (const Features& kind : drawn_) EXPECT_TRUE(kinds.Add(KindWith(&kind, process)).ok());
    return kinds;
  }

  std::unique_ptr<Actor> NewWorker(Process* process, const std::string& name, bool subscription) {
    history_.holders.push_back(
        {.name = name, .process = process, .subscription = subscription, .began = Now()});
    return std::make_unique<Worker>(*this, history_.holders.back());
  }

  // Does for new processes what Node::Start and the program would.
  void FinishStarts() {
    for (int node = 0; node < members_; ++node) {
      Process& process = ProcessOf(node);
      if (!process.serves()) continue;
      if (!std::exchange(process.supervises, true)) {
        EXPECT_TRUE(simulation_.parts(node).KeepRunning().ok());
        if (leases_differ_)
          simulation_.Tell(absl::StrCat("lease of ", node, ": ", InMs(leases_[node])));
      }
      if (!process.subscribes && simulation_.parts(node).Ready().ok()) Subscribe(&process);
    }
  }

  // As Node::Subscribe does, with a name that never returns.
  void Subscribe(Process* process) {
    process->subscribes = true;
    const int node = process->node;
    const std::string name = absl::StrCat(kTopic, "/", node, "-", simulation_.process(node));
    const ActorFactory factory = [this, process, name] {
      return NewWorker(process, name, /*subscription=*/true);
    };
    simulation_.actors(node).Start(
        *Name::Parse(name), factory,
        {.holding = Holding::kShared, .attributes = {{kSingleUseName, "true"}}},
        [process](const absl::StatusOr<ActorHandle>& handle) {
          process->subscribes = handle.ok();
        });
  }

  // --- Handlers ---

  asio::awaitable<absl::StatusOr<int64_t>> HandleInActor(Holder* holder, Message* message) {
    history_.BeginHandler(*holder, *message, Now());
    // An exception ends the actor, and so the holder.
    absl::StatusOr<int64_t> result = co_await Handle(holder->process, &holder->name, message);
    holder->in_handler = false;
    holder->interrupted = !holder->lease.valid();
    if (holder->has_hook) holder->process->hooks_held_until = Now();
    co_return result;
  }

  asio::awaitable<absl::StatusOr<int64_t>> Handle(const Process* process, const std::string* name,
                                                  Message* message) {
    // A backlog of publications is meant for one subscriber below the topic.
    if (message->work > Duration(0) &&
        !(message->publication && !absl::StartsWith(*name, kTopic))) {
      const absl::Status slept = co_await grid::Sleep(message->work);
      if (!slept.ok()) co_return slept;
    }
    message->handled_by.insert(*name);
    if (message->next.empty() || !Exists(*process)) co_return message->number;
    Message& next = NewMessage(*process, message->next);
    next.work = message->next_work;
    next.running_work = true;
    if (!message->awaits_next) {
      Send(next);
      co_return message->number;
    }
    const Recipients to = simulation_.actors(process->node).To(next.to);
    try {
      const absl::StatusOr<Answer<int64_t>> answer = co_await to.Call(kJob, next.number);
      Complete(next, answer.status());
    } catch (const boost::system::system_error&) {
      Complete(next, absl::CancelledError("the handler was cancelled before its call"));
    }
    co_return message->number;
  }

  asio::awaitable<absl::Status> Save(Holder* holder, const ActorHandle* child = nullptr) {
    Process& process = *holder->process;
    holder->hook_began = Now();
    const Duration outage = std::max<Duration>(store_returns_ - Now(), Duration(0));
    if (outage > Duration(0)) process.hooks_held_until = store_returns_;
    const Duration time = outage + UpTo(milliseconds(400));
    absl::Status status = co_await grid::Sleep(time);
    if (status.ok() && hooks_call_ && IsCart(holder->name) && holder->name != kTotal &&
        Exists(process)) {
      Message& message = NewMessage(process, kTotal);
      message.work = UpTo(milliseconds(200));
      message.running_work = true;
      const Recipients total = simulation_.actors(process.node).To(kTotal);
      const absl::StatusOr<Answer<int64_t>> answer = co_await total.Call(kJob, message.number);
      status = answer.status();
      Complete(message, status);
      process.hooks_held_until = Now();
    }
    if (status.ok() && child != nullptr) status = co_await child->Stop(StopMode::kAfterQueue);
    if (process.stopping()) process.hook_time += (Now() - holder->hook_began) / permits_;
    if (!absl::IsCancelled(status)) holder->hook_finished = Now();
    holder->saved = status.ok();
    co_return status;
  }

  void OnActorStop(Holder& holder, const absl::Status& why) {
    holder.aborted = absl::IsAborted(why);
    holder.stopped_ok = why.ok();
    if (why.ok() && IsRelay(holder.name) && Exists(*holder.process)) {
      Send(NewMessage(*holder.process, kSinks[0]));
    }
  }
  static bool IsCart(const std::string& name) { return absl::StartsWith(name, "sim/cart/"); }
  static bool IsRelay(const std::string& name) { return absl::StartsWith(name, "sim/relay/"); }

  // --- Load ---

  Message& NewMessage(const Process& sender, const std::string& to) {
    const auto number = static_cast<int64_t>(history_.messages.size());
    history_.messages.push_back({.number = number, .sender = &sender, .to = to, .sent = Now()});
    return history_.messages.back();
  }
  void Complete(Message& message, const absl::Status& outcome) {
    message.completed = Now();
    message.outcome = outcome;
  }

  void Send(Message& message) {
    CallPolicy policy;
    if (message.only_delivered) {
      policy.acknowledge = Acknowledgement::kDelivered;
      policy.deadline = minutes(30);  // a message that expires in a mailbox is no loss of a stop
    }
    simulation_.actors(message.sender->node)
        .To(message.to, policy)
        .Send(kJob, message.number,
              [this, &message](const absl::Status& outcome) { Complete(message, outcome); });
  }

  void SendJob(const Process& sender, const std::string& to, Duration work, bool only_delivered) {
    Message& message = NewMessage(sender, to);
    message.work = work;
    message.only_delivered = only_delivered;
    if (IsRelay(to)) {
      message.next = OneOf(kSinks);
      message.awaits_next = random_.OneIn(3);
      message.next_work = UpTo(work);
      message.work -= message.next_work;
    }
    Send(message);
  }

  void CallPlainHandler(int node, Duration work) {
    Message& message = NewMessage(ProcessOf(client()), absl::StrCat("the handler on ", node));
    message.work = work;
    message.next = OneOf(kSinks);
    message.awaits_next = !random_.OneIn(3);
    kPlainJob.Call(simulation_.cluster().Peer(client(), node), message.number, {},
                   [this, &message](const absl::StatusOr<int64_t>& response) {
                     Complete(message, response.status());
                   });
  }

  Recipients TopicOf(const Process& sender) {
    return simulation_.actors(sender.node)
        .To(Selector::Under(*Path::Parse(kTopic)), Routing::All());
  }

  void PublishFromActor(Process& sender) {
    if (!in_round_ || !sender.serves()) return;
    Message& message = NewMessage(sender, kTopic);
    message.new_publisher = true;
    PublishWith(actor_publishers_.emplace(&sender, Publisher(TopicOf(sender)))->second, message);
  }

  void Publish(Process& sender, Duration work) {
    if (!publishers_.contains(&sender)) publishers_.try_emplace(&sender, TopicOf(sender));
    Message& message = NewMessage(sender, kTopic);
    message.work = work;
    PublishWith(publishers_.at(&sender), message);
  }

  void PublishWith(const Publisher& publisher, Message& message) {
    history_.BeginPublication(message);
    publisher.Publish(kJob, message.number,
                      [this, &message](const absl::StatusOr<PublishReport>& report) {
                        Complete(message, report.status());
                        if (!report.ok()) return;
                        for (const auto& target : report->reached)
                          message.reached.insert(ActorOf(target));
                        for (const auto& failure : report->failed)
                          message.failed.insert(ActorOf(failure.target));
                      });
  }

  void SendAnything() {
    Process& outside = ProcessOf(client());
    Process& member = ProcessOf(Below(members_));
    Process& sender = member.serves() && !random_.OneIn(3) ? member : outside;
    const Duration work = random_.OneIn(2) ? Duration(0) : UpTo(milliseconds(20));
    const bool only_delivered = random_.OneIn(3);
    switch (Below(10)) {
      case 0:
        return SendJob(outside, OneOf(kRelays), work, only_delivered);
      case 1:
        return CallPlainHandler(member.node, work);
      case 2:
        return SendJob(sender, kNamedSubscriber, work, only_delivered);
      case 3:
        return Publish(outside, work);
      case 4:
        return Publish(sender, work);
      default:
        return SendJob(sender, OneOf(kSinks), work, only_delivered);
    }
  }

  // Gives one actor of the node `work` to do, in one message or in many.
  void AddBacklog(int node, Duration work) {
    std::vector<const Holder*> local;
    for (const Holder& holder : history_.holders) {
      if (holder.features != nullptr) continue;  // these have their long calls
      // Most backlogs are not for the many carts.
      if (IsCart(holder.name) && !absl::EndsWith(holder.name, "0")) continue;
      if (holder.lives() && holder.process->node == node) local.push_back(&holder);
    }
    if (local.empty()) return;
    const std::string name = OneOf(local)->name;
    const int count = random_.OneIn(3) ? 1 : 5 + Below(25);
    const bool only_delivered = random_.OneIn(2);
    simulation_.Tell(
        absl::StrCat("backlog of ", name, " on ", node, ": ", count, " x ", InMs(work / count)));
    for (int i = 0; i < count; ++i) {
      if (absl::StartsWith(name, kTopic)) {
        Publish(ProcessOf(client()), work / count);
      } else {
        SendJob(ProcessOf(client()), name, work / count, only_delivered);
      }
    }
  }

  // --- Stops and faults ---

  void After(Duration delay, std::function<void()> event) {
    plan_.emplace(Now() + delay, std::move(event));
  }

  void RunRound() {
    UseDrawnKinds();
    for (int cart = 0; cart < carts_; ++cart) {
      Send(NewMessage(ProcessOf(client()), absl::StrCat("sim/cart/", cart)));
    }
    if (hooks_call_) Send(NewMessage(ProcessOf(client()), kTotal));
    Send(NewMessage(ProcessOf(client()), kNamedSubscriber));
    After(milliseconds(500), [this] { Publish(ProcessOf(client()), Duration(0)); });
    After(seconds(1), [this] {
      const int first = Below(members_);
      for (const int leader : simulation_.Leaders())
        simulation_.Tell(absl::StrCat(leader, " leads"));
      PlanStops(first);
      if (mode_ >= kNetworkFaults) PlanFaults(first);
    });
    const TimePoint end = Now() + minutes(2);
    while (!plan_.empty() || (history_.AnyStopping() && Now() < end)) {
      FinishStarts();
      SendAnything();
      Duration pause = UpTo(milliseconds(300));
      if (!plan_.empty())
        pause = std::clamp<Duration>(plan_.begin()->first - Now(), Duration(0), pause);
      simulation_.RunFor(pause);
      if (!plan_.empty() && plan_.begin()->first <= Now()) plan_.extract(plan_.begin()).mapped()();
    }
    for (int node = 0; node < members_; ++node) {
      if (!simulation_.exists(node)) simulation_.Start(node);
    }
  }

  void PlanStops(int first) {
    int count = 1;
    if (mode_ == kManyStops || (mode_ != kCalm && random_.OneIn(2))) {
      count = random_.OneIn(2) ? members_ : 2 + Below(members_ - 2);
    }
    // The work of a calm stop fits well into the time limit. Other backlogs may exceed it.
    const bool long_backlog = mode_ != kCalm && random_.OneIn(2);
    AddBacklog(first, long_backlog ? seconds(10) + UpTo(seconds(25)) : UpTo(seconds(8)));
    const Duration begin = UpTo(seconds(1));
    const Duration spread = milliseconds(random_.OneIn(3) ? 2 : 3'000);
    const bool restart_at_once = random_.OneIn(2);  // otherwise at the end of the round
    const Duration turn = !basic_ && random_.OneIn(4) ? UpTo(seconds(15)) : Duration(0);
    if (!basic_ && random_.OneIn(3)) {
      After(UpTo(seconds(3)), [this] { store_returns_ = Now() + UpTo(seconds(4)); });
    }
    // The program itself waits for a slow callee.
    if (!basic_ && mode_ != kCalm && random_.OneIn(4)) {
      SendJob(ProcessOf(first), "sim/single/0", UpTo(seconds(35)), /*only_delivered=*/false);
    }
    for (int i = 0; i < count; ++i) {
      const int node = (first + i) % members_;
      if (random_.OneIn(2)) AddBacklog(node, UpTo(seconds(3)));
      for (int calls = Below(4); calls > 0; --calls) CallPlainHandler(node, UpTo(seconds(4)));
      After(i == 0 ? begin : begin + i * turn + UpTo(spread),
            [this, node, restart_at_once] { BeginStop(node, restart_at_once); });
    }
  }

  void BeginStop(int node, bool restart) {
    Process& process = ProcessOf(node);
    if (!process.serves()) return;
    // These messages are on their way when the stop begins.
    for (int left = Below(6); left > 0; --left) SendAnything();
    process.stop_began = Now();
    simulation_.BeginStop(
        node, [this, node, restart, &process](const absl::Status& status, Duration took) {
          process.stop_status = status;
          process.stop_took = took;
          simulation_.Tell(absl::StrCat("stopped ", node, ": ", status.ToString()));
          if (restart) After(UpTo(seconds(2)), [this, node] { simulation_.Start(node); });
        });
  }

  void PlanFaults(int first_to_stop) {
    constexpr seconds kWindow{3};
    for (int left = 1 + Below(3); left > 0; --left) {
      const int node = random_.OneIn(2) ? first_to_stop : Below(members_);
      if (node != first_to_stop && random_.OneIn(2)) AddBacklog(node, UpTo(seconds(15)));
      After(UpTo(kWindow), [this, node] {
        simulation_.ChangeFaultsOf(node, {.crashes = mode_ == kCrashes, .suspensions = false});
        Process& process = ProcessOf(node);
        process.crashed = !simulation_.exists(node) && !process.stop_status.has_value();
      });
    }
    After(kWindow + UpTo(seconds(random_.OneIn(3) ? 4 : 32)), [this] { simulation_.Heal(); });
  }

  // Empty if all nodes are ready.
  std::string WhyNotReady() {
    for (int node = 0; node <= client(); ++node) {
      if (!ProcessOf(node).serves()) return absl::StrCat("node ", node, " has not restarted");
      const absl::Status ready = simulation_.parts(node).Ready();
      if (!ready.ok()) return absl::StrCat("node ", node, ": ", ready.ToString());
    }
    return "";
  }

  // Runs without new load until each message is accounted for, or no actor has worked for longer
  // than a message may wait. Returns whether all nodes are ready.
  bool Settle() {
    const Duration patience = CallPolicy().deadline + seconds(30);
    for (TimePoint last_work = Now(); Now() - last_work < patience;) {
      FinishStarts();
      simulation_.RunFor(milliseconds(500));
      for (Process& process : history_.processes) process.missed = 0;
      for (const auto& [process, publisher] : publishers_)
        process->missed += publisher.Stats().missed;
      for (const auto& [process, publisher] : actor_publishers_)
        process->missed += publisher.Stats().missed;
      if (history_.AnyBusy()) {
        last_work = Now();
      } else if (WhyNotReady().empty() && history_.Losses().empty() && !history_.AnyEnding()) {
        break;
      }
    }
    return WhyNotReady().empty();
  }

  // Each node's messages end without a stop, and a stop then frees all calls and buffers.
  void CheckLeftovers(History::Violations& found) {
    publishers_.clear();
    actor_publishers_.clear();
    // A manager's stop waits for running starts, so the supervisors must cause no further ones.
    for (int node = 0; node < members_; ++node) {
      for (const auto& entry : simulation_.parts(node).supervisors())
        entry.second->Stop([](const absl::Status&) {});
    }
    const auto starts_ended = [this] {
      uint64_t starts = 0;
      for (int node = 0; node <= client(); ++node) {
        starts += simulation_.parts(node).starter().Stats().under_way;
        if (node != client()) starts += simulation_.parts(node).kinds().Stats().under_way;
      }
      return starts == 0;
    };
    simulation_.RunFor(milliseconds(100));
    for (int node = 0; node <= client(); ++node) {
      const auto idle = [&] {
        const ActorStats stats = simulation_.actors(node).Stats();
        return stats.under_way + stats.waiting_calls == 0;
      };
      if (!simulation_.RunUntil(idle, minutes(2)))
        found.emplace("leftovers", absl::StrCat("node ", node, " has messages in flight"));
    }
    if (!simulation_.RunUntil(starts_ended, minutes(2)))
      found.emplace("leftovers", "a start does not end");
    // Kept publications may still arrive, and a running handler holds the buffer of its message.
    const auto quiet = [this] { return history_.IsQuietSince(Now() - milliseconds(100)); };
    if (!simulation_.RunUntil(quiet, minutes(2)))
      found.emplace("leftovers", "the handlers do not end");
    const bool failed_before = ::testing::Test::HasFailure();
    ExpectStopFreesEverything(simulation_.cluster());
    if (!failed_before && ::testing::Test::HasFailure()) found.emplace("leftovers", "see above");
  }

  const bool basic_;
  testing::Random random_;
  const uint64_t publishing_kinds_;  // one bit for each drawn kind
  const Mode mode_;
  const int members_;
  const bool leases_differ_;
  const int permits_ = basic_ ? 1 : 2 + Below(3);
  const int carts_ = basic_ ? 0 : Below(36);
  const bool hooks_call_ = !basic_ && random_.OneIn(2), fenced_ = !basic_ && random_.OneIn(2);
  const std::vector<Features> drawn_ = DrawKinds();
  const Features child_features_{.hook = true};
  const Features broken_features_{
      .path = "sim/broken", .start_time = milliseconds(50), .failure = Features::kEverywhere};
  int children_ = 0;
  bool in_round_ = false;
  TimePoint store_returns_;  // hooks wait until then
  // Actors and completions use these until the simulation is destroyed.
  std::shared_ptr<Clock> clock_;
  History history_;
  std::map<int, Process*> current_;  // by node
  std::map<int, Duration> leases_;   // by node
  std::multimap<TimePoint, std::function<void()>> plan_;
  testing::Simulation simulation_;
  std::map<Process*, Publisher> publishers_;
  std::multimap<Process*, Publisher> actor_publishers_;
};

TEST(SimulationTest, OrderlyStopsLoseNothing_AndNoNameHasTwoHolders) {
  RunAllSeeds<StopsRun>(kSanitized ? 4 : 20);
}

TEST(SimulationTest, SubscriberWithWaitingMessagesDoesNotIdleOutAfterALongCall) {
  EXPECT_EQ(StopsRun(432).Go(), std::vector<std::string>());
}

TEST(SimulationTest, ClientStopsSuspectingAMemberAfterAllOthersHaveRestarted) {
  EXPECT_EQ(StopsRun(754, /*basic=*/true).Go(), std::vector<std::string>());
}

TEST(SimulationTest, SubscriberThatLosesItsLeaseForAMomentIsNotTakenForUnsubscribed) {
  EXPECT_EQ(StopsRun(802, /*basic=*/true).Go(), std::vector<std::string>());
}

TEST(SimulationTest, SingleUseNameThatLosesItsLeaseDuringAPartitionIsNotTakenForUnsubscribed) {
  EXPECT_EQ(StopsRun(1919).Go(), std::vector<std::string>());
}

}  // namespace
}  // namespace grid::orderly_stops
