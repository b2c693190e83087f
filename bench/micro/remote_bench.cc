// Calls by reflection beside the same calls with MSGPACK_DEFINE_MAP and a definition: two managers on one
// thread, over loopback, or two actors on one thread. tools/dev/bench.d/budgets.py compares their instructions.
#include <benchmark/benchmark.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <string>

#include "absl/strings/str_cat.h"
#include "bench/common/listing.h"
#include "grid/manager.h"
#include "grid/node.h"
#include "grid/remote_actor.h"

namespace grid::bench {
namespace {

// ListedObject without its macro.
struct PlainObject {
  std::string bucket, name, version, etag, storage_class;
  uint64_t size = 0;
  uint32_t parts = 0;
  bool latest = false;
  std::chrono::system_clock::time_point modified;
  std::map<std::string, std::string> metadata;
};

struct PlainEvent {
  std::string path;
  uint64_t size = 0;
};
struct ListedEvent {
  std::string path;
  uint64_t size = 0;
  MSGPACK_DEFINE_MAP(path, size);
};

struct Store {
  virtual ~Store() = default;
  virtual absl::Status Put(const std::string& path, uint64_t offset, const Bytes& data) = 0;
  virtual std::vector<PlainObject> List(const std::string& bucket) = 0;
  virtual absl::Status Attach(const std::string& bucket, const Attachment& data) = 0;
  virtual asio::awaitable<absl::Status> Watch(const std::string& bucket,
                                              Writer<PlainEvent>& out) = 0;
};

template <typename Event>
asio::awaitable<absl::Status> WriteEvents(std::string path, Writer<Event>& out) {
  const Event event{std::move(path), 4096};
  absl::Status status;
  while (status.ok()) status = co_await out.Write(event);
  co_return status;
}

struct MemoryStore final : Store {
  MemoryStore() {
    Buffer bytes;
    if (!Encode(MakeListing(), bytes).ok() || !Decode(bytes.view(), listing).ok()) std::abort();
  }
  absl::Status Put(const std::string&, uint64_t, const Bytes&) override { return absl::OkStatus(); }
  std::vector<PlainObject> List(const std::string&) override { return listing; }
  absl::Status Attach(const std::string&, const Attachment&) override { return absl::OkStatus(); }
  asio::awaitable<absl::Status> Watch(const std::string& path, Writer<PlainEvent>& out) override {
    return WriteEvents(path, out);
  }
  std::vector<PlainObject> listing;
};

struct PutRequest {
  std::string path;
  uint64_t offset = 0;
  Bytes data;
  MSGPACK_DEFINE_MAP(path, offset, data);
};
struct ListRequest {
  std::string bucket;
  MSGPACK_DEFINE_MAP(bucket);
};
constexpr SingleHandler<PutRequest, NoPayload> kPut{HandlerId{1}};
constexpr SingleHandler<ListRequest, Listing> kList{HandlerId{2}};
constexpr SingleHandler<WithAttachment<ListRequest>, NoPayload> kAttach{HandlerId{3}};
constexpr StreamHandler<ListRequest, NoPayload, ListedEvent> kWatch{HandlerId{4}};

absl::Status RegisterBothForms(Manager& server) {
  const RegisterOptions options{.run_on = RunOn::kIoThread};
  absl::Status status = Serve<Store>(server, std::make_shared<MemoryStore>(), options);
  status.Update(kPut.Register(server, [](const PutRequest&) { return absl::OkStatus(); }, options));
  status.Update(kList.Register(
      server, [listing = MakeListing()](const ListRequest&) { return listing; }, options));
  status.Update(kAttach.Register(
      server, [](const WithAttachment<ListRequest>&) { return absl::OkStatus(); }, options));
  status.Update(
      kWatch.Register(server, [](const ListRequest& request, Writer<ListedEvent>& out,
                                 RequestContext&) { return WriteEvents(request.bucket, out); }));
  return status;
}

enum Load { kListing, kSmallCall, kLargeArgument, kAttachment, kStreamItem, kActorCall, kQuorum };

// The size of the argument, attachment or item. 0 selects the one that has a budget.
size_t BytesOf(const benchmark::State& state, size_t usual) {
  return state.range(2) == 0 ? usual : static_cast<size_t>(state.range(2));
}

template <typename Event>
asio::awaitable<absl::Status> ReadEvents(benchmark::State& state,
                                         absl::StatusOr<Reader<Event>> in) {
  absl::Status status = in.status();
  while (status.ok() && state.KeepRunning()) status = (co_await in->Read()).status();
  co_return status;
}

asio::awaitable<absl::Status> Call(benchmark::State& state, Connection peer, PeerGroup group,
                                   Load load, bool reflected) {
  absl::Status status = co_await peer.WaitConnected(std::chrono::seconds(60));
  const Remote<Store> store(peer);
  const PutRequest put{"photos/1.jpg", 4096,
                       Bytes(BytesOf(state, load == kSmallCall ? 16 : 1 << 20))};
  const auto stores = As<Store>(group);
  const ListRequest list{load == kStreamItem ? std::string(BytesOf(state, 12), 'p') : "photos"};
  const WithAttachment<ListRequest> attached{list, Attachment(put.data, nullptr)};
  if (load == kStreamItem && reflected)
    co_return co_await ReadEvents(state, store.Watch(list.bucket));
  if (load == kStreamItem) co_return co_await ReadEvents(state, kWatch.Open(peer, list));
  const bool puts = load == kSmallCall || load == kLargeArgument;
  while (status.ok() && state.KeepRunning()) {
    if (puts && reflected) status = co_await store.Put(put.path, put.offset, put.data);
    if (puts && !reflected) status = (co_await kPut.Call(peer, put)).status();
    if (load == kListing && reflected) status = (co_await store.List(list.bucket)).status();
    if (load == kListing && !reflected) status = (co_await kList.Call(peer, list)).status();
    if (load == kAttachment && reflected)
      status = co_await store.Attach(list.bucket, attached.attachment);
    if (load == kAttachment && !reflected)
      status = (co_await kAttach.Call(peer, attached)).status();
    if (load == kQuorum && reflected)
      status = (co_await stores.Attach.Quorum(list.bucket, attached.attachment)).status();
    if (load == kQuorum && !reflected) status = (co_await group.Quorum(kAttach, attached)).status();
  }
  co_return status;
}

struct Sizes {
  virtual ~Sizes() = default;
  virtual uint64_t Add(const std::string& path, uint64_t size) = 0;
};
constexpr MessageType<ListedEvent, uint64_t> kAdd{"Sizes.Sum"};
constexpr MessageType<bool> kRun{"run"};

// One of them calls the other.
struct Adder final : ActorOf<Sizes> {
  explicit Adder(benchmark::State& state) {
    On(kAdd, [](const ListedEvent& event, ActorContext&) { return event.size; });
    On(kRun,
       [&state](bool reflected, ActorContext& context) { return Run(state, context, reflected); });
  }
  uint64_t Add(const std::string&, uint64_t size) override { return size; }

