// Every public operation ends in every state of its Manager or Node, and its error names the cause.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "grid/admin.h"
#include "grid/node.h"
#include "grid/run_on_worker.h"
#include "grid/service.h"
#include "handlers/single_handler.h"
#include "tests/live/free_port.h"
#include "tests/live/test_certificates.h"

namespace grid::states_test {
namespace {

using asio::use_future;
using std::chrono::milliseconds;
using ::testing::HasSubstr;

constexpr SingleHandler<int, int> kEcho{HandlerId{9}};
constexpr MessageType<int> kNote{"states.note"};
constexpr milliseconds kShort{50};
constexpr RequestOptions kWaits{.timeout = kShort, .wait_for_ready = true};

std::string FreeUrl() { return "http://127.0.0.1:" + std::to_string(live::FreePort()); }

template <typename Result>
absl::Status Outcome(std::future<Result> result) {
  if (result.wait_for(std::chrono::seconds(20)) != std::future_status::ready) {
    ADD_FAILURE() << "the operation hangs";
    return absl::OkStatus();
  }
  if constexpr (std::is_same_v<Result, absl::Status>) {
    return result.get();
  } else {
    return result.get().status();
  }
}

struct Subject {
  Manager& MakeManager(ManagerOptions options) {
    options.local = url;
    options.log = NullLog();
    manager = &own.emplace(options);
    EXPECT_TRUE(manager->AddPeer(absent).ok());
    return *manager;
  }
  Node& MakeNode(const std::string& directory = "hosted") {
    manager =
        &node.emplace(
                 NodeOptions{.local = url, .directory = directory, .manager = {.log = NullLog()}})
             .manager();
    EXPECT_TRUE(manager->AddPeer(absent).ok());
    return *node;
  }
  // Adds the absent peer only afterwards, or the node might expect the directory there.
  Node& StartNode() {
    EXPECT_TRUE(MakeNode().manager().RemovePeer(absent).ok());
    EXPECT_EQ(node->Start(), absl::OkStatus());
    EXPECT_TRUE(manager->AddPeer(absent).ok());
    return *node;
  }
  Subject& TakePort() {
    EXPECT_TRUE(twin.emplace(ManagerOptions{.local = url, .log = NullLog()}).StartListening().ok());
    return *this;
  }
  Connection peer() const { return manager->Connection(absent); }
  Recipients actor() const { return node->To("app/box/1", {.deadline = kShort}); }

