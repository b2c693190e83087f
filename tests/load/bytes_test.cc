// Generated loads with large payloads: the bytes that wait for a sick route or a dead peer must not
// shut out healthy calls. All limits in bytes are a sixteenth of their defaults.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/sleep.h"
#include "grid/testing/cluster.h"
#include "grid/testing/seeds.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/load/draw.h"

namespace grid::load_test::bytes {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr size_t kScale = 16;
constexpr size_t kBudget = Limits().max_buffered_bytes / kScale;
constexpr StreamWindow kWindow{.bytes = StreamWindow().bytes / kScale,
                               .max_bytes = StreamWindow().max_bytes / kScale};
constexpr int kServer = 0, kAbsentServer = 1, kFirstCaller = 2;
constexpr int kMessagesPerUpload = 4;

using Block = WithAttachment<int>;
constexpr HandlerId kRawPut{1}, kRawUpload{2};
constexpr SingleHandler<Block, NoPayload> kPut{HandlerId{3}}, kAppend{HandlerId{4}.Ordered()};
constexpr SingleHandler<std::string, NoPayload> kRetriedPut{HandlerId{5}.Idempotent()};
constexpr SingleHandler<int, Block> kGet{HandlerId{6}};
constexpr StreamHandler<int, Block, int> kUpload{HandlerId{7}, {.window = kWindow}};

enum class Form { kRaw, kTyped, kOrdered, kRetried, kRawStream, kTypedStream, kCount };
enum class Sickness { kHung, kSlow, kDead, kNeverConnected };

struct Workload {
  explicit Workload(uint64_t seed) {
    using enum Sickness;
    Draw draw(seed);
    form = draw.Any<Form>();
    fault = draw.OneOf({kHung, kHung, kHung, kSlow, kDead, kNeverConnected});
    // A request needs a timeout, so a day stands for none.
    timeout = milliseconds(draw.OneOf({500, 0, 86'400'000}));
    peers = draw.OneOf({1, 1, 2, 4, 9, 24});
    routes = std::min(draw.OneOf({1, 2, 7, 64}), 256 / peers);
    // The encoding adds a few bytes.
    size = static_cast<size_t>(kBudget / (draw.OneIn(3) ? 256 : draw.LogUniform(256, 2048))) - 16;
    duration = seconds(draw.Between(10, 40));
    shuffled = draw.OneIn(2);
    limited = draw.OneIn(4);
    waits = !draw.OneIn(4);
    // One peer fills so many hung routes that it takes the server beyond its budget.
    if (seed % 5 == 1) {
      fault = kHung;
      peers = 1;
      routes = 512;
      size = kBudget / 1024 - 16;
      limited = false;
    }
  }

  bool has_streams() const { return form >= Form::kRawStream; }
  bool peer_is_absent() const { return fault >= Sickness::kDead; }
  std::string Describe() const {
    return absl::StrCat("form ", static_cast<int>(form), ", fault ", static_cast<int>(fault),
                        ", timeout ", timeout.count(), " ms, ", peers, " peers, ", routes,
                        " routes, ", size, " bytes, ", duration / seconds(1), " s",
                        shuffled ? ", shuffled" : "", limited ? ", max_concurrent" : "",
                        waits ? ", wait_for_ready" : "");
  }

  Form form;
  Sickness fault;
  milliseconds timeout;
  int peers, routes;
  size_t size;
  Duration duration;
  bool shuffled;  // the pairs of a peer and a route come at random, and not in turn
  bool limited;   // the routes have max_concurrent
  bool waits;
};

struct Tally {
  void End(const absl::Status& status) {
    --open;
    error.Update(status);
  }
  auto Begin() {
    ++open;
    return [this](const auto& result) { End(result.status()); };
  }

  size_t open = 0;
  absl::Status error;
};

void Scale(Limits& limits) {
  for (size_t* limit :
       {&limits.max_buffered_bytes, &limits.max_output_bytes, &limits.max_message_bytes,
        &limits.max_payload_bytes, &limits.max_reassembly_bytes, &limits.max_window_bytes}) {
    *limit /= kScale;
  }
}

class LoadRun {
 public:
  LoadRun(const Workload& load, uint64_t seed)
      : load_(load), draw_(seed), cluster_(OptionsFor(seed)) {}

