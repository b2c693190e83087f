// The listings of the manual for a cancellable wait, a log that consumers tail, and sharding.
#include <gtest/gtest.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/experimental/channel.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "grid/peer_group.h"
#include "grid/testing/cluster.h"
#include "grid/with_timeout.h"
#include "handlers/stream_handler.h"
#include "serialization/attachment.h"
#include "tests/live/default_pair.h"
#include "tests/scenario/run_timed.h"

namespace manual_servers_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace): as in the listings

// [call-on-cancel]
struct Slots {
  std::mutex mutex;
  std::condition_variable_any freed;
  int free = 0;
};

absl::Status TakeSlot(Slots& slots, grid::RequestContext& context) {
  std::stop_source stop;
  context.OnCancel([stop] { stop.request_stop(); });  // a copy, because it may run after our return
  std::unique_lock lock(slots.mutex);
  if (!slots.freed.wait(lock, stop.get_token(), [&] { return slots.free > 0; })) {
    return context.cancellation();
  }
  --slots.free;
  return absl::OkStatus();
}
// [call-on-cancel]

TEST(ManualServers, CancellationEndsAWait) {
  constexpr grid::SingleHandler<int, grid::NoPayload> kTake{grid::HandlerId{9}};
  Slots slots;
  std::promise<void> entered;
  std::promise<absl::Status> taken;
  grid::live::DefaultPair pair;
  const auto take = [&](int, grid::RequestContext& context) {
    entered.set_value();
    taken.set_value(TakeSlot(slots, context));
    return absl::OkStatus();
  };
  ASSERT_TRUE(kTake.Register(*pair.server, take).ok());
  pair.Connect();
  kTake.Call(pair.peer, 1, {}, [](const auto&) {});
  entered.get_future().wait();
  pair.client->Stop();
  EXPECT_TRUE(absl::IsUnavailable(taken.get_future().get()));
}

using Record = grid::WithAttachment<size_t>;  // its offset, and its bytes
constexpr grid::StreamHandler<size_t, grid::NoPayload, Record> kTail{grid::HandlerId{20}};

class Log {
 public:
  void Append(std::string text) {  // any thread
    const auto bytes = std::make_shared<const std::string>(std::move(text));
    const std::lock_guard lock(mutex_);
    records_.emplace_back(grid::AsBytes(*bytes), [bytes] {});  // all consumers share the bytes
    for (const auto& [tail, wake] : std::exchange(waiting_, {})) wake();
  }

  asio::awaitable<absl::Status> Tail(size_t offset, decltype(kTail)::HandlerStream& stream,
                                     grid::RequestContext& context) {
    using Signal = asio::experimental::channel<void(boost::system::error_code)>;
    const auto executor = co_await asio::this_coro::executor;
    const auto signal = std::make_shared<Signal>(executor, 1);
    const auto wake = [executor, signal] {
      asio::post(executor, [signal] { signal->try_send(boost::system::error_code()); });
    };
    context.OnCancel(wake);
    context.OnDrain([&stream, wake] {
      stream.Finish(absl::UnavailableError("the broker drains"));  // also ends a waiting write
      wake();
    });
    const absl::Cleanup leave = [&] {
      const std::lock_guard lock(mutex_);
      waiting_.erase(&stream);
    };
    absl::Status status;
    while (status.ok() && !context.cancelled() && !context.draining()) {
      std::unique_lock lock(mutex_);
      if (offset < records_.size()) {
        const Record record{offset, records_[offset++]};
        lock.unlock();
        status = co_await stream.Write(record);
      } else {
        waiting_[&stream] = wake;
        lock.unlock();
        co_await signal->async_receive(asio::as_tuple(asio::use_awaitable));
      }
    }
    co_return status;
  }

 private:
  std::mutex mutex_;
  std::vector<grid::Attachment> records_;
  std::map<const void*, std::function<void()>> waiting_;
};

