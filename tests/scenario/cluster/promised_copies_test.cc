// Each form of quorum, among members that are up, stopped, slow and not yet started.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/membership/member_group.h"
#include "grid/quorum_stream.h"
#include "grid/sleep.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid::promised_copies_test {

using std::chrono::seconds;

constexpr SingleHandler<int, NoPayload> kWrite{HandlerId{20}};
constexpr StreamHandler<int, int, NoPayload> kStore{HandlerId{21}};

// What the members hold. It outlives them.
struct Disks {
  asio::awaitable<absl::Status> Keep(int node, int object, RequestContext& context) {
    while (slow[node] && !context.cancelled()) {
      if (const absl::Status slept = co_await Sleep(seconds(1)); !slept.ok()) co_return slept;
    }
    if (slow[node]) co_return absl::DeadlineExceededError("the disk is too slow");
    ++copies[object];
    co_return absl::OkStatus();
  }
  asio::awaitable<absl::Status> Store(int node, int object, decltype(kStore)::HandlerStream& stream,
                                      RequestContext& context) {
    const absl::Status read = co_await stream.Results([](int) { return absl::OkStatus(); });
    if (!read.ok()) co_return read;
    co_return co_await Keep(node, object, context);
  }
  void Serve(int node, Manager& manager) {
    const auto write = [this, node](int object, RequestContext& context) {
      return Keep(node, object, context);
    };
    const auto store = [this, node](int object, decltype(kStore)::HandlerStream& stream,
                                    RequestContext& context) {
      return Store(node, object, stream, context);
    };
    EXPECT_EQ(kWrite.Register(manager, write), absl::OkStatus());
    EXPECT_EQ(kStore.Register(manager, store), absl::OkStatus());
  }

  std::map<int, bool> slow;
  std::map<int, size_t> copies;  // by object
};

// Member 0 writes, and never fails.
class CopiesRun : private Disks, public testing::Simulation {
 public:
  explicit CopiesRun(uint64_t seed)
      : Simulation({.nodes = static_cast<int>(1 + seed % 5),
                    .seed = seed,
                    .setup = [this](int node, Manager& manager) { Serve(node, manager); }}) {}

  void Go() {
    for (int node = 1; node < size(); ++node) {
      if (random().OneIn(3)) Crash(node);  // before its first event
    }
    const PeerGroup group = MemberGroup(cluster().manager(0), members(0)).value();
    for (int round = 0; round < 3; ++round) {
      RunFor(seconds(random().OneIn(2) ? 15 : 100));
      for (int form = 0; form < 6; ++form) Check(group, form);
      for (int node = 1; node < size(); ++node) {
        slow[node] = random().OneIn(4);
        if (random().OneIn(2)) exists(node) ? Stop(node) : Start(node);
      }
    }
  }

 private:
  // Forms: a call or an upload; to the group, to a key's owners, or with a request for each member.
  void Check(const PeerGroup& group, int form) {
    const int object = ++objects_;
    const bool to_owners = form / 2 == 1, each = form / 2 == 2;
    const size_t owners = 1 + random().Below(5), all = static_cast<size_t>(size());
    const PeerGroup to =
        to_owners ? group.View(group.Owners(absl::StrCat(object), owners)).value() : group;
    std::vector<PeerRequest<int>> requests;
    size_t healthy = 0;
    for (int node = 0; node < size(); ++node) {
      if (!each && !std::ranges::contains(to.Peers(), cluster().name(node))) continue;
      requests.push_back({.peer = cluster().name(node), .request = object});
      healthy += exists(node) && !slow[node];
    }
    const size_t promised = (to_owners ? std::min(owners, all) : all) / 2 + 1;
    const uint64_t missed_before = group.Stats().missed;
    Tell(absl::StrCat("form ", form, ": ", healthy, " are healthy, and ", promised, " needed"));

    std::optional<absl::Status> result;
    const auto done = [&result](const auto& acks) { result = acks.status(); };
    const auto finish = [&](auto upload) { upload.ok() ? upload->Finish(done) : done(upload); };
    if (form % 2 == 0) {
      each ? to.QuorumEach(kWrite, requests, {}, {.timeout = seconds(3)}, done)
           : to.Quorum(kWrite, object, {}, {.timeout = seconds(3)}, done);
    } else {
      each ? finish(to.OpenQuorumEach(kStore, requests, {}, {.timeout = seconds(3)}))
           : finish(to.OpenQuorum(kStore, object, {}, {.timeout = seconds(3)}));
    }
    ASSERT_TRUE(RunUntil([&] { return result.has_value(); }, seconds(10)));
    ASSERT_EQ(result.value().ok(), healthy >= promised) << result.value();
    if (result.value().ok()) {
      EXPECT_GE(copies[object], promised);
    }
    RunFor(seconds(5));
    EXPECT_EQ(group.Stats().missed - missed_before,
              result.value().ok() ? requests.size() - copies[object] : 0);
  }

  int objects_ = 0;
};

TEST(PromisedCopiesTest, SuccessHasThePromisedCopies_AndEachMissedOneIsCounted) {
  RunSeeds<CopiesRun>(15);
}

}  // namespace grid::promised_copies_test