  void Check() {
    ASSERT_NO_FATAL_FAILURE(Start());
    const int count = static_cast<int>(3 * kBudget / load_.size) / (load_.has_streams() ? 2 : 1);
    const int pairs = load_.peers * load_.routes;
    recovery_ = cluster_.Now() + load_.duration + seconds(90);
    for (int i = 0; i < count; ++i) {
      const int pair = load_.shuffled ? static_cast<int>(draw_.Between(0, pairs - 1)) : i % pairs;
      const int caller = kFirstCaller + pair % load_.peers;
      const Connection to = cluster_.Peer(caller, load_.peer_is_absent() ? kAbsentServer : kServer);
      Send(to.Subroute(absl::StrCat("sick", pair / load_.peers)), load_.timeout, sick_[caller]);
      cluster_.RunFor(load_.duration / count);
      if (i % (count / 16) != 0) continue;
      ASSERT_EQ(Probe(caller), absl::OkStatus()) << "after call " << i << " of " << count;
    }
    cluster_.RunFor(seconds(70));
    ASSERT_EQ(Probe(kFirstCaller), absl::OkStatus()) << "after the default timeout";
    if (load_.peers == 1) ProbeFromAnotherPeer();
    if (load_.peer_is_absent()) {
      for (int node : Callers()) cluster_.Heal(node, kAbsentServer);
      ASSERT_EQ(cluster_.Start(kAbsentServer), absl::OkStatus());
    }
    cluster_.RunFor(seconds(60));
    ASSERT_EQ(Probe(kFirstCaller), absl::OkStatus()) << "after the fault";
    EXPECT_LT(InUse(kServer), kBudget / 16) << "after the fault";
  }

 private:
  // The last one only probes.
  std::vector<int> Callers() const {
    std::vector<int> nodes(static_cast<size_t>(load_.peers) + 1);
    std::iota(nodes.begin(), nodes.end(), kFirstCaller);
    return nodes;
  }

  testing::ClusterOptions OptionsFor(uint64_t seed) {
    return {.nodes = kFirstCaller + load_.peers + 1,
            .seed = seed,
            .clients = Callers(),
            .adjust = [](int, ManagerOptions& options) { Scale(options.limits); },
            .setup = [this](int node, Manager& manager) { Register(node, manager); }};
  }

  void Start() {
    if (load_.fault != Sickness::kNeverConnected) {
      ASSERT_TRUE(cluster_.StartAll());
      if (load_.fault == Sickness::kDead) cluster_.Kill(kAbsentServer);
      return;
    }
    ASSERT_EQ(cluster_.Start(kServer), absl::OkStatus());
    for (int node : Callers()) {
      cluster_.Partition(node, kAbsentServer);
      ASSERT_EQ(cluster_.Start(node), absl::OkStatus());
      ASSERT_TRUE(cluster_.RunUntilConnected(node, kServer));
    }
  }

  // A sick disk ignores deadlines. The slow one serves all sick routes, at a tenth of their load.
  asio::awaitable<absl::Status> UseDisk(const RequestContext& context) {
    const TimePoint now = cluster_.Now();
    if (context.subroute() == "healthy" || now >= recovery_) return Sleep(milliseconds(1));
    if (load_.fault != Sickness::kSlow) return Sleep(recovery_ - now);
    const auto calls = static_cast<int>(3 * kBudget / load_.size);
    disk_free_ = std::min(std::max(disk_free_, now) + 10 * load_.duration / calls, recovery_);
    return Sleep(disk_free_ - now);
  }
  asio::awaitable<absl::StatusOr<Buffer>> StoreRaw(Buffer, RequestContext& context) {
    (co_await UseDisk(context)).IgnoreError();
    co_return Buffer();
  }
  asio::awaitable<absl::Status> StoreAll(Stream& stream, RequestContext& context) {
    for (;;) {
      const ReadResult next = co_await stream.Read();
      if (!next.ok() || !next->has_value()) co_return next.status();
      (co_await UseDisk(context)).IgnoreError();
    }
  }

