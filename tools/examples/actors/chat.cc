// A chat that survives a deployment and a crash: a client, and three members in processes of their own.
//
// Each user is an actor that subscribes to the room's topic when it starts. The members restart in turn
// while the client publishes. A member that stops starts its users on the other members, and the
// publisher keeps their lines in the meantime. So each user receives every line once, and in order.
//
// Then a member is killed. Its users get no call, but Kind::revive starts them again.
#include <algorithm>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <iostream>
#include <memory>
#include <string>
#include <thread>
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

// A file in the working directory stands for each user's device, which is outside the cluster.
std::string ScreenOf(const std::string& user) { return *grid::SegmentOf(user); }

std::vector<std::string> LinesOf(const std::string& user) {
  std::ifstream screen(ScreenOf(user));
  std::vector<std::string> lines;
  for (std::string line; std::getline(screen, line);) lines.push_back(line);
  return lines;
}

class User final : public grid::Actor {
 public:
  User() {
    const auto show = [](const std::string& line, grid::ActorContext& context) {
      std::ofstream(ScreenOf(context.name().text()), std::ios::app) << line << "\n";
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

// A member creates this file when it is ready.
std::string ReadyFileOf(const std::string& member) { return *grid::SegmentOf(member) + ".ready"; }

void RunMember(const std::string& local, const std::vector<std::string>& members) {
  asio::io_context io(1);
  asio::signal_set signals(io, SIGTERM, SIGINT);
  signals.async_wait([](const boost::system::error_code&, int) {});

  grid::NodeOptions options = ChatOptions(members);
  options.local = local;
  grid::Node node(options);
  // Users have no idle timeout, because a publication would not start them again.
  node.Host(grid::Kind{.path = *grid::Path::Parse("chat/user"),
                       .factory = grid::KindFactory([] { return std::make_unique<User>(); }),
                       .activation = grid::Activation::OnCall(std::chrono::milliseconds(0)),
                       .revive = true});
  RequireOk(node.Start(), "the start of " + local);
  Require(WaitUntil([&] { return node.Ready().ok(); }), local + " is not ready");
  std::ofstream(ReadyFileOf(local)) << "ready\n";
  io.run();
  RequireOk(node.Stop(), "the stop of " + local);
}

void AwaitReady(const std::string& member) {
  Require(WaitUntil([&] { return std::filesystem::remove(ReadyFileOf(member)); }),
          member + " has not started");
}

void Demonstrate() {
  std::string folder =
      (std::filesystem::absolute(std::filesystem::temp_directory_path()) / "chat-XXXXXX").string();
  Require(mkdtemp(folder.data()) != nullptr, "can't create " + folder);
  std::filesystem::current_path(folder);
  const std::vector<std::string> members = demonstration::LoopbackNames(3, 7428);
  demonstration::Process processes[3];
  const auto start = [&](size_t i) {
    processes[i].Start({"example_chat", members[i], members[0], members[1], members[2]});
  };
  const auto stop = [&](size_t i) {
    Require(processes[i].Terminate(), members[i] + " has failed to stop");
  };
  // The members start side by side, because each waits for a majority.
  for (size_t i = 0; i < members.size(); ++i) start(i);
  for (const std::string& member : members) AwaitReady(member);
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
  const grid::Publisher room = client.Topic(kRoom);
  const auto publish = [&] {
    lines.push_back("line " + std::to_string(lines.size()));
    RequireOk(room.Send(kLine, lines.back(), asio::use_future).get(), "a publication");
  };
  publish();

  const auto publish_during = [&](std::future<void> step) {
    while (step.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready) publish();
    step.get();
  };
  for (size_t i = 0; i < members.size(); ++i) {
    publish_during(std::async(std::launch::async, stop, i));
    start(i);
    publish_during(std::async(std::launch::async, AwaitReady, members[i]));
  }
  publish();

  for (const std::string& user : users) {
    Require(WaitUntil([&] { return LinesOf(user) == lines; }),
            user + " has not received each line once and in order");
  }
  std::cout << kUsers << " users have received all " << lines.size() << " lines while "
            << members.size() << " members restarted\n";

  // The first member has taken over users from both others. It gets SIGKILL, and is then started again,
  // as by a service manager. Otherwise its users would return when its lease has expired.
  processes[0].Kill();
  start(0);
  AwaitReady(members[0]);
  // A crash can lose the lines that are in flight, so this one is repeated.
  const std::string question = "is everybody back?";
  const auto all_are_back = [&] {
    room.Send(kLine, question, asio::use_future).get().IgnoreError();
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    return std::all_of(users.begin(), users.end(),
                       [&](const std::string& user) { return LinesOf(user).back() == question; });
  };
  Require(WaitUntil(all_are_back), "some users have not returned after the crash");
  std::cout << "all users receive lines again after a member was killed\n";

  RequireOk(client.Stop(), "the stop of the client");
  for (size_t i = 0; i < members.size(); ++i) stop(i);
  std::filesystem::remove_all(folder);
}

}  // namespace

// The arguments of a member are its own name, and then those of all members.
int main(int argc, char** argv) {
  if (argc < 2) return demonstration::Run("example_chat", Demonstrate);
  const std::vector<std::string> members(argv + 2, argv + argc);
  return demonstration::Run("example_chat", [&] { RunMember(argv[1], members); });
}
