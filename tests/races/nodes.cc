// Members and a client in one process. Threads use actors, topics and the directory while the nodes
// restart, stop and are destroyed. Arguments, besides those of workload.h:
//
//   members=1, restarts=0         the members restart in turn, at most so often in a round
//   interval_ms=8                 the longest time between two operations of a thread
//   end=stop|destroy              whether Stop precedes the destructors at the end of a round
//   handles=before|during|after   when the remaining handles are used, relative to the destructor
//
// The last two are random by default.
#include <algorithm>
#include <array>
#include <optional>
#include <shared_mutex>
#include <stdexcept>

#include "grid/actor/publisher.h"
#include "grid/directory/state_store.h"
#include "grid/node.h"
#include "grid/sleep.h"
#include "handlers/single_handler.h"
#include "tests/live/own_address.h"
#include "tests/races/workload.h"

namespace grid::races {
namespace {

constexpr MessageType<uint64_t> kAdd{"add"}, kLine{"line"}, kNested{"nested"}, kLate{"late"},
    kThrow{"throw"};
constexpr SingleHandler<uint64_t, NoPayload> kForward{HandlerId{1}};

// Messages start the first counters. A supervisor keeps the others, the shards, running.
constexpr uint32_t kOnCallCounters = 4, kShards = 2, kCounters = kOnCallCounters + kShards;
constexpr uint32_t kChatUsers = 4, kCallers = 2;
// The sequences of the counters are greater.
constexpr uint32_t kJobSequence = 1;
const CallPolicy kBrief{.deadline = seconds(2), .hand_over = milliseconds(200)};

Name ParsedName(const std::string& text) { return Name::Parse(text).value(); }
Selector AllUnder(const char* path) { return Selector::Under(Path::Parse(path).value()); }
uint32_t LastDigit(const ActorContext& context) { return context.name().text().back() - '0'; }
milliseconds Interval() { return milliseconds(NumberSetting("interval_ms", 8)); }

// A node, through its restarts.
struct Slot {
  bool client = false;
  std::string host;  // empty for the client
  std::atomic<bool> open = false;
  // Stop waits for the program's own messages, so no operation begins after this time.
  std::atomic<steady_clock::time_point> quiet_from;
  DeferredWork deferred;

  std::shared_mutex mutex;  // held shared while a thread uses the members below
  std::unique_ptr<Node> node;
  std::optional<Publisher> news;
  uint32_t incarnation = 0;  // unique in the process, from 1
};

// The nodes of a round, and the facts against which their actors are checked.
struct World {
  std::vector<std::string> members;
  std::deque<Slot> slots;  // the last one is the client
  int restarts = NumberSetting("restarts", 0);
  bool ends_with_stop = Setting("end", OneIn(2) ? "stop" : "destroy") == "stop";
  std::atomic<bool> healthy = true;  // until all nodes begin to end
  std::atomic<bool> stop_failed = false;

  std::shared_ptr<StateStore> store = MakeMemoryStateStore();
  std::array<std::atomic<int>, kCounters> instances = {}, totals = {};
  std::array<std::atomic<uint64_t>, kChatUsers> last_lines = {};
};

World* world = nullptr;

// --- Actors ---

// Must run once in the cluster, and keep its count through its stop hook.
class CounterActor final : public Actor {
 public:
  explicit CounterActor(uint32_t first_index) : index_(first_index) {
    On(kAdd, [this](uint64_t id, ActorContext&) {
      history.Ran(id);
      ++count_;
      ++world->totals[index_];
      return absl::OkStatus();
    });
    BeforeStop([this](ActorContext& context) {
      return world->store->Save(context.name(), context.epoch(), std::to_string(count_));
    });
  }
  ~CounterActor() override {
    if (instances_ != nullptr) --*instances_;
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    index_ += LastDigit(context);
    instances_ = &world->instances[index_];
    if (++*instances_ > 1) Fault("two instances of ", context.name().text());
    const auto state = co_await world->store->Load(context.name(), context.epoch());
    if (!state.ok()) co_return state.status();
    count_ = state->has_value() ? std::stoi(**state) : 0;
    if (world->totals[index_].exchange(count_) != count_ && world->healthy) {
      Fault("lost the state of ", context.name().text());
    }
    co_return absl::OkStatus();
  }