  void Register(int node, Manager& manager) {
    RegisterOptions on{.run_on = RunOn::kIoThread, .subroutes = {"healthy"}};
    absl::Status status = kGet.Register(
        manager, [this](const int&) { return block_; }, on);
    for (int i = 0; node < kFirstCaller && i < load_.routes; ++i) {
      on.subroutes.push_back(absl::StrCat("sick", i));
    }
    if (load_.limited) on.limits.max_concurrent = 4;
    const auto put = [this](const Block&, RequestContext& context) { return UseDisk(context); };
    status.Update(kPut.Register(manager, put, on));
    status.Update(kAppend.Register(manager, put, on));
    status.Update(kRetriedPut.Register(
        manager, [this](const std::string&, RequestContext& context) { return UseDisk(context); },
        on));
    status.Update(kUpload.Register(
        manager,
        [this](const int&, decltype(kUpload)::HandlerStream& stream, RequestContext& context) {
          return StoreAll(stream.raw(), context);
        },
        on));
    status.Update(
        manager.RegisterSingle({.id = kRawPut, .subroutes = on.subroutes, .limits = on.limits},
                               SingleCoroutine(std::bind_front(&LoadRun::StoreRaw, this))));
    StreamSpec upload{.id = kRawUpload, .in_capacity = 1};
    upload.window = kWindow;
    upload.subroutes = on.subroutes;
    upload.limits = on.limits;
    status.Update(
        manager.RegisterStream(upload, StreamCoroutine(std::bind_front(&LoadRun::StoreAll, this))));
    EXPECT_EQ(status, absl::OkStatus());
  }

  template <typename AnyStream, typename Message>
  static asio::awaitable<void> Upload(absl::StatusOr<AnyStream> stream, Message message,
                                      Tally& tally) {
    absl::Status status = stream.status();
    for (int i = 0; i < kMessagesPerUpload && status.ok(); ++i) {
      status = co_await stream->Write(message);
    }
    if (status.ok()) {
      stream->CloseSend();
      const auto end = co_await stream->Read();
      status = end.status();
    }
    tally.End(status);
  }

  void Send(const Subroute& to, milliseconds timeout, Tally& tally) {
    RequestOptions options{.timeout = timeout, .wait_for_ready = load_.waits};
    StreamOptions of_stream{.timeout = timeout, .wait_for_ready = load_.waits};
    of_stream.has_input = true;
    const auto done = tally.Begin();
    switch (load_.form) {
      case Form::kRaw:
        return to.Request(kRawPut, AsBytes(bytes_), options, done);
      case Form::kTyped:
        return kPut.Call(to, block_, options, done);
      case Form::kOrdered:
        return kAppend.Call(to, block_, options, done);
      case Form::kRetried:
        options.retry.attempts = 10;
        return kRetriedPut.Call(to, bytes_, options, done);
      case Form::kRawStream:
        return cluster_.Spawn(
            Upload(to.OpenStream(kRawUpload, {}, of_stream), AsBytes(bytes_), tally));
      default:
        return cluster_.Spawn(
            Upload(kUpload.Open(to, 0, {.timeout = timeout, .wait_for_ready = load_.waits}), block_,
                   tally));
    }
  }

  size_t InUse(int node) { return cluster_.manager(node).Stats().buffer_bytes_in_use; }

