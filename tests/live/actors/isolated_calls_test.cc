// Actors in processes of their own that call others: two members in this process, of which the
// first serves the directory, and workers that the second one starts.
#include <gtest/gtest.h>
#include <signal.h>

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_system.h"
#include "tests/live/actors/calling_member.h"
#include "tests/live/actors/isolated_kinds.h"
#include "tests/live/own_address.h"
#include "tests/live/tools_fixture.h"
#include "tests/paths.h"

namespace grid::live {
namespace {

using internal::StartAnswer;
using std::chrono::seconds;

const std::string kHost = ProgramPath("isolated_host");

// What the target has heard.
struct HeardNumbers {
  std::mutex mutex;
  std::vector<std::string> texts;
};

// Answers who has sent what.
class Target final : public Actor {
 public:
  explicit Target(std::shared_ptr<HeardNumbers> heard) {
    On(kEcho,
       [heard](const std::string& text, ActorContext& context) -> absl::StatusOr<std::string> {
         const Sender& sender = context.sender();
         std::lock_guard lock(heard->mutex);
         heard->texts.push_back(text);
         return absl::StrCat(sender.process.is_client ? "client " : "member ", sender.process.host);
       });
  }
};

class WorkersMember : public CallingMember {
 public:
  using CallingMember::CallingMember;

  StartAnswer StartWorker(const std::string& key) {
    return Start({.name = *Name::Parse("test/worker/" + key), .parameters = client});
  }
  absl::Status StartTarget(const std::shared_ptr<HeardNumbers>& heard) {
    return actors()
        .Start(
            *Name::Parse("test/target/1"), [heard] { return std::make_unique<Target>(heard); }, {},
            asio::use_future)
        .get()
        .status();
  }
  // From here to a worker, wherever it runs.
  template <typename Resp>
  absl::StatusOr<Resp> Ask(const std::string& key, const MessageType<std::string, Resp>& type,
                           const std::string& text = "") {
    const Recipients to =
        actors().To(Selector::Of({*Name::Parse("test/worker/" + key)}), {}, Within(seconds(20)));
    const absl::StatusOr<Answer<Resp>> answer = to.Call(type, text, asio::use_future).get();
    if (!answer.ok()) return answer.status();
    return answer->value;
  }

  StartParameters client;  // for IsolatedClientOf
};

bool Exists(int64_t pid) { return kill(static_cast<pid_t>(pid), 0) == 0; }

class IsolatedCallsTest : public ::testing::Test {
 protected:
  void Make() {
    first_.emplace(hosts_, 0);
    second_.emplace(hosts_, 1, IsolatedKinds(), kHost);
    second_->client = {{"_member", hosts_[0]}, {"_token", kToken}};
  }

