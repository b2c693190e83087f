// A chat that survives a deployment: three members and a client in one process.
//
// Each user is an actor that subscribes to the room's topic when it starts. The members restart in turn
// while the client publishes. A member that stops starts its users on the other members, and the
// publisher keeps their lines in the meantime. So each user receives every line once, and in order.
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "grid/actor/publisher.h"
#include "grid/node.h"
#include "tools/examples/demonstration.h"

namespace {

namespace asio = boost::asio;
using demonstration::Require, demonstration::WaitUntil;

constexpr grid::MessageType<std::string> kLogIn{"chat.log-in"}, kLine{"chat.line"};
constexpr char kRoom[] = "chat/lobby";
constexpr int kUsers = 12;

void RequireOk(const absl::Status& status, const std::string& step) {
  Require(status.ok(), step + " failed: " + status.ToString());
}

// Stands for the users' devices, which are outside the cluster.
class Screens {
 public:
  void Show(const std::string& user, const std::string& line) {
    const std::lock_guard lock(mutex_);
    lines_[user].push_back(line);
  }
  std::vector<std::string> LinesOf(const std::string& user) {
    const std::lock_guard lock(mutex_);
    return lines_[user];
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::vector<std::string>> lines_;
};

class User final : public grid::Actor {
 public:
  explicit User(Screens& screens) {
    const auto show = [&screens](const std::string& line, grid::ActorContext& context) {
      screens.Show(context.name().text(), line);
      return absl::OkStatus();
    };
    On(kLogIn, show);
    On(kLine, show);
  }
  // This runs again on each member that the user moves to.
  asio::awaitable<absl::Status> OnStart(grid::ActorContext& context) override {
    co_return co_await context.Subscribe(kRoom);
  }
};

grid::NodeOptions ChatOptions(const std::vector<std::string>& members) {
  grid::NodeOptions options{.members = members};
  options.manager.log = grid::SpdlogLog("example_chat", grid::LogLevel::kError);
  return options;
}

std::unique_ptr<grid::Node> StartMember(const std::vector<std::string>& members, size_t index,
                                        Screens& screens) {
  grid::NodeOptions options = ChatOptions(members);
  options.local = members[index];
  auto node = std::make_unique<grid::Node>(options);
  // Users have no idle timeout, because a publication would not start them again.
  node->Host(grid::Kind{
      .path = *grid::Path::Parse("chat/user"),
      .factory = grid::KindFactory([&screens] { return std::make_unique<User>(screens); }),
      .activation = grid::Activation::OnCall(std::chrono::milliseconds(0))});
  RequireOk(node->Start(), "the start of " + options.local);
  Require(WaitUntil([&] { return node->Ready().ok(); }), options.local + " is not ready");
  return node;
}

void Demonstrate() {
  const std::vector<std::string> members = demonstration::LoopbackNames(3, 7428);
  Screens screens;
  // The members start side by side, because each waits for a majority.
  std::vector<std::future<std::unique_ptr<grid::Node>>> starting;
  for (size_t i = 0; i < members.size(); ++i) {
    starting.push_back(
        std::async(std::launch::async, [&, i] { return StartMember(members, i, screens); }));
  }
  std::vector<std::unique_ptr<grid::Node>> nodes;
  for (auto& node : starting) nodes.push_back(node.get());
  grid::NodeOptions options = ChatOptions(members);
  options.client = true;
  grid::Node client(options);
  RequireOk(client.Start(), "the start of the client");

  // The first message to a user starts its actor.
  std::vector<std::string> users, lines = {"welcome"};
  for (int i = 0; i < kUsers; ++i) {
    users.push_back("chat/user/" + std::to_string(i));
    RequireOk(client.To(users.back()).Send(kLogIn, lines[0], asio::use_future).get(), "a login");
  }
  const grid::Publisher room(
      client.To(grid::Selector::Under(*grid::Path::Parse(kRoom)), grid::Routing::All()));
  const auto publish = [&] {
    lines.push_back("line " + std::to_string(lines.size()));
    RequireOk(room.Send(kLine, lines.back(), asio::use_future).get(), "a publication");
  };
  publish();

  for (size_t i = 0; i < nodes.size(); ++i) {
    std::future<void> restart = std::async(std::launch::async, [&] {
      RequireOk(nodes[i]->Stop(), "the stop of " + members[i]);
      nodes[i].reset();
      nodes[i] = StartMember(members, i, screens);
    });
    while (restart.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready) publish();
    restart.get();
  }
  publish();

  for (const std::string& user : users) {
    Require(WaitUntil([&] { return screens.LinesOf(user) == lines; }),
            user + " has not received each line once and in order");
  }
  std::cout << kUsers << " users have received all " << lines.size() << " lines while "
            << nodes.size() << " members restarted\n";
  RequireOk(client.Stop(), "the stop of the client");
  for (const auto& node : nodes) RequireOk(node->Stop(), "the last stop of a member");
}

}  // namespace

int main() { return demonstration::Run("example_chat", Demonstrate); }
