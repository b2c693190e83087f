// Three managers in one process. Threads call, stream, cancel, unregister and disconnect. They go on
// using their handles while the managers stop and are destroyed. workload.h lists the arguments.
#include <algorithm>
#include <array>
#include <optional>
#include <shared_mutex>

#include "grid/manager.h"
#include "grid/peer_group.h"
#include "grid/run_on_worker.h"
#include "grid/sleep.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/own_address.h"
#include "tests/races/workload.h"

namespace grid::races {
namespace {

using IdHandler = SingleHandler<uint64_t, uint64_t>;
using EchoHandler = StreamHandler<uint64_t, uint64_t, uint64_t>;
using EchoStream = TypedStream<uint64_t, uint64_t>;

constexpr IdHandler kPlain{HandlerId{1}};
constexpr IdHandler kOrdered{HandlerId{2}.Ordered()};
constexpr IdHandler kLateReply{HandlerId{3}};
constexpr IdHandler kCoroutine{HandlerId{4}};
constexpr IdHandler kTemporary{HandlerId{5}};
constexpr EchoHandler kBlockingEcho{HandlerId{6}};
constexpr EchoHandler kCoroutineEcho{HandlerId{7}};

constexpr uint32_t kServers = 3, kThreads = 3;
const std::vector<std::string> kHosts = {live::OwnHost(0), live::OwnHost(1), live::OwnHost(2)};

DeferredWork deferred;

struct Server {
  uint64_t Handle(uint64_t id) {
    history.Ran(id);
    if (OneIn(4)) SleepUpTo(milliseconds(2));
    if (stopped) Fault("a handler runs after Stop");
    return id;
  }

  std::atomic<bool> stopped = false;
  std::shared_mutex mutex;  // held shared while a thread uses `manager`
  std::unique_ptr<Manager> manager;
  // These handles outlive the manager.
  std::optional<PeerGroup> group;
  std::vector<Connection> peers;
};

// --- Starting and ending ---

asio::awaitable<absl::StatusOr<uint64_t>> HandleOnWorker(Server& server, Manager& manager,
                                                         uint64_t id, RequestContext& context) {
  const milliseconds delay(Below(3));
  (void)co_await Sleep(delay);
  const auto work = [&] { return server.Handle(id); };
  co_return co_await RunOnWorker(manager, context, work);
}

asio::awaitable<absl::Status> EchoAll(EchoStream& stream) {
  for (;;) {
    const auto next = co_await stream.Read();
    if (!next.ok() || !next->has_value()) co_return next.status();
    const absl::Status written = co_await stream.Write(**next);
    if (!written.ok()) co_return written;
  }
}

void StartServer(Server& server, const std::string& host) {
  const Watchdog watchdog("Manager::StartListening");
  server.manager = std::make_unique<Manager>(
      ManagerOptions{.local = host,
                     .io_threads = NumberSetting("io_threads", OneIn(2) ? 1 : 2),
                     .log = LogOf(host)});
  Manager& manager = *server.manager;
  const auto handle = [&server](uint64_t id) { return server.Handle(id); };
  absl::Status status = kPlain.Register(manager, handle);
  status.Update(kOrdered.Register(manager, handle));
  status.Update(
      kLateReply.RegisterStarter(manager, [](uint64_t id, RequestContext&, IdHandler::Reply reply) {
        history.Ran(id);
        deferred.Add([id, reply = std::move(reply)]() mutable { reply(id); });
      }));
  status.Update(kCoroutine.Register(manager, [&](uint64_t id, RequestContext& context) {
    return HandleOnWorker(server, manager, id, context);
  }));
  status.Update(kBlockingEcho.Register(manager, [](uint64_t, EchoStream& stream, RequestContext&) {
    return stream.ResultsBlocking([&](uint64_t number) { return stream.WriteBlocking(number); });
  }));
  status.Update(kCoroutineEcho.Register(
      manager, [](uint64_t, EchoStream& stream, RequestContext&) { return EchoAll(stream); }));
  status.Update(manager.StartListening().status());
  RequireOk("starting a manager", status);
}

// Returns while the first dials are in flight.
void StartServers(std::array<Server, kServers>& servers) {
  for (uint32_t i = 0; i < kServers; ++i) StartServer(servers[i], kHosts[i]);
  for (Server& server : servers) {
    server.group = PeerGroup::Of(*server.manager, kHosts).value();
    for (const std::string& host : kHosts) server.peers.push_back(server.manager->Connection(host));
  }
}

void EndServer(Server& server) {
  const Watchdog watchdog("the stop or destructor of a manager");
  const auto on_stopped = [&server](const char* name) {
    return [&server, done = Done(name)] {
      server.stopped = true;
      done();
    };
  };
  const auto stop = [&server] {
    server.manager->Stop();
    server.stopped = true;
  };
  switch (Below(4)) {
    case 0: {
      const std::jthread concurrent(stop);
      stop();
      break;
    }
    case 1:
      server.manager->Drain(milliseconds(Below(50)), on_stopped("Drain"));
      SleepUpTo(milliseconds(60));
      break;
    case 2:
      server.manager->StopAsync(on_stopped("StopAsync"));
      break;
    default:  // only the destructor
      break;
  }
  const std::lock_guard lock(server.mutex);
  server.manager.reset();
  server.stopped = true;
}

// --- Operations ---

// The two ends of an operation.
struct Ends {
  // Does nothing once the destruction of the manager has begun.
  void WithManager(const std::function<void(Manager&)>& use) const {
    const std::shared_lock lock(from.mutex, std::try_to_lock);
    if (lock && from.manager != nullptr) use(*from.manager);
  }

