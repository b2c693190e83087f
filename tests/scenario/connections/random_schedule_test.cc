// Random schedules: a small mesh under random calls, streams, cancellations and faults, from a
// seed. Whatever happens, every call completes exactly once, and nothing is left behind.
//
// A failure names its seed; GRID_SEED=<seed> runs that one alone.
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <cstdlib>
#include <deque>
#include <exception>

#include "grid/testing/random.h"
#include "tests/sanitized.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using testing::Random;

// A sanitizer makes a seed some twenty times as long.
constexpr uint64_t kSeeds = kSanitized ? 2'000 : 10'000;
constexpr uint64_t kSeedsPerTest = 100;

struct RandomCall {
  ReplyProbe probe{"request"};
  asio::cancellation_signal signal;
  std::string payload;
  HandlerId handler{0};
};

// What a stream's coroutines share.
struct RandomStream {
  testing::Probe<std::exception_ptr> reader{"stream reader"};
  testing::Probe<std::exception_ptr> writer{"stream writer"};
  std::optional<Stream> stream;
  int node = 0;
  int generation = 0;  // of the node: its streams are not touched once it has restarted
  int writes = 0;
  int reads = 0;  // after so many the handle is dropped; -1: read to the end
  int received = 0;
  bool echo = false;
};

class World {
 public:
  explicit World(uint64_t seed);

  // False when the cluster did not get connected in the beginning.
  bool Start();
  void RunOps();
  // Heals everything and waits until all is over.
  void Settle();
  void Stop();

  testing::Cluster& cluster() { return *cluster_; }

 private:
  void DoSomething();
  void StartCall();
  void StartStream();
  void CancelSomething();
  void Fault();
  void RestartNode(int node);
  asio::awaitable<void> Read(RandomStream& use);
  asio::awaitable<void> Write(RandomStream& use);
  bool Usable(const RandomStream& use) const {
    return use.stream.has_value() && generations_[use.node] == use.generation;
  }
  bool AllDone();
  std::pair<int, int> RandomPair();
  uint64_t BytesToWrite() {
    uint64_t bytes = 0;
    for (int node = 0; node < cluster().size(); ++node) {
      bytes += cluster().manager(node).Stats().total.output_bytes;
    }
    return bytes;
  }

  Random random_;
  std::vector<NodeRecord> records_;
  std::vector<int> generations_;
  // Before the cluster, whose io_context may still hold what refers to them.
  std::deque<RandomCall> calls_;
  std::deque<RandomStream> streams_;
  std::optional<testing::Cluster> cluster_;
};

World::World(uint64_t seed) : random_(seed) {
  testing::ClusterOptions options;
  options.nodes = random_.OneIn(4) ? 3 : 2;
  options.seed = seed;
  options.interleave = random_.OneIn(2);
  if (random_.OneIn(4)) options.network.window_bytes = 2'000;
  if (random_.OneIn(8)) options.network.sever_per_million = 20'000;
  const bool tight = random_.OneIn(6);
  options.adjust = [tight](int, ManagerOptions& manager) {
    if (!tight) return;
    manager.limits.max_inflight = 4;
    manager.limits.max_output_bytes = 20'000;
    manager.limits.max_worker_queue = 2;
  };
  options.setup = [this](int node, Manager& manager) {
    RegisterHandlers(*cluster_, manager, records_[node]);
  };
  records_.resize(options.nodes);
  generations_.resize(options.nodes);
  cluster_.emplace(std::move(options));
}

bool World::Start() {
  for (int node = 0; node < cluster().size(); ++node) {
    if (!cluster().Start(node).ok()) return false;
  }
  cluster().network().HealAll();
  for (int a = 0; a < cluster().size(); ++a) {
    for (int b = a + 1; b < cluster().size(); ++b) {
      // With random faults the handshake may take several attempts.
      if (!cluster().RunUntilConnected(a, b, minutes(1))) return false;
    }
  }
  return true;
}

std::pair<int, int> World::RandomPair() {
  const int from = static_cast<int>(random_.Below(cluster().size()));
  const int to = static_cast<int>(random_.Below(cluster().size() - 1));
  return {from, to >= from ? to + 1 : to};
}

void World::RunOps() {
  const uint64_t ops = 10 + random_.Below(random_.OneIn(10) ? 400 : 60);
  for (uint64_t i = 0; i < ops; ++i) {
    DoSomething();
    // Often none at all, so that things happen in one batch.
    if (random_.OneIn(2)) cluster().RunFor(random_.Between(Duration::zero(), milliseconds(2)));
    if (random_.OneIn(20)) cluster().RunFor(random_.Between(Duration::zero(), seconds(2)));
  }
}

void World::DoSomething() {
  const uint64_t what = random_.Below(100);
  if (what < 60) return StartCall();
  if (what < 80) return StartStream();
  if (what < 93) return CancelSomething();
  Fault();
}

