// Letters to an actor of the same process: put into its mailbox, and handled; one thread does both.
//
//   build/release/bin/actor_bench
//
// `each` is the time of one letter, from putting it to the end of its handler, in bursts of the
// given size: with 1 the actor is woken for each. Sends have no answer; asks have one, whose sink
// and bytes are what is allocated. Plain handlers, and coroutines that do not wait.
//
// LocalCalls/threads:N is a whole node with N actor threads, in which 32 actors each call another.
#include <benchmark/benchmark.h>
#include <unistd.h>

#include <boost/asio/use_future.hpp>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "bench/micro/measure.h"
#include "grid/actor/internal/host/actor_cell.h"
#include "grid/node.h"
#include "serialization/buffer_pool.h"

namespace grid {
namespace {

constexpr MessageType<uint64_t, uint64_t> kAdd{"bench.add"};

class Adder final : public Actor {
 public:
  explicit Adder(bool coroutine) {
    if (coroutine) {
      On(kAdd, [this](uint64_t by, ActorContext&) -> asio::awaitable<absl::StatusOr<uint64_t>> {
        co_return total_ += by;
      });
    } else {
      On(kAdd,
         [this](uint64_t by, ActorContext&) -> absl::StatusOr<uint64_t> { return total_ += by; });
    }
  }

 private:
  uint64_t total_ = 0;
};

class Sink final : public OutcomeSink {
 public:
  explicit Sink(uint64_t& answers) : answers_(answers) {}
  void Complete(LetterOutcome outcome) override { answers_ += outcome.ok() ? 1 : 0; }

 private:
  uint64_t& answers_;
};

class Host {
 public:
  explicit Host(bool coroutine) {
    ActorOptions options;
    options.holding = Holding::kShared;
    options.mailbox.capacity = 10'000;
    cell_ = std::make_shared<internal::ActorCell>(
        runtime_, *Name::Parse("bench/actor/1"), options,
        [coroutine] { return std::make_unique<Adder>(coroutine); });
    cell_->Start(1, LeaseToken(), Completion<absl::Status>([](const absl::Status& status) {
                   if (!status.ok()) std::abort();
                 }));
    Run();
    if (!Encode(uint64_t{3}, body_).ok()) std::abort();
  }
  ~Host() {
    cell_->Stop(StopMode::kKill);
    Run();
  }

  void Put(uint64_t* answers) {
    Letter letter;
    letter.message = pool_->Copy(AsBytes(kAdd.name()));
    letter.message.Append(body_);
    letter.type_bytes = static_cast<uint32_t>(kAdd.name().size());
    letter.sender = sender_;
    if (answers != nullptr) letter.reply = ReplyToken(std::make_unique<Sink>(*answers));
    cell_->Put(std::move(letter));
  }
  void Run() {
    io_.restart();
    io_.poll();
  }

 private:
  asio::io_context io_{1};
  const std::shared_ptr<internal::ActorRuntime> runtime_ =
      std::make_shared<internal::ActorRuntime>(io_, io_, RealClock(), NullLog());
  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
  const std::shared_ptr<const Sender> sender_ = std::make_shared<const Sender>();
  Buffer body_;
  std::shared_ptr<internal::ActorCell> cell_;
};

void Letters(benchmark::State& state, bool coroutine, bool ask) {
  const int64_t burst = state.range(0);
  Host host(coroutine);
  uint64_t answers = 0;
  uint64_t asked = 0;
  bench::Measure(
      state,
      [&] {
        for (int64_t i = 0; i < burst; ++i) host.Put(ask ? &answers : nullptr);
        asked += ask ? static_cast<uint64_t>(burst) : 0;
        host.Run();
      },
      burst);
  if (answers != asked) std::abort();
  state.SetItemsProcessed(state.iterations() * burst);
}

// Calls an Adder as often as the message says.
class Repeater final : public Actor {
 public:
  explicit Repeater(Recipients adder) : adder_(std::move(adder)) {
    On(kAdd, [this](uint64_t calls, ActorContext&) -> asio::awaitable<absl::StatusOr<uint64_t>> {
      for (uint64_t i = 0; i < calls; ++i) {
        const auto added = co_await adder_.Call(kAdd, i);
        if (!added.ok()) co_return added.status();
      }
      co_return calls;
    });
  }

 private:
  const Recipients adder_;
};

void LocalCalls(benchmark::State& state) {
  constexpr int kPairs = 32;
  constexpr uint64_t kCalls = 2'000;
  const std::filesystem::path socket =
      std::filesystem::temp_directory_path() / ("grid-actor-bench-" + std::to_string(getpid()));
  Node node({.local = "unix:" + socket.string(),
             .directory = "local",
             .actor_threads = static_cast<int>(state.range(0)),
             .manager = {.log = NullLog()}});
  node.Host("bench/adder", [] { return std::make_unique<Adder>(false); });
  node.Host("bench/repeater", [&node](const StartArguments& start) {
    return std::make_unique<Repeater>(node.To("bench/adder/" + start.name.text()));
  });
  if (!node.Start().ok()) std::abort();
  const auto round = [&](uint64_t calls) {
    std::vector<std::future<absl::StatusOr<Answer<uint64_t>>>> results(kPairs);
    for (size_t i = 0; i < results.size(); ++i) {
      results[i] =
          node.To("bench/repeater/" + std::to_string(i)).Call(kAdd, calls, asio::use_future);
    }
    for (auto& result : results) {
      if (!result.get().ok()) std::abort();
    }
  };
  round(1);  // starts the actors
  while (state.KeepRunning()) round(kCalls);
  state.SetItemsProcessed(state.iterations() * kPairs * int64_t{kCalls});
  if (!node.Stop().ok()) std::abort();
}

void SendPlain(benchmark::State& state) { Letters(state, false, false); }
void SendCoroutine(benchmark::State& state) { Letters(state, true, false); }
void AskPlain(benchmark::State& state) { Letters(state, false, true); }
void AskCoroutine(benchmark::State& state) { Letters(state, true, true); }

BENCHMARK(LocalCalls)->ArgName("threads")->Arg(1)->Arg(2)->UseRealTime();
BENCHMARK(SendPlain)->Arg(1)->Arg(64)->Arg(1000);
BENCHMARK(SendCoroutine)->Arg(1)->Arg(64)->Arg(1000);
BENCHMARK(AskPlain)->Arg(1)->Arg(64)->Arg(1000);
BENCHMARK(AskCoroutine)->Arg(1)->Arg(64)->Arg(1000);

}  // namespace
}  // namespace grid
