// Peer groups under generated workloads, on whole managers with a virtual clock. Each workload is
// run through a PeerGroup and through a caller that chooses its peers itself, and is checked for
// harm, goodput beside faulty peers, and recovery.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <boost/asio/awaitable.hpp>
#include <string>
#include <vector>

#include "grid/peer_group.h"
#include "grid/routing/rendezvous.h"
#include "grid/testing/cluster.h"
#include "tests/load/disk_model.h"
#include "tests/load/group_workload.h"
#include "tests/load/outcomes.h"
#include "tests/load/rule.h"

namespace grid::load_test {
namespace {

// The request is the number of a call in its workload.
constexpr SingleHandler<uint32_t, uint32_t> kPlannedRead{HandlerId{120}};
constexpr const char* kDisks[kSubroutes] = {"disk0", "disk1"};

enum class Chooser {
  kGroup,
  kPlain,   // follows the routing, and knows nothing about faults
  kOracle,  // follows the routing among the peers that are healthy
};

// The last node calls the others.
class GroupRun {
 public:
  GroupRun(const GroupWorkload& workload, Chooser chooser)
      : workload_(workload),
        chooser_(chooser),
        draw_(workload.seed),
        disks_(static_cast<size_t>(workload.peers * kSubroutes),
               DiskModel(workload.slots, workload.stops_cancelled)),
        outstanding_(static_cast<size_t>(workload.peers)),
        cluster_({.nodes = workload.peers + 1,
                  .seed = workload.seed,
                  .clients = {workload.peers},
                  .setup = [this](int node, Manager& manager) { Register(node, manager); }}) {}

  // Leaves out the calls before `from`. The times of the outcomes count from the start.
  Outcomes Run(Duration from = {}) {
    EXPECT_TRUE(cluster_.StartAll());
    std::vector<std::string> names;
    names.reserve(static_cast<size_t>(workload_.peers));
    for (int peer = 0; peer < workload_.peers; ++peer) names.push_back(cluster_.name(peer));
    const PeerGroup group = PeerGroup::Of(cluster_.manager(workload_.peers), names).value();
    const std::array<PeerGroup, kSubroutes> on_disk = {group.Subroute(kDisks[0]),
                                                       group.Subroute(kDisks[1])};
    start_ = cluster_.Now() - from;
    for (uint32_t number = 0; number < workload_.calls.size(); ++number) {
      const GroupCall& call = workload_.calls[number];
      if (call.at < from) continue;
      cluster_.RunFor(start_ + call.at - cluster_.Now());
      Send(number, on_disk[call.subroute]);
    }
    cluster_.RunFor(2 * workload_.timeout);
    return std::move(outcomes_);
  }

 private:
  void Register(int node, Manager& manager) {
    const auto serve = [this, node](const uint32_t& number, RequestContext& context) {
      return Serve(node, number, context);
    };
    EXPECT_TRUE(kPlannedRead.Register(manager, serve, {.subroutes = {kDisks[0], kDisks[1]}}).ok());
  }

  asio::awaitable<absl::StatusOr<uint32_t>> Serve(int peer, uint32_t number,
                                                  RequestContext& context) {
    const GroupCall& call = workload_.calls[number];
    const TimePoint now = cluster_.Now();
    const PeerFault* const fault = workload_.FaultOf(peer, call.subroute, now - start_);
    const auto has = [fault](Fault kind) { return fault != nullptr && fault->fault == kind; };
    if (has(Fault::kFailsFast) || (has(Fault::kFailsOften) && draw_.OneIn(2))) {
      co_return absl::UnavailableError("the disk is offline");
    }
    // A call waits for the slot that is free first, but not if it would then miss its deadline.
    DiskModel& disk = disks_[static_cast<size_t>(peer) * kSubroutes + call.subroute];
    const Duration work = call.work * (has(Fault::kSlow) ? 30 : 1);
    const bool late = has(Fault::kHung) || disk.DoneAt(now, work) >= context.deadline();
    asio::awaitable<void> pause =
        late ? cluster_.Sleep(context.deadline() - now) : disk.Serve(cluster_, work, context);
    co_await std::move(pause);
    if (late) co_return absl::DeadlineExceededError("the disk is busy");
    if (call.answer == GroupCall::Answer::kError) co_return absl::InternalError("a bad request");
    if (call.answer == GroupCall::Answer::kNotFound)
      co_return absl::NotFoundError("no such object");
    co_return number;
  }

  void Send(uint32_t number, const PeerGroup& group) {
    const GroupCall& call = workload_.calls[number];
    const bool hopeless =
        workload_.last_is_hopeless && call.caller + 1u == workload_.timeouts.size();
    outcomes_.push_back({.begun = TimePoint(call.at),
                         .caller = call.caller,
                         .counts = !hopeless && call.answer != GroupCall::Answer::kError});
    const int peer = chooser_ == Chooser::kGroup ? 0 : Choose(call);
    ++outstanding_[static_cast<size_t>(peer)];
    const auto done = [this, peer, index = outcomes_.size() - 1,
                       begun = cluster_.Now()](const absl::StatusOr<uint32_t>& result) {
      --outstanding_[static_cast<size_t>(peer)];
      if (result.ok() || absl::IsNotFound(result.status()))
        outcomes_[index].took = cluster_.Now() - begun;
    };
    const RequestOptions options = {.deadline = cluster_.Now() + workload_.timeouts[call.caller]};
    if (chooser_ != Chooser::kGroup) {
      return kPlannedRead.Call(cluster_.Peer(workload_.peers, peer).Subroute(kDisks[call.subroute]),
                               number, options, done);
    }
    const Routing routing = RoutingOf(call);
    kPlannedRead.Call(workload_.hedged ? group.Hedged({}, routing) : group.Any(routing), number,
                      options, done);
  }