  Connection Peer() const {
    Connection peer = from.peers[to];
    WithManager([&](Manager& manager) { peer = manager.Connection(kHosts[to]); });
    return peer;
  }

  Server& from;
  uint32_t to;
  uint32_t sequence;  // identifies both ends and the calling thread
};

RequestOptions RandomOptions() {
  RequestOptions options;
  options.timeout = milliseconds(OneIn(4) ? 1 + Below(5) : 30'000);
  options.wait_for_ready = OneIn(2);
  options.retry.attempts = 1 + Below(2);
  return options;
}

void CallAndCancel(const Ends& ends) {
  const IdHandler& handler = OneIn(2) ? kPlain : OneIn(2) ? kLateReply : kCoroutine;
  Done done("Call", {.runs_once = true});
  handler.Call(ends.Peer(), done.id(), RandomOptions(), done.Cancellable());
  done.MaybeCancel();
}

void CallAndBlock(const Ends& ends) {
  const Done done("CallBlocking", {.runs_once = true});
  done(kPlain.CallBlocking(ends.Peer(), done.id(), {.timeout = seconds(60)}));
}

void CallInOrder(const Ends& ends) {
  const Connection peer = ends.Peer();
  const RequestOptions options = RandomOptions();
  for (uint32_t left = 1 + Below(6); left > 0; --left) {
    const Done done("an ordered call", {.runs_once = true, .sequence = ends.sequence});
    kOrdered.Call(peer, done.id(), options, done);
  }
}

void CallQuorum(const Ends& ends) {
  const std::array results{Done("on_result"), Done("on_result"), Done("on_result")};
  const auto on_result = [results](const PeerResult<uint64_t>& result) {
    results.at(std::find(kHosts.begin(), kHosts.end(), result.peer) -
               kHosts.begin())(result.response);
  };
  const auto rest = OneIn(2) ? QuorumOptions::Rest::kFinish : QuorumOptions::Rest::kCancel;
  const RequestOptions options = RandomOptions();
  Done done("Quorum");
  const uint64_t id = done.id();
  ends.from.group->Quorum(kPlain, id, {.rest = rest}, on_result, options, done.Cancellable());
  done.MaybeCancel();
}

void CallAnyPeer(const Ends& ends) {
  PeerGroup& group = *ends.from.group;
  const bool hedged = OneIn(2);
  Done done(hedged ? "Hedged" : "Any", {.runs_once = !hedged});
  kPlain.Call(hedged ? group.Hedged({.percentile = 0, .delay = milliseconds(1)}) : group.Any(),
              done.id(), RandomOptions(), done.Cancellable());
  done.MaybeCancel();
}

void WaitForPeer(const Ends& ends) {
  ends.Peer().WaitConnected(seconds(30), Done("WaitConnected"));
}

void UseStream(const Ends& ends) {
  const Connection peer = ends.Peer();
  auto stream = (OneIn(2) ? kBlockingEcho : kCoroutineEcho).Open(peer, 0);
  if (!stream.ok()) return;
  uint64_t written = 0;
  while (written < 4 && stream->WriteBlocking(written).ok()) ++written;
  if (OneIn(2)) {
    stream->Read(Done("Read"));
    stream->Write(written, Done("Write"));
    deferred.Add([kept = std::move(stream)]() mutable { kept->Cancel(); });
    return;
  }
  stream->CloseSend();
  uint64_t received = 0;
  const absl::Status end = stream->ResultsBlocking([&](uint64_t number) {
    if (number != received++) Fault("a stream has a gap");
    return absl::OkStatus();
  });
  if (end.ok() && received != written) Fault("a stream ended early with OK");
}

void UnregisterDuringCall(const Ends& ends) {
  const std::string subroute = std::to_string(ends.sequence);
  const auto removed = std::make_shared<std::atomic<bool>>();
  const auto handle = [server = &ends.from, removed](uint64_t id) {
    server->Handle(id);
    if (*removed) Fault("a handler runs after its removal");
    return id;
  };
  ends.WithManager([&](Manager& manager) {
    kTemporary.Register(manager, handle, {.subroute = subroute}).IgnoreError();
    const Done call("a call beside Unregister", {.runs_once = true});
    kTemporary.Call(manager.Connection(manager.local()).Subroute(subroute), call.id(), {}, call);
    SleepUpTo(microseconds(500));
    const Done done("Unregister");
    const absl::Status status = manager.Unregister(kTemporary.id(), subroute, [removed, done] {
      *removed = true;
      done();
    });
    if (!status.ok()) done(status);
  });
}

void BreakConnections(const Ends& ends) {
  if (OneIn(2)) return;  // most calls should find a connection
  ends.WithManager([&](Manager& manager) {
    if (OneIn(2)) {
      manager.RemovePeer(kHosts[ends.to]).IgnoreError();
      manager.AddPeer(kHosts[ends.to]).IgnoreError();
      return;
    }
    for (const Caller& caller : manager.Connections())
      manager.Disconnect(caller.connection).IgnoreError();
  });
}

void WatchBriefly(const Ends& ends) {
  ends.WithManager([](Manager& manager) {
    const auto ended = std::make_shared<std::atomic<bool>>();
    PeerWatch watch = manager.WatchPeers([ended](const PeerEvent&) {
      if (*ended) Fault("an event arrived after the end of its watch");
    });
    deferred.Add([ended, watch = std::move(watch)]() mutable {
      watch = {};
      *ended = true;
    });
  });
}

void ReadStats(const Ends& ends) {
  ends.Peer().Stats();
  ends.WithManager([](Manager& manager) {
    manager.Stats();
    manager.Stuck();
    manager.ListCalls(10, [done = Done("ListCalls")](const CallsInFlight&) { done(); });
  });
}

constexpr std::pair<const char*, void (*)(const Ends&)> kOperations[] = {
    {"call", CallAndCancel},
    {"blocking", CallAndBlock},
    {"ordered", CallInOrder},
    {"quorum", CallQuorum},
    {"any", CallAnyPeer},
    {"wait", WaitForPeer},
    {"stream", UseStream},
    {"unregister", UnregisterDuringCall},
    {"disconnect", BreakConnections},
    {"watch", WatchBriefly},
    {"stats", ReadStats},
};

// --- Rounds ---

void RunRound() {
  std::array<Server, kServers> servers;
  StartServers(servers);
  // Some rounds begin without connections.
  for (uint32_t i = 0; i < kServers && !OneIn(8); ++i) {
    servers[i].peers[(i + 1) % kServers].WaitConnectedBlocking(seconds(3)).IgnoreError();
  }

  const auto operations = ChooseOperations(kOperations);
  std::vector<std::jthread> callers;
  for (uint32_t thread = 0; thread < kThreads && !operations.empty(); ++thread) {
    callers.emplace_back([&, thread](const std::stop_token& token) {
      for (; !token.stop_requested(); SleepUpTo(milliseconds(8))) {
        const uint32_t from = Below(kServers), to = Below(kServers);
        const Ends ends{servers[from], to, 1 + (thread * kServers + from) * kServers + to};
        operations[Below(operations.size())](ends);
        deferred.RunOne(/*keep=*/Below(4));
      }
    });
  }

  std::vector<std::jthread> stoppers;
  for (Server& server : servers) {
    stoppers.emplace_back([&server] {
      SleepUpTo(milliseconds(300));
      EndServer(server);
    });
  }
  stoppers.clear();
  const Watchdog watchdog("an operation of a destroyed manager");
  callers.clear();
  deferred.RunAll();
  history.EndRound(/*may_lose=*/false);
}

// Destroyed after the exit handlers that were installed during main.
std::array<Server, kServers> global_servers;

void LeaveCallsInFlight() {
  StartServers(global_servers);
  for (const Connection& peer : global_servers[0].peers) {
    const Done done("a call during exit");
    kPlain.Call(peer, done.id(), {.wait_for_ready = true}, done);
  }
  SleepUpTo(milliseconds(2));
}

}  // namespace
}  // namespace grid::races

int main(int argc, char** argv) {
  grid::races::RunRounds(argc, argv, grid::races::RunRound);
  grid::races::LeaveCallsInFlight();
}