 private:
  uint32_t index_;
  int count_ = 0;
  std::atomic<int>* instances_ = nullptr;
};

// Must receive the lines 1, 2, 3 and so on, wherever it moves. Line 0 only starts it.
class ChatUser final : public Actor {
 public:
  ChatUser() {
    On(kLine, [](uint64_t line, ActorContext& context) {
      const uint64_t last = world->last_lines[LastDigit(context)].exchange(line);
      if (line != 0 && line != last + 1)
        Fault("a subscriber received line ", line, " after ", last);
      return absl::OkStatus();
    });
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    co_return co_await context.Subscribe("chat/lobby");
  }
};

// Has a timer, a subscription, nested calls, late replies and exceptions.
class WorkerActor final : public Actor {
 public:
  explicit WorkerActor(Slot& slot) {
    On(kAdd, [](uint64_t id, ActorContext&) {
      history.Ran(id);
      return absl::OkStatus();
    });
    On(kThrow,
       [](uint64_t, ActorContext&) -> absl::Status { throw std::runtime_error("on purpose"); });
    On(kNested, CallCounter);
    On(kLate, [&slot](uint64_t id, grid::Reply<NoPayload> reply, ActorContext&) {
      history.Ran(id);
      slot.deferred.Add([reply = std::move(reply)]() mutable { reply(NoPayload()); });
    });
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    context.Every(milliseconds(100), [](ActorContext&) {}).IgnoreError();
    if (!OneIn(3) || !Enabled("news")) co_return absl::OkStatus();
    co_return co_await context.Subscribe("shop/news");
  }

 private:
  static asio::awaitable<absl::Status> CallCounter(uint64_t id, ActorContext& context) {
    history.Ran(id);
    const milliseconds delay(Below(8));
    (void)co_await Sleep(delay);
    const Recipients counter =
        context.system().To("shop/counter/0", {.deadline = seconds(2)}).With(context);
    (void)co_await counter.Call(kAdd, History::kUnchecked);
    co_return absl::OkStatus();
  }
};

// Waits until it is cancelled: actor 0 in OnStart, and the others in their handler.
class WaitingActor final : public Actor {
 public:
  WaitingActor() {
    On(kAdd, [](uint64_t, ActorContext&) { return WaitForCancellation(); });
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    return LastDigit(context) == 0 ? WaitForCancellation() : Actor::OnStart(context);
  }

