// A connection with a limited rate under generated workloads, between whole managers with a virtual
// clock. Each workload is run with the automatic limits and without them, and is checked for
// harm, goodput on a full link, and recovery.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/awaitable.hpp>
#include <cstring>
#include <string>
#include <vector>

#include "grid/testing/cluster.h"
#include "tests/load/link_workload.h"
#include "tests/load/outcomes.h"
#include "tests/load/rule.h"

namespace grid::load_test {
namespace {

// Node 1 calls node 0. All callers share one handler, and each request begins with the number of
// its call in the workload.
class LinkRun {
 public:
  LinkRun(const LinkWorkload& workload, bool automatic)
      : workload_(workload),
        cluster_(
            {.seed = workload.seed,
             .network = NetworkOf(workload),
             .adjust = [=](int, ManagerOptions& options) { options.limits.automatic = automatic; },
             .setup = [this](int, Manager& manager) { Register(manager); }}) {}

  // Leaves out the calls before `from`. The times of the outcomes count from the start.
  Outcomes Run(Duration from = {}) {
    EXPECT_TRUE(cluster_.StartAll()) << workload_.seed;
    const TimePoint start = cluster_.Now() - from;
    for (uint32_t number = 0; number < workload_.calls.size(); ++number) {
      if (workload_.calls[number].at < from) continue;
      cluster_.RunFor(start + workload_.calls[number].at - cluster_.Now());
      Send(number);
    }
    cluster_.RunFor(2 * workload_.timeout);
    EXPECT_EQ(cluster_.manager(0).Stats().total.connects, 1u) << workload_.seed;
    return std::move(outcomes_);
  }

 private:
  static testing::MemoryNetworkOptions NetworkOf(const LinkWorkload& workload) {
    const Duration latency = workload.round_trip / 2;
    return {.min_latency = latency,
            .max_latency = latency,
            .bytes_per_second = static_cast<uint64_t>(workload.bytes_per_second),
            .window_bytes = workload.buffered +
                            static_cast<size_t>(workload.bytes_per_second * Seconds(latency))};
  }
  static constexpr HandlerId kHandler{100};

  void Register(Manager& manager) {
    const SingleCoroutine serve = [this](Buffer request, RequestContext&) {
      uint32_t number = 0;
      std::memcpy(&number, request.data(), sizeof(number));
      return Serve(number);
    };
    EXPECT_TRUE(manager.RegisterSingle({.id = kHandler}, serve).ok());
  }

  asio::awaitable<absl::StatusOr<Buffer>> Serve(uint32_t number) {
    asio::awaitable<void> work = cluster_.Sleep(workload_.calls[number].work);
    co_await std::move(work);
    co_return MessageOf(number, workload_.reads);
  }

  Buffer MessageOf(uint32_t number, bool with_bytes) const {
    static const std::vector<uint8_t> bytes(size_t{4} << 20);
    const LinkCall& call = workload_.calls[number];
    const bool attaches = with_bytes && workload_.callers[call.caller].attaches;
    Buffer message = Buffer::Unpooled(with_bytes && !attaches ? call.size : sizeof(number));
    std::memcpy(message.data(), &number, sizeof(number));
    if (attaches) message.Attach(Attachment(BytesView(bytes).first(call.size), nullptr));
    return message;
  }

  void Send(uint32_t number) {
    const LinkCall& call = workload_.calls[number];
    const LinkCaller& caller = workload_.callers[call.caller];
    outcomes_.push_back({.begun = TimePoint(call.at),
                         .size = static_cast<double>(call.size),
                         .caller = call.caller,
                         .counts = !caller.hopeless});
    cluster_.Peer(1, 0).Request(
        kHandler, MessageOf(number, !workload_.reads),
        {.timeout = std::chrono::duration_cast<std::chrono::milliseconds>(caller.timeout),
         .priority = caller.priority},
        [this, index = outcomes_.size() - 1, begun = cluster_.Now()](absl::StatusOr<Buffer> reply) {
          if (reply.ok()) outcomes_[index].took = cluster_.Now() - begun;
        });
  }

  const LinkWorkload& workload_;
  Outcomes outcomes_;
  testing::Cluster cluster_;
};

// The bytes that a link carries in time if it knows the future, and takes only the calls that will
// succeed. Under a steady overload this is the link's rate; between bursts the link is idle.
double IdealGoodput(const LinkWorkload& workload) {
  double bytes = 0;
  Duration free_at{0};
  for (const LinkCall& call : workload.calls) {
    const LinkCaller& caller = workload.callers[call.caller];
    const Duration sent = std::max(free_at, call.at) + workload.TimeFor(call.size);
    if (caller.hopeless || sent + workload.round_trip + call.work > call.at + caller.timeout)
      continue;
    free_at = sent;
    if (call.at >= workload.settled && call.at < workload.load_ends) {
      bytes += static_cast<double>(call.size);
    }
  }
  return bytes;
}

TEST(GeneratedLoad, Links) {
  Rule harm("no harm", kHarmless), recovery("recovery", kHarmless);
  Rule overload("overload",
                {.goal = {.goodput = 0.8}, .floor = {.goodput = 0.45}, .miss_share = 0.08});
  for (const uint64_t seed : WorkloadSeeds(200)) {
    const LinkWorkload workload(seed);
    const std::string name = workload.Describe();
    const size_t callers = workload.callers.size();
    const Outcomes with = LinkRun(workload, /*automatic=*/true).Run();
    // No link is healthy under a load far above its rate, and that run would take long.
    const Outcomes without =
        workload.load < 2 ? LinkRun(workload, /*automatic=*/false).Run() : Outcomes();
    if (!without.empty() && Tally(without, TimePoint(), TimePoint::max()).healthy()) {
      harm.Add(seed, name, HarmOf(with, without, TimePoint(), callers));
      continue;
    }
    const Tally loaded(with, TimePoint(workload.settled), TimePoint(workload.load_ends));
    overload.Add(seed, name, {.goodput = Ratio(loaded.goodput(), IdealGoodput(workload))});
    // Soon afterwards, calls fare as on an unprotected link that has never been overloaded.
    const Outcomes fresh = LinkRun(workload, /*automatic=*/false).Run(workload.load_ends);
    const TimePoint recovered(workload.load_ends + 5 * workload.timeout);
    if (Tally(fresh, recovered, TimePoint::max()).healthy()) {
      recovery.Add(seed, name, HarmOf(with, fresh, recovered, callers));
    }
  }
}

}  // namespace
}  // namespace grid::load_test