  Routing RoutingOf(const GroupCall& call) const {
    switch (workload_.routing) {
      case Routing::Mode::kHash:
        return Routing::Hash(std::to_string(call.key));
      case Routing::Mode::kLeastOutstanding:
        return Routing::LeastOutstanding();
      case Routing::Mode::kRandom:
        return Routing::Random();
      default:
        return Routing::RoundRobin();
    }
  }

  int Choose(const GroupCall& call) {
    std::vector<int> peers;
    for (int peer = 0; peer < workload_.peers; ++peer) {
      if (chooser_ == Chooser::kPlain ||
          workload_.FaultOf(peer, call.subroute, call.at) == nullptr) {
        peers.push_back(peer);
      }
    }
    const uint64_t first =
        workload_.routing == Routing::Mode::kRandom ? draw_.Next() : turns_[call.subroute]++;
    std::rotate(peers.begin(), peers.begin() + static_cast<std::ptrdiff_t>(first % peers.size()),
                peers.end());
    const auto cost = [&](int peer) -> uint64_t {
      if (workload_.routing == Routing::Mode::kHash)
        return ~RendezvousScore(cluster_.name(peer), std::to_string(call.key));
      return workload_.routing == Routing::Mode::kLeastOutstanding
                 ? outstanding_[static_cast<size_t>(peer)]
                 : 0;
    };
    return *std::min_element(peers.begin(), peers.end(),
                             [&](int a, int b) { return cost(a) < cost(b); });
  }

  const GroupWorkload& workload_;
  const Chooser chooser_;
  Draw draw_;
  TimePoint start_;
  std::vector<DiskModel> disks_;
  std::vector<uint64_t> outstanding_;
  std::array<uint64_t, kSubroutes> turns_{};
  Outcomes outcomes_;
  testing::Cluster cluster_;  // last, because its handlers use the rest
};

constexpr double kGoodputGoalBesideFaults = 0.9;

// Compares the successes with those of a caller that knows the healthy peers.
Score ScoreBesideFaults(const GroupWorkload& workload, const Outcomes& outcomes) {
  const auto tally = [&](const Outcomes& of) {
    return Tally(of, TimePoint(workload.faults_begin + 2 * workload.timeout),
                 TimePoint(workload.faults_end));
  };
  const Tally ours = tally(outcomes);
  // Skip the reference run if it could not cause a miss.
  if (ours.successes() >= kGoodputGoalBesideFaults * ours.calls()) return {};
  const Tally best = tally(GroupRun(workload, Chooser::kOracle).Run());
  return {.goodput = Ratio(ours.successes(), best.successes())};
}

TEST(GeneratedLoad, PeerGroups) {
  Rule unhedged("no harm", kHarmless);
  Rule stopping("hedged, peers stop",
                {.goal = kNoHarm, .floor = {.goodput = 0.95, .p99 = 2.5}, .miss_share = 0.02});
  Rule finishing("hedged, peers finish",
                 {.goal = kNoHarm, .floor = {.goodput = 0.95, .p99 = 5}, .miss_share = 0.07});
  Rule beside_faults("beside faults", {.goal = {.goodput = kGoodputGoalBesideFaults},
                                       .floor = {.goodput = 0.6},
                                       .miss_share = 0.11});
  Rule healthy("healthy peers",
               {.goal = {.goodput = 0.99}, .floor = {.goodput = 0.9}, .miss_share = 0.005});
  for (const uint64_t seed : WorkloadSeeds(200)) {
    const GroupWorkload workload(seed);
    const std::string name = workload.Describe();
    const Outcomes outcomes = GroupRun(workload, Chooser::kGroup).Run();
    const bool faulty = !workload.faults.empty();
    if (faulty) beside_faults.Add(seed, name, ScoreBesideFaults(workload, outcomes));
    // Without faults, and soon after them, calls fare as they do without a group.
    const Duration healthy_from = faulty ? workload.faults_end : Duration(0);
    const TimePoint recovered(faulty ? healthy_from + 5 * workload.timeout : Duration(0));
    healthy.Add(seed, name, SuccessesFrom(outcomes, recovered));
    const Outcomes plain = GroupRun(workload, Chooser::kPlain).Run(healthy_from);
    if (!Tally(plain, recovered, TimePoint::max()).healthy()) continue;
    Rule& hedged = workload.stops_cancelled ? stopping : finishing;
    (workload.hedged ? hedged : unhedged)
        .Add(seed, name, HarmOf(outcomes, plain, recovered, workload.timeouts.size()));
  }
}

}  // namespace
}  // namespace grid::load_test