 private:
  static asio::awaitable<absl::Status> WaitForCancellation() {
    co_return co_await Sleep(std::chrono::hours(1));
  }
};

// --- Starting and ending ---

void HostKinds(Node& node, Slot& slot) {
  const auto host = [&](const char* path, Activation activation,
                        std::function<std::unique_ptr<Actor>()> make) {
    node.Host({.path = Path::Parse(path).value(),
               .factory = KindFactory(std::move(make)),
               .activation = activation});
  };
  const auto worker = [&slot] { return std::make_unique<WorkerActor>(slot); };
  const Activation stops_when_idle = Activation::OnCall(milliseconds(500));
  const Activation stays = Activation::OnCall(milliseconds(0));
  host("shop/counter", stops_when_idle, [] { return std::make_unique<CounterActor>(0); });
  host("shop/worker", stops_when_idle, worker);
  host("shop/waiting", stays, [] { return std::make_unique<WaitingActor>(); });
  host("chat/user", stays, [] { return std::make_unique<ChatUser>(); });
  if (Enabled("shard")) {
    host("shop/shard", Activation::Count(kShards),
         [] { return std::make_unique<CounterActor>(kOnCallCounters); });
  }
  if (Enabled("topics")) host("shop/jobs/billing", Activation::Count(1), worker);
}

void StartNode(Slot& slot) {
  static std::atomic<uint32_t> incarnations;
  const Watchdog watchdog("Node::Start");
  NodeOptions options{.local = slot.host, .members = world->members, .client = slot.client};
  options.io_threads = NumberSetting("io_threads", OneIn(2) ? 1 : 2);
  options.manager.log = LogOf(slot.client ? "client" : slot.host);
  slot.node = std::make_unique<Node>(options);
  Node& node = *slot.node;
  if (!slot.client) {
    HostKinds(node, slot);
    const auto forward = [&node](uint64_t id, RequestContext& context) {
      return node.To("shop/counter/1").With(context).SendBlocking(kAdd, id);
    };
    RequireOk("Register", kForward.Register(node.manager(), forward));
  }
  RequireOk("Node::Start", node.Start());
  if (!live::WaitUntil([&] { return node.Ready().ok(); }, seconds(30), milliseconds(5)))
    RequireOk("Node::Ready", node.Ready());
  slot.news.emplace(node.To(AllUnder("shop/news"), Routing::All(), {.deadline = seconds(2)}));
  slot.incarnation = ++incarnations;
  slot.quiet_from = steady_clock::time_point::max();
  slot.open = true;
}

void StopNode(Slot& slot) {
  const Watchdog watchdog("Node::Stop");
  slot.quiet_from = steady_clock::now() + milliseconds(300);
  const absl::Status status = slot.node->Stop();
  if (status.ok()) return;
  world->stop_failed = true;
  if (world->healthy) Fault("Node::Stop failed: ", status.ToString());
}

void DestroyNode(Slot& slot) {
  // The destructor must not wait for the 30 s after which a stop kills its actor.
  const Watchdog watchdog("~Node", seconds(25));
  slot.open = false;
  const std::lock_guard lock(slot.mutex);
  slot.news.reset();
  const std::string handles = Setting("handles", OneIn(2)   ? "during"
                                                 : OneIn(2) ? "before"
                                                            : "after");
  if (handles == "before") slot.deferred.RunAll();
  std::jthread concurrent([&] {
    if (handles == "during") slot.deferred.RunAll();
  });
  slot.node.reset();
  concurrent.join();
  slot.deferred.RunAll();
}

// Runs `function` for the first `count` slots at the same time, and waits for all.
void InParallel(size_t count, void (*function)(Slot&)) {
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < count; ++i) threads.emplace_back([=] { function(world->slots[i]); });
}

// --- Operations ---

thread_local uint32_t caller_index = 0;

std::string RandomWorker() { return absl::StrCat("shop/worker/", Below(3)); }
const std::string& RandomMember() { return world->members[Below(world->members.size())]; }

Name UniqueName(const char* path) {
  static std::atomic<uint64_t> names;
  return ParsedName(absl::StrCat(path, "/", ++names));
}

// With the default policy, the client's messages must survive every restart.
void SendBurst(Slot& slot, uint32_t counter, Acknowledgement acknowledge) {
  const std::string name = counter < kOnCallCounters
                               ? absl::StrCat("shop/counter/", counter)
                               : absl::StrCat("shop/shard/", counter - kOnCallCounters);
  CallPolicy policy;
  if (!slot.client) policy = {.deadline = seconds(10), .hand_over = milliseconds(200)};
  policy.acknowledge = acknowledge;
  const Promises promises{
      .runs_once = true,
      .sequence = (slot.incarnation * kCallers + caller_index) * kCounters + counter,
      .succeeds_while = slot.client ? &world->healthy : nullptr};
  for (uint32_t left = 1 + Below(4); left > 0; --left) {
    const Done done(slot.client ? "a client's message" : "a member's message", promises);
    slot.node->To(name, policy).Send(kAdd, done.id(), done);
  }
}

void SendToCounter(Slot& slot) {
  SendBurst(slot, Below(kOnCallCounters), Acknowledgement::kProcessed);
}

void DeliverToCounter(Slot& slot) {
  SendBurst(slot, Below(kOnCallCounters), Acknowledgement::kDelivered);
}

void SendToShard(Slot& slot) {
  SendBurst(slot, kOnCallCounters + Below(kShards), Acknowledgement::kProcessed);
}

void CallWorker(Slot& slot) {
  const auto& type = OneIn(3) ? kThrow : OneIn(2) ? kLate : kNested;
  Done done("Call", {.runs_once = true});
  slot.node->To(RandomWorker(), kBrief).Call(type, done.id(), done.Cancellable());
  done.MaybeCancel();
}

void CallThroughKeptHandle(Slot& slot) {
  slot.deferred.Add([worker = slot.node->To(RandomWorker(), kBrief)] {
    const Done done("Call through a kept handle", {.runs_once = true});
    worker.Call(kAdd, done.id(), done);
  });
}

void CallThroughHandler(Slot& slot) {
  const Done done("a call to a forwarding handler");
  kForward.Call(slot.node->manager().Connection(RandomMember()), done.id(), {.timeout = seconds(2)},
                done);
}

void GatherFromWorkers(Slot& slot) {
  Done done("GatherAll");
  slot.node->To(AllUnder("shop/worker"), Routing::All(), kBrief)
      .GatherAll(kAdd, done.id(), done.Cancellable());
  done.MaybeCancel();
}

void PublishNews(Slot& slot) {
  slot.deferred.Add([news = *slot.news] {
    Done done("Publisher::Send");
    news.Send(kAdd, done.id(), done.Cancellable());
    done.MaybeCancel();
  });
}

void StartLocalActor(Slot& slot) {
  if (slot.client) return;
  const ActorFactory make = [&slot] { return std::make_unique<WorkerActor>(slot); };
  slot.node->actors().Start(
      UniqueName("shop/news"), make, {.holding = OneIn(2) ? Holding::kShared : Holding::kExclusive},
      [&slot, done = Done("ActorSystem::Start")](absl::StatusOr<ActorHandle> actor) {
        if (actor.ok()) {
          actor->WaitStopped(Done("ActorHandle::WaitStopped"));
          slot.deferred.Add([actor] {
            actor->Update({{"a", "b"}}, milliseconds(0), Done("ActorHandle::Update"));
            actor->Stop(static_cast<StopMode>(Below(3)), Done("ActorHandle::Stop"));
          });
        }
        done(actor);
      });
}

void UseStarter(Slot& slot) {
  const Name name = ParsedName(RandomWorker());
  KindStarter& starter = slot.node->starter();
  starter.Start({.name = name, .policy = kBrief}, Done("KindStarter::Start"));
  starter.Stop({.name = name,
                .member = RandomMember(),
                .limit = milliseconds(1 + Below(20)),
                .timeout = seconds(2)},
               Done("KindStarter::Stop"));
}

void UseWaitingActor(Slot& slot) {
  // Stop would rightly wait for this actor until the drain times out.
  if (world->ends_with_stop || world->restarts > 0) return;
  const std::string name = absl::StrCat("shop/waiting/", Below(2));
  if (OneIn(3)) {
    slot.node->starter().Stop({.name = ParsedName(name), .member = RandomMember()},
                              Done("the stop of a waiting actor"));
  } else {
    slot.node->To(name).Send(kAdd, History::kUnchecked, Done("a message to a waiting actor"));
  }
}

void ReceiveAll(const std::shared_ptr<Mailbox>& mailbox) {
  mailbox->Receive([mailbox, done = Done("Mailbox::Receive")](absl::StatusOr<Letter> message) {
    if (message.ok()) {
      history.Ran(message->Read(kAdd).value());
      message->Answer(kAdd, NoPayload());
      ReceiveAll(mailbox);
    }
    done(message);
  });
}

void UseMailbox(Slot& slot) {
  if (slot.client) return;
  slot.node->actors().OpenMailbox(
      UniqueName("shop/news"), {},
      [&slot, done = Done("OpenMailbox")](absl::StatusOr<Mailbox> opened) {
        if (!opened.ok()) return done(opened);
        const auto mailbox = std::make_shared<Mailbox>(*std::move(opened));
        ReceiveAll(mailbox);
        slot.deferred.Add([mailbox] { mailbox->Close(); });
        done();
      });
}

void WatchNamesAndMembers(Slot& slot) {
  auto names = slot.node->directory().Watch(AllUnder("shop/worker"));
  auto members = slot.node->members().Watch();
  if (!names.ok() || !members.ok()) return;
  auto read_next = [names = std::move(names), members = std::move(members)]() mutable {
    names->Next(Done("Watcher::Next"));
    members->Next(Done("MembershipWatcher::Next"));
  };
  read_next();
  slot.deferred.Add(std::move(read_next));
}

void RegisterName(Slot& slot) {
  if (slot.client) return;
  slot.node->directory().Register(
      UniqueName("shop/lock"), Holding::kExclusive, {}, seconds(2),
      [&slot, done = Done("Directory::Register")](absl::StatusOr<Registration> result) {
        if (!result.ok()) return done(result);
        slot.deferred.Add([held = *std::move(result)]() mutable { held.Release(Done("Release")); });
        done();
      });
}

void ReadNodeStats(Slot& slot) {
  slot.node->Stats();
  slot.node->Ready().IgnoreError();
  slot.deferred.Add([group = slot.node->Group()] {
    if (group.ok()) group->Peers();
  });
}

// The settings `only` and `without` also know "topics": see RestartWhilePublishing.
constexpr std::pair<const char*, void (*)(Slot&)> kNodeOperations[] = {
    {"send", SendToCounter},         {"deliver", DeliverToCounter},
    {"shard", SendToShard},          {"call", CallWorker},
    {"kept", CallThroughKeptHandle}, {"forward", CallThroughHandler},
    {"gather", GatherFromWorkers},   {"news", PublishNews},
    {"start", StartLocalActor},      {"starter", UseStarter},
    {"waiting", UseWaitingActor},    {"mailbox", UseMailbox},
    {"watch", WatchNamesAndMembers}, {"register", RegisterName},
    {"stats", ReadNodeStats},
};

void TryOperation(Slot& slot, void (*operation)(Slot&)) {
  constexpr size_t kMaxPending = 200;
  const std::shared_lock lock(slot.mutex, std::try_to_lock);
  if (!lock || !slot.open) return;
  if (history.pending() < kMaxPending && steady_clock::now() < slot.quiet_from.load())
    operation(slot);
  // Usually a few handles are left for the time of the destructor.
  while (slot.deferred.RunOne(/*keep=*/OneIn(8) ? 0 : 6)) continue;
}

// --- Rounds ---

void RestartMembers() {
  for (int i = 0; i < world->restarts && faults == 0 && HasTimeLeft(); ++i) {
    SleepUpTo(milliseconds(200));
    Slot& slot = world->slots[i % world->members.size()];
    StopNode(slot);
    DestroyNode(slot);
    StartNode(slot);
    std::fputs("COUNT restarts 1\n", stderr);
  }
}

// Each chat user must receive every line, and each job must run once.
void RestartWhilePublishing() {
  Node& client = *world->slots.back().node;
  for (uint32_t i = 0; i < kChatUsers; ++i) {
    RequireOk("starting a chat user",
              client.To(absl::StrCat("chat/user/", i)).SendBlocking(kLine, 0));
  }
  RequireOk("the first job",
            client.To("shop/jobs/billing/0").SendBlocking(kAdd, History::kUnchecked));
  const Publisher room(client.To(AllUnder("chat/lobby"), Routing::All()));
  const Publisher jobs(client.To(AllUnder("shop/jobs"), Routing::OnePerNextSegment()));
  uint64_t last_line = 0, last_job = 0;

  const auto publish = [&] {
    room.Send(kLine, ++last_line, Done("a chat line", {.succeeds_while = &world->healthy}));
    if (jobs.Stats().waiting >= 3) return;
    const Done done(
        "a job", {.runs_once = true, .sequence = kJobSequence, .succeeds_while = &world->healthy});
    last_job = done.id();
    jobs.Send(kAdd, last_job, done);
  };
  const auto all_received = [&] {
    return history.HasRun(last_job) &&
           std::all_of(world->last_lines.begin(), world->last_lines.end(),
                       [&](const auto& line) { return line.load() == last_line; });
  };
  const auto expect_all_received = [&] {
    if (live::WaitUntil(all_received, seconds(20), milliseconds(5))) return;
    Fault("a publication did not arrive; the publishers report ", room.Stats().missed,
          " missed lines and ", jobs.Stats().missed, " missed jobs");
  };

  publish();
  expect_all_received();
  {
    const std::jthread publisher([&](const std::stop_token& token) {
      for (; !token.stop_requested(); SleepUpTo(2 * Interval())) publish();
    });
    RestartMembers();
  }
  expect_all_received();
}

void RunClusterRound() {
  const auto owned_world = std::make_unique<World>();
  world = owned_world.get();
  for (int i = 0; i < NumberSetting("members", 1); ++i) {
    world->members.push_back(live::OwnHost(i));
    world->slots.emplace_back().host = world->members.back();
  }
  world->slots.emplace_back().client = true;
  InParallel(world->members.size(), StartNode);
  StartNode(world->slots.back());

  const auto operations = ChooseOperations(kNodeOperations);
  std::vector<std::jthread> callers;
  for (uint32_t i = 0; i < kCallers && !operations.empty(); ++i) {
    callers.emplace_back([&operations, i](const std::stop_token& token) {
      caller_index = i;
      for (; !token.stop_requested(); SleepUpTo(Interval())) {
        TryOperation(world->slots[Below(world->slots.size())],
                     operations[Below(operations.size())]);
      }
    });
  }
  if (world->restarts > 0 && Enabled("topics")) {
    RestartWhilePublishing();
  } else {
    RestartMembers();
  }

  SleepUpTo(milliseconds(200));
  world->healthy = false;
  InParallel(world->slots.size(), [](Slot& slot) {
    SleepUpTo(milliseconds(30));
    if (world->ends_with_stop) StopNode(slot);
    DestroyNode(slot);
  });
  callers.clear();
  history.EndRound(/*may_lose=*/!world->ends_with_stop || world->stop_failed);
}

}  // namespace
}  // namespace grid::races

int main(int argc, char** argv) {
  grid::races::RunRounds(argc, argv, grid::races::RunClusterRound);
}
