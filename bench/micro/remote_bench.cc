// Calls by reflection beside the same calls with MSGPACK_DEFINE_MAP and a SingleHandler: two managers on one
// thread, over loopback. tools/dev/bench.d/budgets.py compares their instructions.
#include <benchmark/benchmark.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <string>

#include "absl/strings/str_cat.h"
#include "bench/common/listing.h"
#include "grid/manager.h"
#include "grid/remote.h"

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

struct Store {
  virtual ~Store() = default;
  virtual absl::Status Put(const std::string& path, uint64_t offset, const Bytes& data) = 0;
  virtual std::vector<PlainObject> List(const std::string& bucket) = 0;
};

struct MemoryStore final : Store {
  MemoryStore() {
    Buffer bytes;
    if (!Encode(MakeListing(), bytes).ok() || !Decode(bytes.view(), listing).ok()) std::abort();
  }
  absl::Status Put(const std::string&, uint64_t, const Bytes&) override { return absl::OkStatus(); }
  std::vector<PlainObject> List(const std::string&) override { return listing; }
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

absl::Status RegisterBothForms(Manager& server) {
  const RegisterOptions options{.run_on = RunOn::kIoThread};
  absl::Status status = Serve<Store>(server, std::make_shared<MemoryStore>(), options);
  status.Update(kPut.Register(server, [](const PutRequest&) { return absl::OkStatus(); }, options));
  status.Update(kList.Register(
      server, [listing = MakeListing()](const ListRequest&) { return listing; }, options));
  return status;
}

// `bytes`: of each put; 0: it lists instead.
asio::awaitable<absl::Status> Call(benchmark::State& state, Connection peer, bool reflected,
                                   size_t bytes) {
  absl::Status status = co_await peer.WaitConnected(std::chrono::seconds(60));
  const Remote<Store> store(peer);
  const PutRequest put{"photos/1.jpg", 4096, Bytes(bytes)};
  const ListRequest list{"photos"};
  while (status.ok() && state.KeepRunning()) {
    if (bytes > 0 && reflected) status = co_await store.Put(put.path, put.offset, put.data);
    if (bytes > 0 && !reflected) status = (co_await kPut.Call(peer, put)).status();
    if (bytes == 0 && reflected) status = (co_await store.List(list.bucket)).status();
    if (bytes == 0 && !reflected) status = (co_await kList.Call(peer, list)).status();
  }
  co_return status;
}

void Calls(benchmark::State& state) {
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
                 Call(state, client.Connection(host), state.range(1) != 0,
                      static_cast<size_t>(state.range(0))),
                 [&](const std::exception_ptr&, const absl::Status& called) {
                   status.Update(called);
                   client.StopAsync([&] { server.StopAsync([&] { work.reset(); }); });
                 });
  io.run();
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
}

void Forms(benchmark::internal::Benchmark* benchmark) {
  benchmark->ArgNames({"bytes", "reflected"})->ArgsProduct({{0, 16, 1 << 20}, {0, 1}});
}
BENCHMARK(Calls)->Apply(Forms);
// The difference between two of these leaves out the start and the end, whose cost varies a little.
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(20);
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(220);
BENCHMARK(Calls)->Name("Counted")->Apply(Forms)->Iterations(5020);

}  // namespace
}  // namespace grid::bench
