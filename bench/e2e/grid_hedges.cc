// bench_grid_hedges_sends: a client reads 4 KiB blocks from a group of three replicas in an open
// loop, with the default options. With --stall, one replica does nothing for 200 ms of each second.
#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/common/deliveries.h"
#include "bench/common/sends.h"
#include "grid/peer_group.h"

namespace grid::bench {
namespace {

using std::chrono::milliseconds;

constexpr SingleHandler<NoPayload, std::string> kRead{HandlerId{9}};
constexpr SingleHandler<NoPayload, NoPayload> kStall{HandlerId{10}};
constexpr size_t kBytes = 4096;
constexpr int kReplicas = 3;
constexpr milliseconds kStallFor{200}, kStallEvery{1000};

class GridHedges final : public SendingSystem {
 public:
  const char* name() const override { return "grid_hedges"; }
  size_t bytes() const override { return kBytes; }
  void AddFlags(CLI::App& app) override {
    app.add_option("--port", port_, "the first of three that it listens on")->required();
    app.add_option("--rate", rate_, "calls/s")->check(CLI::Range(1, 100'000));
    app.add_flag("--stall", stall_, "stall one replica now and then");
    app.add_flag("--hedge", hedge_, "use PeerGroup::Hedged instead of PeerGroup::Any");
  }
  void Adjust(Workload& workload) const override {
    workload.mode = Mode::kEcho;
    workload.rate = rate_;
  }

  absl::Status Start() override {
    absl::Status status;
    for (int i = 0; i < kReplicas; ++i) {
      hosts_.push_back(absl::StrCat("http://127.0.0.1:", port_ + i));
      Manager& replica =
          replicas_.emplace_back(ManagerOptions{.local = hosts_.back(), .log = NullLog()});
      status.Update(kRead.Register(replica, [](NoPayload) { return std::string(kBytes, 'x'); }));
      // It blocks the I/O thread, so the replica neither reads nor writes meanwhile.
      status.Update(kStall.Register(replica,
                                    [](NoPayload) {
                                      std::this_thread::sleep_for(kStallFor);
                                      return absl::OkStatus();
                                    },
                                    {.run_on = RunOn::kIoThread}));
      status.Update(replica.StartListening().status());
    }
    absl::StatusOr<PeerGroup> group = PeerGroup::Of(client_, hosts_);
    if (!group.ok()) return group.status();
    to_ = hedge_ ? group->Hedged() : group->Any();
    status.Update(client_.Start());
    status.Update(
        group->QuorumBlocking(kRead, {}, {.count = kReplicas}, {.wait_for_ready = true}).status());
    return status;
  }

  Tally Run(const Workload& workload, const Window& window) override {
    Load load(workload, window);
    std::mutex mutex;  // guards load
    Deliveries ended;
    uint64_t begun = 0;
    Clock::time_point next_stall = window.start;
    for (std::unique_lock lock(mutex); !load.Over(Clock::now()); lock.lock()) {
      const Clock::time_point due = load.Begin(Clock::now());
      lock.unlock();
      std::this_thread::sleep_until(due);
      if (stall_ && due >= next_stall) {
        kStall.Call(client_.Connection(hosts_[0]), {}, {}, [](const absl::StatusOr<NoPayload>&) {});
        next_stall += kStallEvery;
      }
      ++begun;
      kRead.Call(*to_, {}, {}, [&, due](const absl::StatusOr<std::string>& block) {
        {
          const std::lock_guard guard(mutex);
          block.ok() ? load.Answered(due, Clock::now()) : load.Failed(block.status());
        }
        ended.Add(1);
      });
    }
    // The stop completes the remaining calls, which refer to this frame.
    if (!ended.WaitFor(begun)) client_.Stop();
    return load.tally();
  }

 private:
  int port_ = 0;
  int rate_ = 2'000;
  bool stall_ = false, hedge_ = false;
  std::vector<std::string> hosts_;
  std::deque<Manager> replicas_;
  Manager client_{{.client = true, .log = NullLog()}};
  std::optional<AnyPeer> to_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridHedges hedges;
  return grid::bench::MainOfSends(hedges, argc, argv);
}
