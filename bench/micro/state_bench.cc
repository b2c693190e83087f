// An actor's Saved beside its own calls of the store, and a durable subscriber beside a live one.
#include <benchmark/benchmark.h>
#include <unistd.h>

#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bench/e2e/node_pair.h"
#include "grid/actor/publisher.h"
#include "grid/actor/saved.h"
#include "grid/node.h"

namespace grid::bench {
namespace {

constexpr MessageType<bool> kRun{"run"};
constexpr MessageType<std::string> kNews{"news"};

struct Files {
  std::map<std::string, uint64_t> sizes;
};

// Each save adds to a copy of the state, which it keeps only after the store has it.
class Saver final : public Actor {
 public:
  Saver(benchmark::State& state, std::shared_ptr<StateStore> store)
      : store_(std::move(store)), saved_(store_) {
    On(kRun,
       [this, &state](bool saved, ActorContext& context) { return Run(state, context, saved); });
  }

 private:
  asio::awaitable<absl::Status> Run(benchmark::State& state, ActorContext& context, bool saved) {
    Files files;
    for (int64_t i = 0; i < state.range(0); ++i)
      files.sizes[absl::StrCat("photos/2027/", i, ".jpg")] = 4096;
    absl::Status status = co_await saved_.Load(context);
    if (status.ok()) status = co_await saved_.Save(files);
    while (status.ok() && state.KeepRunning()) {
      Files next = saved ? *saved_ : files;
      ++next.sizes["counter"];
      if (saved) {
        status = co_await saved_.Save(std::move(next));
      } else if (Buffer bytes; (status = Encode(next, bytes)).ok()) {
        status = co_await store_->Save(context.name(), context.epoch(), std::string(bytes.text()));
        files = std::move(next);
      }
    }
    co_return status;
  }

  const std::shared_ptr<StateStore> store_;
  Saved<Files> saved_;
};

void Saves(benchmark::State& state) {
  const auto folder =
      std::filesystem::temp_directory_path() / absl::StrCat("state_bench-", getpid());
  std::filesystem::create_directory(folder);
  NodeOptions options{.local = "http://127.0.0.1:1", .listen = "127.0.0.1:0", .directory = "local"};
  options.manager.log = NullLog();
  Node node(std::move(options));
  node.Host("bench/saver", [&state, store = MakeFolderStateStore(folder).value()] {
    return std::make_unique<Saver>(state, store);
  });
  absl::Status status = node.Start();
  if (status.ok()) status = node.To("bench/saver/1").SendBlocking(kRun, state.range(1) != 0);
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
  node.Stop().IgnoreError();
  std::filesystem::remove_all(folder);
}
BENCHMARK(Saves)
    ->ArgNames({"entries", "saved"})
    ->ArgsProduct({{3, 30'000}, {0, 1}})
    ->MeasureProcessCPUTime()
    ->UseRealTime();

struct Subscriber final : Actor {
  Subscriber() {
    On(kRun, [](bool, ActorContext&) { return absl::OkStatus(); });
    On(kNews, [](const std::string&, ActorContext&) { return absl::OkStatus(); });
  }
};

// To another member, each after the acknowledgement of the one before it.
void Publications(benchmark::State& state) {
  NodePair nodes(/*port=*/31'870);
  Kind kind{.path = *Path::Parse("bench/news"),
            .factory = KindFactory([] { return std::make_unique<Subscriber>(); }),
            .activation = Activation::OnCall()};
  kind.options.attributes[kDurable] = state.range(1) != 0 ? "true" : "false";
  nodes.host.Host(std::move(kind));
  absl::Status status = nodes.Start();
  if (status.ok()) status = nodes.caller.To("bench/news/1").SendBlocking(kRun, true);
  Publisher topic = nodes.caller.Topic("bench/news");
  const std::string message(static_cast<size_t>(state.range(0)), 'x');
  while (status.ok() && state.KeepRunning()) status = topic.SendBlocking(kNews, message);
  if (!status.ok()) state.SkipWithError(status.ToString().c_str());
}
BENCHMARK(Publications)
    ->ArgNames({"bytes", "durable"})
    ->ArgsProduct({{100, 1 << 20}, {0, 1}})
    ->MeasureProcessCPUTime()
    ->UseRealTime();

}  // namespace
}  // namespace grid::bench
