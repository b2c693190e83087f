// An actor that subscribes itself, as grid/docs/topics.md shows it.
#include <gtest/gtest.h>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "grid/actor/publisher.h"
#include "grid/node.h"
#include "tests/live/free_port.h"

namespace grid::self_subscription {
namespace {

// [topic-chat-user]
constexpr grid::MessageType<std::string> kLine{"chat.line"};
constexpr grid::MessageType<std::string, std::vector<std::string>> kLeave{"chat.leave"};

class User final : public grid::Actor {
 public:
  User() {
    On(kLine, [this](const std::string& line, grid::ActorContext&) {
      lines_.push_back(line);
      return absl::OkStatus();
    });
    On(kLeave, [this](const std::string& room, grid::ActorContext& context) {
      context.Unsubscribe(room);
      return lines_;
    });
  }
  boost::asio::awaitable<absl::Status> OnStart(grid::ActorContext& context) override {
    co_return co_await context.Subscribe("chat/lobby");
  }

 private:
  std::vector<std::string> lines_;
};
// [topic-chat-user]

TEST(NodeSubscription, TokenFormWorksOnAnActorThreadAndPassesTheTopic) {
  std::promise<absl::Status> subscribed;
  std::vector<std::string> topics;
  Node node({.local = "http://127.0.0.1:" + std::to_string(live::FreePort()),
             .manager = {.log = NullLog()}});
  const auto hear = [&](const std::string&, std::string_view topic) -> asio::awaitable<void> {
    const auto executor = co_await asio::this_coro::executor;
    co_await asio::post(executor, asio::use_awaitable);
    topics.emplace_back(topic);
  };
  EXPECT_TRUE(absl::IsFailedPrecondition(
      node.Subscribe("a/*", kLine, hear, asio::use_future).get().status()));
  ASSERT_EQ(node.Start(), absl::OkStatus());
  const auto join = [&](const std::string& filter) {
    node.Subscribe(filter, kLine, hear,
                   [&](const auto& handle) { subscribed.set_value(handle.status()); });
  };
  ASSERT_TRUE(node.Subscribe("joins", kLine, join).ok());
  EXPECT_EQ(node.Topic("joins").SendBlocking(kLine, "devices/*/temp"), absl::OkStatus());
  EXPECT_EQ(subscribed.get_future().get(), absl::OkStatus());
  for (const char* topic : {"devices/7/door", "devices/7/temp", "devices"})
    EXPECT_EQ(node.Topic(topic).SendBlocking(kLine, "20"), absl::OkStatus());
  EXPECT_EQ(topics, std::vector<std::string>{"devices/7/temp"});
}

TEST(SelfSubscription, LastsUntilTheActorUnsubscribesOrStops) {
  Node node({.local = "http://127.0.0.1:" + std::to_string(live::FreePort()),
             .manager = {.log = NullLog()}});
  ASSERT_EQ(node.Start(), absl::OkStatus());
  const auto start = [&](const char* name) {
    const ActorFactory factory = [] { return std::make_unique<User>(); };
    return node.actors().Start(*Name::Parse(name), factory, {}, asio::use_future).get().value();
  };
  const Publisher lobby(node.To(Selector::Under(*Path::Parse("chat/lobby")), Routing::All()));
  const auto reached = [&](const std::string& line) {
    const PublishReport report = lobby.Publish(kLine, line, asio::use_future).get().value();
    EXPECT_EQ(report.status(), absl::OkStatus());
    return report.reached.size();
  };
  const auto leave = [&] {
    return node.To("chat/user/anna")
        .Call(kLeave, "chat/lobby", asio::use_future)
        .get()
        .value()
        .value;
  };

  start("chat/user/anna");
  const ActorHandle ben = start("chat/user/ben");
  EXPECT_EQ(reached("one"), 2u);
  leave();
  EXPECT_EQ(reached("two"), 1u);
  EXPECT_EQ(ben.Stop(StopMode::kAfterQueue, asio::use_future).get(), absl::OkStatus());
  EXPECT_EQ(reached("three"), 0u);
  EXPECT_EQ(leave(), std::vector<std::string>{"one"});
  start("chat/user/ben");
  EXPECT_EQ(reached("four"), 1u);
  EXPECT_EQ(node.Stop(), absl::OkStatus());
}

}  // namespace
}  // namespace grid::self_subscription