  // Checks the memory of both ends. Then `caller` uses the healthy route, and the server reads from it.
  absl::Status Probe(int caller) {
    // A stream's waiting write keeps its message, and only the program limits the number of streams.
    const size_t open = sick_[caller].open;
    const size_t writes = load_.has_streams() ? open * BufferPool::CapacityFor(load_.size) : 0;
    if (InUse(kServer) > 2 * kBudget || InUse(caller) > 2 * kBudget + writes) {
      return absl::InternalError(
          absl::StrCat("the server holds ", InUse(kServer), " bytes, the caller ", InUse(caller)));
    }
    if (load_.peer_is_absent() && !load_.has_streams() && open * load_.size > kBudget / 2) {
      return absl::InternalError(absl::StrCat(open, " calls wait for the absent peer"));
    }
    for (int i = 0; i < 2; ++i) {
      Send(cluster_.Peer(caller, kServer).Subroute("healthy"), seconds(10), healthy_);
    }
    kGet.Call(cluster_.Peer(kServer, caller).Subroute("healthy"), 0, {}, healthy_.Begin());
    const bool ended = cluster_.RunUntil([&] { return healthy_.open == 0; }, seconds(1));
    return ended ? healthy_.error : absl::InternalError("a healthy call takes over a second");
  }

  // A peer without sick routes puts a large payload, and its stream has a useful window.
  void ProbeFromAnotherPeer() {
    const Subroute to = cluster_.Peer(Callers().back(), kServer).Subroute("healthy");
    // Hundreds of routes that fill in a random order each look healthy for longer. They reach the reserve
    // for routes with few bytes, and a put then gets only an eighth of the rest.
    const size_t mebibytes = load_.shuffled && load_.routes == 512 ? 8 : 48;
    const std::string large((mebibytes << 20) / kScale, 'x');
    to.Request(kRawPut, AsBytes(large), {}, healthy_.Begin());
    EXPECT_TRUE(cluster_.RunUntil([&] { return healthy_.open == 0; }, seconds(5)));
    EXPECT_EQ(std::exchange(healthy_.error, absl::OkStatus()), absl::OkStatus()) << "a large put";
    // Thousands of open streams rightly leave each a small window.
    if (load_.has_streams()) return;

    Stream stream = to.OpenStream(kRawUpload, {}, {.has_input = true}).value();
    cluster_.RunFor(milliseconds(100));
    const std::string_view message(large.data(), 1024);
    const auto accepted = std::make_shared<size_t>(0);
    for (size_t written = 0; *accepted == written && written < kWindow.bytes;
         written += message.size()) {
      stream.Write(AsBytes(message), [=](const absl::Status& status) {
        if (status.ok()) *accepted += message.size();
      });
      cluster_.Drain();
    }
    EXPECT_GE(*accepted, kWindow.bytes / 2) << "bytes written without a round trip";
    stream.Cancel();
    cluster_.Drain();
  }

  const Workload load_;
  const std::string bytes_ = std::string(load_.size, 'x');
  const Block block_{0, Attachment(AsBytes(bytes_), nullptr)};
  Draw draw_;
  TimePoint recovery_, disk_free_;
  std::map<int, Tally> sick_;  // by caller
  Tally healthy_;
  testing::Cluster cluster_;
};

// One server whose workers run only when the test says so, many peers with a burst each, and a healthy peer.
class Crowd {
 public:
  Crowd(uint64_t seed, int peers) : healthy_peer_(peers + 1), cluster_(OptionsFor(seed)) {
    EXPECT_TRUE(cluster_.StartAll());
  }
  ~Crowd() {
    hung_.clear();
    RunWithWorkers(seconds(70));
  }

  // Each peer's puts arrive before their route lags.
  void CheckHungDisk(size_t size) {
    const std::string block(size, 'x');
    for (int peer = 1; peer < healthy_peer_; ++peer) {
      for (size_t sent = 0; sent < kBudget / 8; sent += size) {
        cluster_.Peer(peer, kServer)
            .Subroute("sick")
            .Request(kRawPut, AsBytes(block), {}, sick_.Begin());
        cluster_.RunFor(milliseconds(2));
      }
    }
    ExpectHealthyPut((size_t{24} << 20) / kScale);
  }