TEST(ManualServers, DrainEndsAWaitingAndAPausedConsumer) {
  constexpr size_t kRecords = 80;
  Log log;
  grid::live::DefaultPair pair;
  const auto tail = [&](const size_t& offset, decltype(kTail)::HandlerStream& stream,
                        grid::RequestContext& context) {
    return log.Tail(offset, stream, context);
  };
  ASSERT_TRUE(kTail.Register(*pair.server, tail).ok());
  pair.Connect();
  auto paused = kTail.Open(pair.peer, 0).value(), reading = kTail.Open(pair.peer, 0).value();
  for (size_t offset = 0; offset < kRecords; ++offset) {
    log.Append(std::string(1 << 20, 'x'));
    ASSERT_EQ(reading.ReadBlocking().value().value().value, offset);
  }
  const auto stopped = std::make_shared<std::promise<void>>();
  pair.server->Drain(1h, [stopped] { stopped->set_value(); });
  ASSERT_EQ(stopped->get_future().wait_for(60s), std::future_status::ready);
  EXPECT_EQ(reading.ReadBlocking().status().message(), "the broker drains");
  size_t next = 0;
  const absl::Status ended = paused.ResultsBlocking([&](const Record& record) {
    EXPECT_EQ(record.value, next++);
    return absl::OkStatus();
  });
  EXPECT_EQ(ended.message(), "the broker drains");
  EXPECT_GT(next, 0u);
  EXPECT_LT(next, kRecords);
}

// [sharded-write]
struct Item {
  std::string key, value;
  MSGPACK_DEFINE_MAP(key, value);
};
constexpr grid::SingleHandler<Item, grid::NoPayload> kPut{grid::HandlerId{21}};

// Writes to the key's three owners, and succeeds once two of them have the item.
asio::awaitable<absl::Status> Put(grid::PeerGroup group, Item item) {
  const absl::StatusOr<grid::PeerGroup> owners = group.View(group.Owners(item.key, 3));
  if (!owners.ok()) co_return owners.status();
  const auto copies = co_await owners->Quorum(kPut, item);
  co_return copies.status();
}

// When the members have changed, write these items again. `before`: the owners at the last write.
bool HasNewOwners(const grid::PeerGroup& group, const Item& item,
                  const std::vector<std::string>& before) {
  return group.Owners(item.key, 3) != before;
}
// [sharded-write]

TEST(ManualServers, ItemsReachTheirOwnersBeforeAndAfterAJoin) {
  std::map<std::string, std::map<std::string, std::string>> stores;  // by host
  grid::testing::Cluster cluster({.nodes = 6, .setup = [&](int, grid::Manager& manager) {
                                    const auto put =
                                        [&store = stores[manager.local()]](const Item& item) {
                                          store[item.key] = item.value;
                                          return absl::OkStatus();
                                        };
                                    EXPECT_TRUE(kPut.Register(manager, put).ok());
                                  }});
  ASSERT_TRUE(cluster.StartAll());
  std::vector<std::string> hosts = cluster.manager(0).Peers();
  hosts.push_back(cluster.name(0));
  const grid::PeerGroup group = grid::PeerGroup::Of(cluster.manager(0), hosts).value();
  const grid::PeerGroup before = group.View(cluster.manager(0).Peers()).value();
  size_t moved = 0;
  for (int i = 0; i < 40; ++i) {
    const Item item{std::to_string(i), "value"};
    EXPECT_TRUE(grid::RunTimed(cluster, 5s, Put(before, item)).ok());
    if (HasNewOwners(group, item, before.Owners(item.key, 3)))
      moved += grid::RunTimed(cluster, 5s, Put(group, item)).ok();
    cluster.RunFor(1s);
    for (const std::string& owner : group.Owners(item.key, 3))
      EXPECT_TRUE(stores[owner].contains(item.key));
  }
  EXPECT_GT(moved, 0u);
  EXPECT_EQ(moved, stores[cluster.name(0)].size());
}

}  // namespace
}  // namespace manual_servers_test