  const std::vector<std::string> hosts_ = {OwnHost(0), OwnHost(1)};
  const std::shared_ptr<HeardNumbers> heard_ = std::make_shared<HeardNumbers>();
  std::optional<WorkersMember> first_, second_;
};

TEST_F(IsolatedCallsTest, AWorkerCallsAndSendsToAnotherMember) {
  Make();
  ASSERT_TRUE(first_->StartTarget(heard_).ok());
  const StartAnswer started = second_->StartWorker("1");
  ASSERT_EQ(started.what, StartAnswer::kStarted) << started.text;

  const absl::StatusOr<std::string> answer = second_->Ask("1", kCallOn, "test/target");
  ASSERT_TRUE(answer.ok()) << answer.status();
  EXPECT_EQ(*answer, absl::StrCat("client test/worker/1@", started.epoch));
  const absl::StatusOr<NoPayload> sent = second_->Ask("1", kSendOn, "test/target/1");
  EXPECT_TRUE(sent.ok()) << sent.status();
  std::lock_guard lock(heard_->mutex);
  EXPECT_EQ(heard_->texts, (std::vector<std::string>{"test/target", "test/target/1"}));
}

TEST_F(IsolatedCallsTest, WorkerOfANodeJoinsItsClusterUnlessItHasAClientFunction) {
  const std::string node = "GRID_TEST_NODE=" + hosts_[0];
  EXPECT_EQ(RunProgram({"env", node, "GRID_TEST_NO_CLIENT=1", kHost}).out, "OK\n");
  EXPECT_THAT(RunProgram({"env", node, kHost}).out, ::testing::HasSubstr("system"));
}

TEST_F(IsolatedCallsTest, AWorkerWithItsOwnClientStartsAnotherActor) {
  EXPECT_EQ(RunProgram({"env", "GRID_TEST_NODE=" + hosts_[0], "GRID_TEST_OWN_CLIENT=1", kHost}).out,
            "OK\n");
}

TEST_F(IsolatedCallsTest, ANodeStartsNoMoreThanMaxProcesses) {
  const std::string node = "GRID_TEST_NODE=" + hosts_[0];
  EXPECT_THAT(
      RunProgram({"env", node, "GRID_TEST_NO_CLIENT=1", "GRID_TEST_ONE_PROCESS=1", kHost}).out,
      ::testing::HasSubstr("max_processes is 1"));
}

TEST_F(IsolatedCallsTest, WorkersCallAtTheSameTime_UnderNamesOfTheirOwn) {
  Make();
  ASSERT_TRUE(first_->StartTarget(heard_).ok());
  for (const char* key : {"1", "2"}) {
    ASSERT_EQ(second_->StartWorker(key).what, StartAnswer::kStarted);
  }
  for (const char* key : {"1", "2", "1"}) {
    EXPECT_TRUE(second_->Ask(key, kCallOn, "test/target").ok());
  }
  EXPECT_EQ(first_->manager().Stats().clients, 2u);
}

TEST_F(IsolatedCallsTest, NobodyThereIsAnError_AndTheWorkerGoesOn) {
  Make();
  ASSERT_TRUE(first_->StartTarget(heard_).ok());
  ASSERT_EQ(second_->StartWorker("1").what, StartAnswer::kStarted);
  const int64_t pid = *second_->Ask("1", kPid);
  const absl::Status nobody = second_->Ask("1", kCallOn, "test/nobody").status();
  EXPECT_EQ(nobody.code(), absl::StatusCode::kNotFound) << nobody;
  const absl::Status unsent = second_->Ask("1", kSendOn, "test/nobody").status();
  EXPECT_EQ(unsent.code(), absl::StatusCode::kNotFound) << unsent;

  // The only member that it knows, with the directory.
  EXPECT_TRUE(second_->Ask("1", kCallOn, "test/target").ok());
  first_.reset();
  EXPECT_FALSE(second_->Ask("1", kCallOn, "test/target").ok());
  EXPECT_EQ(*second_->Ask("1", kPid), pid);
}

TEST_F(IsolatedCallsTest, AWorkerThatStopsLeavesNothing) {
  Make();
  ASSERT_TRUE(first_->StartTarget(heard_).ok());
  ASSERT_EQ(second_->StartWorker("1").what, StartAnswer::kStarted);
  const int64_t pid = *second_->Ask("1", kPid);
  ASSERT_TRUE(second_->Ask("1", kCallOn, "test/target").ok());
  EXPECT_TRUE(second_->actors().Stop(asio::use_future).get().ok());
  EXPECT_FALSE(Exists(pid));
  EXPECT_EQ(second_->processes().Stats().running, 0u);
  EXPECT_EQ(second_->processes().Stats().killed, 0u);
  for (int i = 0; i < 1000 && first_->manager().Stats().clients > 0; ++i) usleep(10'000);
  EXPECT_EQ(first_->manager().Stats().clients, 0u);
}

TEST_F(IsolatedCallsTest, TheEndOfItsHostWaitsForNoWorker) {
  Make();
  ASSERT_EQ(second_->StartWorker("1").what, StartAnswer::kStarted);
  const int64_t pid = *second_->Ask("1", kPid);
  second_.reset();
  for (int i = 0; i < 1000 && Exists(pid); ++i) usleep(10'000);
  EXPECT_FALSE(Exists(pid));
}

TEST_F(IsolatedCallsTest, WithoutItsClientAWorkerDoesNotStart) {
  Make();
  second_->client = {{"_error", "no token for you"}};
  const StartAnswer refused = second_->StartWorker("1");
  EXPECT_EQ(refused.what, StartAnswer::kFailed);
  EXPECT_EQ(refused.code, static_cast<int>(absl::StatusCode::kPermissionDenied));
  EXPECT_EQ(refused.text, "the client of the actor's process: no token for you");
  second_->client = {{"_member", hosts_[0]}};
  const StartAnswer thrown = second_->StartWorker("1");
  EXPECT_EQ(thrown.code, static_cast<int>(absl::StatusCode::kInternal)) << thrown.text;
}

TEST_F(IsolatedCallsTest, InvalidOptionsOfItsClientFailTheMessageThatNeedsThem) {
  Make();
  second_->client["_member"] = "ftp://nowhere";
  ASSERT_EQ(second_->StartWorker("1").what, StartAnswer::kStarted);
  EXPECT_THAT(second_->Ask("1", kCallOn, "test/target").status().ToString(),
              ::testing::HasSubstr("NodeOptions::members"));
}

}  // namespace
}  // namespace grid::live