  // The workers outrun the I/O thread, and the peers pause.
  void CheckReads(size_t size, int reads) {
    response_bytes_ = size;
    for (int peer = 1; peer < healthy_peer_; ++peer) {
      for (int i = 0; i < reads; ++i)
        cluster_.Peer(peer, kServer)
            .Request(kGet.id(), AsBytes("x"), {.timeout = seconds(60)}, sick_.Begin());
    }
    cluster_.RunFor(milliseconds(2));
    for (int peer = 1; peer < healthy_peer_; ++peer) cluster_.Stall(peer, kServer);
    EXPECT_LE(RunWithWorkers(seconds(2)), 2 * kBudget);
    ExpectHealthyPut(100);
    cluster_.network().HealAll();
    EXPECT_LE(RunWithWorkers(seconds(10)), 2 * kBudget);
    EXPECT_EQ(sick_.open, 0u);
    EXPECT_EQ(sick_.error, absl::OkStatus());
  }

 private:
  testing::ClusterOptions OptionsFor(uint64_t seed) {
    std::vector<int> peers(static_cast<size_t>(healthy_peer_));
    std::iota(peers.begin(), peers.end(), 1);
    const auto adjust = [this](int node, ManagerOptions& options) {
      Scale(options.limits);
      if (node == kServer) options.worker_executor = workers_.get_executor();
    };
    return {.nodes = healthy_peer_ + 1,
            .seed = seed,
            .clients = peers,
            .adjust = adjust,
            .setup = [this](int, Manager& manager) { Register(manager); }};
  }
  void Register(Manager& manager) {
    const auto put = [this](const Buffer&, RequestContext& context, SingleReply reply) {
      context.subroute() == "sick" ? hung_.push_back(std::move(reply)) : reply(Buffer());
    };
    const auto get = [this](BytesView, RequestContext& context) {
      Buffer response = context.NewBuffer(response_bytes_);
      response.Append(AsBytes(std::string(response_bytes_, 'x')));
      return response;
    };
    EXPECT_TRUE(
        manager
            .RegisterSingle({.id = kRawPut, .subroutes = {"sick", "healthy"}}, SingleStarter(put))
            .ok());
    EXPECT_TRUE(manager.RegisterSingle({.id = kGet.id()}, SingleFunction(get)).ok());
  }
  // Returns the most bytes that the server has held, while calls were open.
  size_t RunWithWorkers(Duration time) {
    size_t most = 0;
    for (const TimePoint end = cluster_.Now() + time; sick_.open > 0 && cluster_.Now() < end;) {
      workers_.restart();
      workers_.poll();
      most = std::max<size_t>(most, cluster_.manager(kServer).Stats().buffer_bytes_in_use);
      cluster_.RunFor(milliseconds(2));
    }
    return most;
  }
  void ExpectHealthyPut(size_t size) {
    cluster_.Peer(healthy_peer_, kServer)
        .Subroute("healthy")
        .Request(kRawPut, AsBytes(std::string(size, 'x')), {}, healthy_.Begin());
    EXPECT_TRUE(cluster_.RunUntil([&] { return healthy_.open == 0; }, seconds(1)));
    EXPECT_EQ(healthy_.error, absl::OkStatus());
  }

  const int healthy_peer_;
  size_t response_bytes_ = 0;
  Tally sick_, healthy_;
  std::vector<SingleReply> hung_;
  asio::io_context workers_;
  testing::Cluster cluster_;
};

void CheckCrowd(uint64_t seed) {
  Draw draw(seed);
  const size_t size = kBudget / draw.OneOf({256, 512}) - 16;
  if (seed % 2 == 0) return Crowd(seed, static_cast<int>(draw.Between(8, 15))).CheckHungDisk(size);
  const int peers = draw.OneOf({20, 40});
  Crowd(seed, peers).CheckReads(size, static_cast<int>(3 * kBudget / size) / peers);
}

TEST(GeneratedLoad, Bytes) {
  for (const uint64_t seed : testing::Seeds(60)) {
    const Workload load(seed);
    SCOPED_TRACE(absl::StrCat("seed ", seed, ": ", load.Describe()));
    LoadRun(load, seed).Check();
    CheckCrowd(seed);
  }
}

}  // namespace
}  // namespace grid::load_test::bytes