  const std::string url = FreeUrl(), absent = FreeUrl();
  std::optional<Manager> twin, own;
  std::optional<Node> node;
  Manager* manager = nullptr;
};

struct State {
  const char* name;
  void (*enter)(Subject&);
  const char* rpc_error;    // null: calls wait for Start
  const char* actor_error;  // null: it has no node
};
constexpr State kStates[] = {
    {"new manager", [](Subject& s) { s.MakeManager({}); }, nullptr, nullptr},
    {"invalid manager",
     [](Subject& s) { EXPECT_FALSE(s.MakeManager({.io_threads = -1}).Start().ok()); }, "io_threads",
     nullptr},
    {"manager without its CA",
     [](Subject& s) {
       EXPECT_FALSE(s.MakeManager({.tls = {.ca_file = "/missing.pem"}}).Start().ok());
     },
     "/missing.pem", nullptr},
    {"manager at a taken port",
     [](Subject& s) { EXPECT_FALSE(s.TakePort().MakeManager({}).StartListening().ok()); }, "in use",
     nullptr},
    {"stopped manager",
     [](Subject& s) {
       EXPECT_TRUE(s.MakeManager({}).Start().ok());
       s.manager->Stop();
     },
     "stopped", nullptr},
    {"new node", [](Subject& s) { s.MakeNode(); }, nullptr, "before Start"},
    {"checked node", [](Subject& s) { EXPECT_TRUE(s.MakeNode().Check().ok()); }, "Check", "Check"},
    {"invalid node", [](Subject& s) { EXPECT_FALSE(s.MakeNode("hostet").Start().ok()); },
     "NodeOptions::directory", "NodeOptions::directory"},
    {"node at a taken port", [](Subject& s) { EXPECT_FALSE(s.TakePort().MakeNode().Start().ok()); },
     "in use", "in use"},
    {"node without a directory", [](Subject& s) { EXPECT_TRUE(s.MakeNode("none").Start().ok()); },
     "connect", "directory is none"},
    {"stopped node", [](Subject& s) { EXPECT_TRUE(s.StartNode().Stop().ok()); }, "stopped",
     "stopped"},
};

struct Operation {
  const char* name;
  const char* State::*error;
  absl::Status (*run)(Subject&);
};
constexpr Operation kOperations[] = {
    {"Call", &State::rpc_error,
     [](Subject& s) { return Outcome(kEcho.Call(s.peer(), 1, {}, use_future)); }},
    {"waiting Call", &State::rpc_error,
     [](Subject& s) { return Outcome(kEcho.Call(s.peer().Subroute("a"), 1, kWaits, use_future)); }},
    {"retried Call", &State::rpc_error,
     [](Subject& s) {
       return Outcome(
           kEcho.Call(s.peer(), 1, {.timeout = 10 * kShort, .retry = {.attempts = 3}}, use_future));
     }},
    {"CallBlocking", &State::rpc_error,
     [](Subject& s) { return kEcho.CallBlocking(s.peer(), 1, kWaits).status(); }},
    {"WaitConnected", &State::rpc_error,
     [](Subject& s) { return Outcome(s.peer().WaitConnected(kShort, use_future)); }},
    {"Read", &State::rpc_error,
     [](Subject& s) {
       auto stream =
           s.peer().OpenStream(HandlerId{9}, {}, {.timeout = kShort, .wait_for_ready = true});
       return stream.ok() ? Outcome(stream->Read(use_future)) : stream.status();
     }},
    {"Any", &State::rpc_error,
     [](Subject& s) {
       const auto group = PeerGroup::Of(*s.manager, {s.absent});
       return group.ok() ? Outcome(kEcho.Call(group->Any(), 1, kWaits, use_future))
                         : group.status();
     }},
    {"Quorum", &State::rpc_error,
     [](Subject& s) {
       const auto group = PeerGroup::Of(*s.manager, {s.absent});
       return group.ok() ? Outcome(group->Quorum(kEcho, 1, {}, kWaits, use_future))
                         : group.status();
     }},
    {"actor's Call", &State::actor_error,
     [](Subject& s) { return Outcome(s.actor().With(CallMeta()).Call(kNote, 1, use_future)); }},
    {"SendBlocking", &State::actor_error,
     [](Subject& s) { return s.actor().SendBlocking(kNote, 1); }},
    {"GatherAll", &State::actor_error,
     [](Subject& s) {
       return Outcome(
           s.node->To(s.actor().selector(), Routing::All()).GatherAll(kNote, 1, use_future));
     }},
    {"Topic", &State::actor_error,
     [](Subject& s) { return s.node->Topic("app/news").SendBlocking(kNote, 1); }},
    {"Subscribe", &State::actor_error,
     [](Subject& s) { return s.node->Subscribe("app/news", kNote, [](int) {}).status(); }},
};

int StatusOfPage(Admin& admin, const std::string& target) {
  const auto status = std::make_shared<std::promise<int>>();
  admin.Respond({.target = target}, [status](const AdminResponse& response) {
    if (!response.more) status->set_value(response.status);
    return true;
  });
  return status->get_future().get();
}

TEST(StatesTest, EveryOperationEndsAndNamesTheCause) {
  for (const State& state : kStates) {
    SCOPED_TRACE(state.name);
    Subject subject;
    state.enter(subject);
    for (const Operation& operation : kOperations) {
      SCOPED_TRACE(operation.name);
      if (state.*operation.error == nullptr) continue;
      EXPECT_THAT(operation.run(subject).ToString(), HasSubstr(state.*operation.error));
    }
    const bool runs = subject.node.has_value() && subject.node->Ready().ok();
    EXPECT_EQ(Outcome(RunOnWorker(
                          *subject.manager, [] {}, use_future))
                  .ok(),
              runs);
    const auto admin =
        subject.node.has_value() ? Admin::Start(*subject.node) : Admin::Start(*subject.manager);
    ASSERT_TRUE(admin.ok()) << admin.status();
    EXPECT_EQ(StatusOfPage(**admin, "/metrics"), 200);
    EXPECT_EQ(StatusOfPage(**admin, "/readyz"), runs ? 200 : 503);
  }
}

TEST(StatesTest, WaitsForSharedStateEndWithTheStop) {
  Subject subject;
  Node& node = subject.StartNode();
  SharedStateWatcher watcher = node.state().Watch("disk").value();
  EXPECT_TRUE(Outcome(watcher.Next(use_future)).ok());
  ASSERT_TRUE(node.Stop().ok());
  EXPECT_TRUE(absl::IsCancelled(Outcome(watcher.Next(use_future))));
  EXPECT_TRUE(absl::IsCancelled(Outcome(node.state().Agreed("disk", use_future))));
}

TEST(StatesTest, NullCallbacksAreIgnoredAndANullServiceFailsItsCalls) {
  struct Stock {
    absl::Status Take(const int&, int&, RequestContext&) { return status; }
    absl::Status status;
  };
  Manager manager({.local = FreeUrl(), .server_interceptors = {[](InterceptedCall& call) {
                                         call.OnOutcome(nullptr);
                                         return absl::OkStatus();
                                       }}});
  generated::Registration<Stock>(manager, nullptr, {})
      .Add(Method<int, int>(kEcho.id(), "take"), &Stock::Take);
  ASSERT_TRUE(manager.Start().ok());
  EXPECT_THAT(kEcho.CallBlocking(manager.Connection(manager.local()), 1).status().ToString(),
              ::testing::HasSubstr("null pointer"));
  LeaseToken().OnLost(nullptr);
  manager.Drain(kShort, nullptr);
  manager.StopAsync(nullptr);
}

TEST(StatesTest, CallBeforeAFailedStartEnds) {
  Subject subject;
  subject.MakeManager({.io_threads = -1});
  auto call = kEcho.Call(subject.peer(), 1, {.wait_for_ready = true}, use_future);
  EXPECT_FALSE(subject.manager->Start().ok());
  EXPECT_THAT(Outcome(std::move(call)).ToString(), HasSubstr("io_threads"));
}

TEST(StatesTest, RepeatedStartServesAWaitingCall) {
  const live::TestCertificates certificates("states");
  const std::string late = certificates.ca_file() + ".late";
  Subject subject;
  Manager& manager = subject.MakeManager({.tls = {.ca_file = late}});
  ASSERT_TRUE(kEcho.Register(manager, [](int number) { return number; }).ok());
  EXPECT_FALSE(manager.Start().ok());
  auto call = kEcho.Call(manager.Connection(subject.url), 1, {}, use_future);
  std::filesystem::copy_file(certificates.ca_file(), late);
  EXPECT_EQ(manager.Start(), absl::OkStatus());
  EXPECT_EQ(Outcome(std::move(call)), absl::OkStatus());
}

TEST(StatesTest, RetriedCallAwaitsARepeatedStartUntilItsDeadline) {
  const live::TestCertificates certificates("states");
  const std::string late = certificates.ca_file() + ".late";
  Subject subject;
  Manager& manager = subject.MakeManager({.tls = {.ca_file = late}});
  EXPECT_FALSE(manager.Start().ok());
  const auto call = [&](std::chrono::milliseconds timeout) {
    return kEcho.Call(subject.peer(), 1, {.timeout = timeout, .retry = {.attempts = 2}},
                      use_future);
  };
  auto patient = call(std::chrono::minutes(1));
  const absl::Status expired = Outcome(call(std::chrono::seconds(1)));
  EXPECT_TRUE(absl::IsDeadlineExceeded(expired)) << expired;
  EXPECT_THAT(expired.ToString(), HasSubstr(late));
  EXPECT_EQ(patient.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  std::filesystem::copy_file(certificates.ca_file(), late);
  EXPECT_EQ(manager.Start(), absl::OkStatus());
  // The second attempt has reached the started manager, which has no connection to the absent peer.
  const absl::Status retried = Outcome(std::move(patient));
  EXPECT_TRUE(absl::IsUnavailable(retried)) << retried;
  EXPECT_THAT(retried.ToString(), HasSubstr(subject.absent));
  EXPECT_THAT(retried.ToString(), HasSubstr("attempt 2"));
  EXPECT_THAT(retried.ToString(), ::testing::Not(HasSubstr(late)));
}

TEST(StatesTest, AccessorWithoutItsComponentNamesHasDirectory) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_DEATH(Subject().MakeNode().actors(), "before Start; .*; check Node::HasDirectory");
}

}  // namespace
}  // namespace grid::states_test
