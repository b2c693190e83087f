// Groups, nested calls and calls to the own node from many threads, while a replica stops.
#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <future>
#include <set>
#include <thread>

#include "grid/peer_group.h"
#include "tests/live/own_address.h"

namespace grid::live {
namespace {

using std::chrono::microseconds;
using std::chrono::seconds;

constexpr SingleHandler<int, int> kLeaf{HandlerId{9}, "leaf"},
    kCoordinate{HandlerId{10}, "coordinate"};

absl::StatusOr<int> Coordinate(const PeerGroup& group, int number, RequestContext& context) {
  const RequestOptions options{.parent = context};
  if (number % 3 == 0)
    return kLeaf.CallBlocking(group.Hedged({.percentile = 50, .delay = microseconds(1)}), number,
                              options);
  if (number % 3 == 1) {
    const auto quorum =
        group.QuorumBlocking(kLeaf, number, {.rest = QuorumOptions::Rest::kCancel}, options);
    return quorum.ok() ? absl::StatusOr<int>(quorum->back().value) : quorum.status();
  }
  PeerResults<int> results = group.All(kLeaf, number, options);
  while (const auto result = results.NextBlocking()) {
    if (result->response.ok()) return result->response;
  }
  return absl::UnavailableError("all have failed");
}

TEST(PeerGroupThreads, NoCallFailsWhileOneOfThreeStops) {
  const std::vector<std::string> hosts = {OwnHost(0), OwnHost(1), OwnHost(2)};
  std::deque<Manager> managers;
  std::vector<PeerGroup> groups;
  for (const std::string& host : hosts) {
    Manager& manager =
        managers.emplace_back(ManagerOptions{.local = host, .io_threads = 2, .log = NullLog()});
    const PeerGroup& group = groups.emplace_back(PeerGroup::Of(manager, hosts).value());
    ASSERT_TRUE(kLeaf.Register(manager, [](int number) { return number; }).ok());
    ASSERT_TRUE(kCoordinate
                    .Register(manager,
                              [group](int number, RequestContext& context) {
                                return Coordinate(group, number, context);
                              })
                    .ok());
    ASSERT_TRUE(manager.StartListening().ok());
  }
  for (const PeerGroup& group : groups) {
    ASSERT_TRUE(group.QuorumBlocking(kLeaf, 0, {.count = 3}, {.wait_for_ready = true}).ok());
  }
  std::atomic<int> next = 0;
  std::vector<std::jthread> callers;
  for (int i = 0; i < 4; ++i) {
    callers.emplace_back([&] {
      for (int number; (number = next++) < 1500;) {
        if (number == 700) managers[2].Stop();
        // The outer hedge cancels coordinators in the middle of their nested calls.
        const absl::StatusOr<int> result =
            kCoordinate.CallBlocking(groups[0].Hedged({.percentile = 50}).SkippingErrors(), number,
                                     {.timeout = seconds(30)});
        ASSERT_EQ(result.value_or(-1), number) << result.status();
      }
    });
  }
}

TEST(PeerGroupThreads, CallbacksOfQuorumsShareOneThread) {
  const std::vector<std::string> hosts = {OwnHost(0), OwnHost(1), OwnHost(2)};
  std::deque<Manager> servers;
  Manager client({.client = true, .io_threads = 3, .log = NullLog()});
  ASSERT_TRUE(client.Start().ok());
  std::set<std::thread::id> threads;
  // Each server's connection is on another I/O thread of the client.
  for (const std::string& host : hosts) {
    Manager& server = servers.emplace_back(ManagerOptions{.local = host, .log = NullLog()});
    ASSERT_TRUE(kLeaf.Register(server, [](int number) { return number; }).ok());
    ASSERT_TRUE(server.StartListening().ok());
    std::promise<std::thread::id> thread;
    std::future<std::thread::id> result = thread.get_future();
    PeerGroup::Of(client, {host})
        .value()
        .Quorum(kLeaf, 1, {}, {.wait_for_ready = true},
                [thread = std::move(thread)](const auto& quorum) mutable {
                  EXPECT_EQ(quorum.status(), absl::OkStatus());
                  thread.set_value(std::this_thread::get_id());
                });
    threads.insert(result.get());
  }
  EXPECT_EQ(threads.size(), 1u);
}

}  // namespace
}  // namespace grid::live
