// Every public handle may be destroyed before or after its Node, and fails with a status once the
// Node has gone. AddressSanitizer finds what a plain build may survive.
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/node.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/own_address.h"

namespace grid {
namespace {

using namespace std::chrono_literals;

constexpr SingleHandler<int, int> kEchoNumber{HandlerId{100}};
constexpr StreamHandler<NoPayload, int, int> kSilentStream{HandlerId{101}};
constexpr MessageType<int, int> kKeptQuestion{"lifetime.question"};
constexpr MessageType<std::vector<int>> kNumberBatch{"lifetime.batch"};

// Uses the handle that it holds. Handles whose use has no outcome return an error.
using UseHandle = std::function<absl::Status()>;

template <typename Handle, typename Use>
UseHandle Keep(Handle handle, Use use) {
  return [held = std::make_shared<Handle>(std::move(handle)), use] { return use(*held); };
}

template <typename Watcher>
UseHandle KeepWatcher(absl::StatusOr<Watcher> watcher) {
  return Keep(std::move(watcher).value(),
              [](Watcher& held) { return held.Next(asio::use_future).get().status(); });
}

class HandleLifetimesTest : public ::testing::Test {
 protected:
  // Passes on the Reply of its first message.
  class ReplyForwarder final : public Actor {
   public:
    explicit ReplyForwarder(std::promise<Reply<int>>& kept) {
      On(kKeptQuestion,
         [&kept](int, Reply<int> reply, ActorContext&) { kept.set_value(std::move(reply)); });
    }
  };

  void TearDown() override {
    work_.reset();
    thread_.join();
  }
  std::unique_ptr<Node> Start(size_t member) const {
    NodeOptions options{.local = members_[member], .members = members_, .start_timeout = 0s};
    options.manager.log = NullLog();
    options.drain_timeout = 100ms;
    auto node = std::make_unique<Node>(std::move(options));
    EXPECT_TRUE(
        kEchoNumber.Register(node->manager(), [](int number, RequestContext&) { return number; })
            .ok());
    EXPECT_TRUE(kSilentStream
                    .Register(node->manager(),
                              [](auto& stream, RequestContext&) -> asio::awaitable<absl::Status> {
                                const auto read = co_await stream.Read();
                                co_return read.status();
                              })
                    .ok());
    EXPECT_TRUE(node->Start().ok());
    return node;
  }

  std::map<std::string, UseHandle> HandlesOf(Node& node, const std::string& realm) {
    const auto name = [&](const char* key) { return *Name::Parse(realm + "/k/" + key); };
    const auto call = [](const auto& to) { return kEchoNumber.CallBlocking(to, 1).status(); };
    const auto no_outcome = [](const auto&) { return absl::UnknownError("it has no outcome"); };
    const Selector all = Selector::Under(*Path::Parse(realm + "/k"));
    const Connection peer = node.manager().Connection(members_[1]);
    EXPECT_TRUE(peer.WaitConnected(60s, asio::use_future).get().ok());

    std::map<std::string, UseHandle> handles;
    handles["connection"] = Keep(peer, call);
    handles["subroute"] = Keep(peer.Subroute("disk"), call);
    handles["group"] =
        Keep(node.Group().value(), [=](const PeerGroup& group) { return call(group.Any()); });
    handles["listed group"] = Keep(PeerGroup::Of(node.manager(), {members_[1]}).value(),
                                   [=](const PeerGroup& group) { return call(group.Hedged()); });
    handles["stream"] = Keep(kSilentStream.Open(peer, {}).value(), [](auto& stream) {
      return stream.Read(asio::use_future).get().status();
    });
    handles["peer watch"] = Keep(node.manager().WatchPeers([](const PeerEvent&) {}), no_outcome);
    handles["watcher of members"] = KeepWatcher(node.members().Watch());
    handles["watcher of state"] = KeepWatcher(node.state().Watch("key"));
    handles["watcher of names"] = KeepWatcher(node.directory().Watch(all));
    handles["registration"] =
        Keep(node.directory()
                 .Register(name("plain"), Holding::kExclusive, {}, 60s, asio::use_future)
                 .get()
                 .value(),
             [](Registration& held) { return held.Update({}, 1s, asio::use_future).get(); });
    handles["mailbox"] =
        Keep(node.actors().OpenMailbox(name("box"), {}, asio::use_future).get().value(),
             [](Mailbox& box) { return box.Receive(asio::use_future).get().status(); });

    std::promise<Reply<int>>& kept = replies_[realm];
    handles["actor"] =
        Keep(node.actors()
                 .Start(
                     name("forwarder"), [&kept] { return std::make_unique<ReplyForwarder>(kept); },
                     {}, asio::use_future)
                 .get()
                 .value(),
             [](const ActorHandle& actor) {
               actor.Stop(StopMode::kKill, asio::use_future).wait();
               return actor.Update({}, 1s, asio::use_future).get();
             });
    const Recipients forwarder = node.To(name("forwarder").text());
    forwarder.Call(kKeptQuestion, 1, [](const absl::StatusOr<Answer<int>>&) {});
    handles["reply"] = Keep(kept.get_future().get(), [=](Reply<int>& reply) {
      reply(1);
      return no_outcome(reply);
    });
    handles["recipients"] = Keep(forwarder, [](const Recipients& to) {
      return to.Call(kKeptQuestion, 1, asio::use_future).get().status();
    });
    const Publisher publisher(node.To(all, Routing::All()));
    handles["publisher"] = Keep(publisher, [](const Publisher& to) {
      return to.Send(kNumberBatch, {1}, asio::use_future).get();
    });
    handles["producer"] =
        Keep(Producer<int>::Make(publisher, kNumberBatch, {.io = &io_, .log = NullLog()}).value(),
             [](const auto& producer) { return producer->Produce(1, asio::use_future).get(); });
    return handles;
  }

  const std::vector<std::string> members_ = {live::OwnHost(0), live::OwnHost(1)};
  std::map<std::string, std::promise<Reply<int>>> replies_;
  asio::io_context io_;
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  std::thread thread_{[this] { io_.run(); }};
};

TEST_F(HandleLifetimesTest, HandlesEndBeforeOrAfterTheirNode) {
  std::unique_ptr<Node> node = Start(0);
  const std::unique_ptr<Node> peer = Start(1);
  HandlesOf(*node, "before").clear();
  std::map<std::string, UseHandle> unused = HandlesOf(*node, "unused");
  std::map<std::string, UseHandle> used = HandlesOf(*node, "used");
  node = nullptr;
  unused.clear();
  for (auto& [kind, use] : used) {
    SCOPED_TRACE(kind);
    EXPECT_FALSE(use().ok());
    use = nullptr;
  }
}

}  // namespace
}  // namespace grid