void World::StartCall() {
  static constexpr HandlerId kHandlers[] = {kEcho,  kEcho, kWorkerEcho, kError,  kSleep,
                                            kSleep, kHang, kThrow,      kUnknown};
  RandomCall& call = calls_.emplace_back();
  call.handler = kHandlers[random_.Below(std::size(kHandlers))];
  if (call.handler == kSleep) {
    call.payload = std::to_string(random_.Below(60));
  } else if (!random_.OneIn(10)) {
    const size_t most = random_.OneIn(8) ? 20'000 : 600;
    call.payload.assign(random_.Below(most), static_cast<char>('a' + random_.Below(26)));
  }
  RequestOptions options;
  options.timeout = milliseconds(random_.OneIn(2) ? 1 + random_.Below(50) : 2'000);
  options.wait_for_ready = random_.OneIn(3);
  const auto [from, to] = RandomPair();
  cluster().Peer(from, to).Request(
      call.handler, AsBytes(call.payload), options,
      asio::bind_cancellation_slot(call.signal.slot(), call.probe.Handler()));
}

void World::StartStream() {
  static constexpr HandlerId kHandlers[] = {kStreamEcho,  kStreamEcho16, kNumbers,
                                            kNumbers16,   kStreamError,  kStreamSlow,
                                            kStreamThrow, kStreamBlock,  kUnknown};
  const HandlerId handler = kHandlers[random_.Below(std::size(kHandlers))];
  const bool wide = handler == kStreamEcho16 || handler == kNumbers16;
  StreamOptions options;
  options.in_capacity = options.out_capacity = wide ? 16 : 1;
  options.has_input = handler == kStreamEcho || handler == kStreamEcho16 ||
                      handler == kStreamSlow || handler == kStreamBlock;
  // The stream that never ends by itself has to be ended by its deadline, or by being dropped.
  const bool endless = handler == kStreamBlock;
  if (endless || random_.OneIn(3)) options.timeout = milliseconds(1 + random_.Below(300));
  options.wait_for_ready = random_.OneIn(3);
  const auto [from, to] = RandomPair();
  const std::string initial = std::to_string(random_.Below(40));
  absl::StatusOr<Stream> opened =
      cluster().Peer(from, to).OpenStream(handler, AsBytes(initial), options);
  if (!opened.ok()) return;

  RandomStream& use = streams_.emplace_back();
  use.stream = *std::move(opened);
  use.node = from;
  use.generation = generations_[from];
  use.writes = options.has_input ? static_cast<int>(random_.Below(30)) : 0;
  use.reads = random_.OneIn(5) ? static_cast<int>(random_.Below(10)) : -1;
  use.echo = handler == kStreamEcho || handler == kStreamEcho16;
  asio::co_spawn(cluster().io(), Read(use), use.reader.Handler());
  if (options.has_input) asio::co_spawn(cluster().io(), Write(use), use.writer.Handler());
}

asio::awaitable<void> World::Read(RandomStream& use) {
  while (Usable(use) && use.reads != use.received) {
    const ReadResult message = co_await use.stream->Read();
    if (!message.ok() || !message->has_value()) break;
    if (use.echo) {
      EXPECT_EQ((*message)->text().substr(0, 4), std::to_string(1000 + use.received));
    }
    ++use.received;
  }
  use.stream.reset();  // which cancels what still runs
}

asio::awaitable<void> World::Write(RandomStream& use) {
  for (int i = 0; i < use.writes && Usable(use); ++i) {
    std::string text = std::to_string(1000 + i);
    text.resize(4 + random_.Below(random_.OneIn(10) ? 5'000 : 100), '.');
    const absl::Status written = co_await use.stream->Write(AsBytes(text));
    if (written.ok()) continue;
    // A limit, say: the stream goes on, and its handler would wait for the rest for ever.
    if (Usable(use)) use.stream->Cancel();
    co_return;
  }
  if (Usable(use)) use.stream->CloseSend();
}

void World::CancelSomething() {
  if (!calls_.empty() && random_.OneIn(2)) {
    calls_[random_.Below(calls_.size())].signal.emit(asio::cancellation_type::terminal);
  } else if (!streams_.empty()) {
    RandomStream& use = streams_[random_.Below(streams_.size())];
    if (Usable(use)) use.stream->Cancel();
  }
}

void World::Fault() {
  const auto [a, b] = RandomPair();
  switch (random_.Below(7)) {
    case 0:
    case 1:
      return cluster().Sever(a, b);
    case 2:
      return cluster().Stall(a, b);
    case 3:
      return cluster().Partition(a, b);
    case 4:
      return cluster().Heal(a, b);
    case 5:
      return RestartNode(a);
    default:
      if (!cluster().manager(a).RemovePeer(cluster().name(b)).ok()) return;
      if (random_.OneIn(2)) cluster().RunFor(milliseconds(1));
      EXPECT_TRUE(cluster().manager(a).AddPeer(cluster().name(b)).ok());
  }
}

void World::RestartNode(int node) {
  // What is about to use its streams finds out before the manager is gone.
  ++generations_[node];
  if (random_.OneIn(2)) {
    cluster().Stop(node);
  } else {
    cluster().Kill(node);
  }
  ASSERT_TRUE(cluster().Start(node).ok());
}

bool World::AllDone() {
  for (RandomCall& call : calls_) {
    if (!call.probe.done()) return false;
  }
  for (RandomStream& use : streams_) {
    if (!use.reader.done()) return false;
    if (use.writer.handed_out() && !use.writer.done()) return false;
  }
  return true;
}

void World::Settle() {
  cluster().network().HealAll();
  EXPECT_TRUE(cluster().RunUntil([&] { return AllDone(); }, minutes(5))) << "something never ended";
  for (RandomCall& call : calls_) {
    if (!call.probe.done()) continue;
    const RawReply& reply = call.probe.value();
    // Of the library itself; a handler may fail as it likes.
    EXPECT_TRUE(!absl::IsInternal(reply.status()) || IsRemote(reply.status())) << reply.status();
    if (reply.ok() && call.handler != kUnknown) {
      EXPECT_TRUE(reply->text() == call.payload);
    }
  }
  for (int a = 0; a < cluster().size(); ++a) {
    for (int b = a + 1; b < cluster().size(); ++b) {
      EXPECT_TRUE(cluster().RunUntilConnected(a, b, minutes(1))) << a << " and " << b;
    }
  }
  // Long enough for what was stalled to find out, and for everybody to have said so: a request that
  // arrives only now has its two seconds still before it.
  cluster().RunFor(seconds(3));
  // A ping may be on its way at any moment.
  cluster().RunUntil([&] { return BytesToWrite() == 0; }, milliseconds(100));
  for (int node = 0; node < cluster().size(); ++node) {
    const ManagerStats stats = cluster().manager(node).Stats();
    EXPECT_EQ(stats.total.outgoing_requests, 0u) << cluster().name(node);
    EXPECT_EQ(stats.total.incoming_requests, 0u) << cluster().name(node);
    EXPECT_EQ(stats.total.outgoing_streams, 0u) << cluster().name(node);
    EXPECT_EQ(stats.total.incoming_streams, 0u) << cluster().name(node);
    EXPECT_EQ(stats.total.output_bytes, 0u) << cluster().name(node);
    EXPECT_EQ(stats.worker_queue, 0u) << cluster().name(node);
    EXPECT_EQ(stats.handshakes_pending, 0u) << cluster().name(node);
  }
}

void World::Stop() {
  if (!AllDone()) return;
  // Replies come from the managers' pools.
  calls_.clear();
  streams_.clear();
  for (int node = 0; node < cluster().size(); ++node) {
    bool stopped = false;
    cluster().manager(node).StopAsync([&] { stopped = true; });
    EXPECT_TRUE(cluster().RunUntil([&] { return stopped; }, minutes(1)));
    EXPECT_EQ(cluster().manager(node).Stats().buffer_bytes_in_use, 0u) << cluster().name(node);
  }
  for (int node = 0; node < cluster().size(); ++node) cluster().Stop(node);
}

void RunSeed(uint64_t seed) {
  SCOPED_TRACE("GRID_SEED=" + std::to_string(seed));
  World world(seed);
  ASSERT_TRUE(world.Start());
  world.RunOps();
  world.Settle();
  world.Stop();
  if (::testing::Test::HasFailure()) std::cout << world.cluster().LogText();
}

std::optional<uint64_t> SeedFromEnvironment() {
  const char* text = std::getenv("GRID_SEED");
  if (text == nullptr) return std::nullopt;
  return std::strtoull(text, nullptr, 10);
}

class RandomScheduleTest : public ::testing::TestWithParam<uint64_t> {};

INSTANTIATE_TEST_SUITE_P(From, RandomScheduleTest,
                         ::testing::Range(uint64_t{1}, kSeeds + 1, kSeedsPerTest),
                         ::testing::PrintToStringParamName());

TEST_P(RandomScheduleTest, EveryCallCompletesOnceAndNothingIsLeft) {
  const uint64_t first = GetParam();
  if (const std::optional<uint64_t> only = SeedFromEnvironment()) {
    if (first == 1) RunSeed(*only);
    return;
  }
  for (uint64_t seed = first; seed < first + kSeedsPerTest; ++seed) {
    ASSERT_NO_FATAL_FAILURE(RunSeed(seed));
    if (HasFailure()) return;  // the first seed that fails says enough
  }
}

TEST(RandomScheduleSeedTest, DecidesEverything) {
  const auto run = [](uint64_t seed) {
    World world(seed);
    EXPECT_TRUE(world.Start());
    world.RunOps();
    world.Settle();
    world.Stop();
    const testing::MemoryNetworkStats& stats = world.cluster().network().stats();
    return world.cluster().LogText() + std::to_string(stats.bytes) + " " +
           std::to_string((world.cluster().Now() - TimePoint{}).count());
  };
  for (uint64_t seed = 1; seed <= 20; ++seed) EXPECT_EQ(run(seed), run(seed)) << seed;
  EXPECT_NE(run(1), run(2));
}

}  // namespace
}  // namespace grid