  static asio::awaitable<absl::Status> Run(benchmark::State& state, ActorContext& context,
                                           bool reflected) {
    const Recipients to = context.system().To("bench/adder/callee");
    const auto sizes = As<Sizes>(to);
    const ListedEvent event{std::string(BytesOf(state, 12), 'p'), 4096};
    absl::Status status;
    while (status.ok() && state.KeepRunning()) {
      if (reflected) status = (co_await sizes.Add(event.path, event.size)).status();
      if (!reflected) status = (co_await to.Call(kAdd, event)).status();
    }
    co_return status;
  }
};

void ActorCalls(benchmark::State& state) {
  NodeOptions options{.local = "http://127.0.0.1:1", .listen = "127.0.0.1:0", .directory = "local"};
  options.actor_threads = 1;
  options.manager.log = NullLog();
  Node node(std::move(options));
  node.Host("bench/adder", [&state] { return std::make_unique<Adder>(state); });
  absl::Status status = node.Start();
  if (status.ok()) status = node.To("bench/adder/caller").SendBlocking(kRun, state.range(1) != 0);
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
}

void Calls(benchmark::State& state) {
  if (state.range(0) == kActorCall) return ActorCalls(state);
  asio::io_context io(1);
  const auto options_of = [&](bool client) {
    ManagerOptions options{.local = client ? "client" : "http://127.0.0.1:1", .client = client};
    options.io_contexts = {&io};
    options.log = NullLog();
    return options;
  };
  Manager server(options_of(false)), client(options_of(true));
  absl::Status status = RegisterBothForms(server);
  const absl::StatusOr<uint16_t> port = server.StartListening("127.0.0.1:0");
  const std::string host = absl::StrCat("http://127.0.0.1:", port.value_or(1));
  status.Update(port.status());
  status.Update(client.AddPeer(host));
  status.Update(client.Start());
  auto work = asio::make_work_guard(io);
  asio::co_spawn(io,
                 Call(state, client.Connection(host), PeerGroup::Of(client, {host}).value(),
                      static_cast<Load>(state.range(0)), state.range(1) != 0),
                 [&](const std::exception_ptr&, const absl::Status& called) {
                   status.Update(called);
                   client.StopAsync([&] { server.StopAsync([&] { work.reset(); }); });
                 });
  io.run();
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
}

void Forms(benchmark::internal::Benchmark* benchmark) {
  benchmark->ArgNames({"load", "reflected", "bytes"})
      ->ArgsProduct({benchmark::CreateDenseRange(kListing, kActorCall, 1), {0, 1}, {0}});
}
BENCHMARK(Calls)->Apply(Forms);
BENCHMARK(Calls)
    ->Name("Sizes")
    ->ArgNames({"load", "reflected", "bytes"})
    ->ArgsProduct({{kAttachment, kStreamItem, kActorCall, kQuorum}, {0, 1}, {100, 1 << 20}})
    ->MeasureProcessCPUTime()
    ->UseRealTime();
// The difference between two of these leaves out the start and the end, whose cost varies a little.
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(20);
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(220);
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(5020);

}  // namespace
}  // namespace grid::bench
