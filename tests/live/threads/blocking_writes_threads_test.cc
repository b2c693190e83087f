// Blocking writes that don't wait for the I/O thread, mixed with those that do.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <random>
#include <thread>
#include <vector>

#include "grid/manager.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/stream_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/own_address.h"

namespace grid::live {
namespace {

constexpr StreamHandler<int, std::string, std::string> kMixed{HandlerId{9}};
constexpr int kMessages = 3000;

// Mostly small, now and then near the outbox's limit or above it.
std::string NumberedText(int number) {
  return std::to_string(number) +
         std::string(number % 47 == 0 ? 20'000 + 7 * number : number % 300, 'x');
}

absl::Status WriteAll(TypedStream<std::string, std::string>& stream, int seed) {
  std::mt19937 random(seed);
  absl::Status status;
  for (int i = 0; i < kMessages && status.ok(); ++i) {
    status = random() % 50 == 0 ? stream.Write(NumberedText(i), asio::use_future).get()
                                : stream.WriteBlocking(NumberedText(i));
  }
  return status;
}

// Returns how the stream has ended.
absl::Status ReadAll(TypedStream<std::string, std::string>& stream) {
  int count = 0;
  absl::Status status = stream.ResultsBlocking([&](const std::string& message) {
    return message == NumberedText(count++) ? absl::OkStatus()
                                            : absl::DataLossError("out of order");
  });
  return count == kMessages
             ? status
             : absl::DataLossError(absl::StrCat(count, " messages: ", status.ToString()));
}

// With the small limit, the streams also wait for room in the output.
TEST(BlockingWritesThreads, AllMessagesArriveInOrder_AndBeforeTheEnd) {
  for (const size_t output : {size_t{64} << 20, size_t{48} << 10}) {
    Manager server({.local = OwnHost(0), .limits = {.max_output_bytes = output}, .log = NullLog()});
    Manager client({.client = true, .limits = {.max_output_bytes = output}, .log = NullLog()});
    const auto serve = [](int seed, auto& stream, RequestContext&) {
      absl::Status status = ReadAll(stream);
      if (status.ok()) status = WriteAll(stream, seed);
      return status.ok() && seed % 2 == 1 ? absl::AbortedError("at the end") : status;
    };
    ASSERT_TRUE(kMixed.Register(server, serve).ok() && server.StartListening().ok());
    ASSERT_TRUE(client.AddPeer(server.local()).ok() && client.Start().ok());
    std::vector<std::jthread> callers;
    for (int seed = 0; seed < 4; ++seed) {
      callers.emplace_back([&, seed] {
        auto stream =
            kMixed.Open(client.Connection(server.local()), seed, {.wait_for_ready = true}).value();
        EXPECT_EQ(WriteAll(stream, seed), absl::OkStatus());
        stream.CloseSend();
        EXPECT_EQ(ReadAll(stream).message(), seed % 2 == 1 ? "at the end" : "");
      });
    }
  }
}

// Each stream has a loan from before the peer has stopped reading.
TEST(BlockingWritesThreads, ManyStreamsToAFrozenPeerCompleteNoMoreThanTheLinkHolds) {
  constexpr size_t kOutput = 1 << 20, kStreams = 200;
  DefaultPair pair(
      {.sockets = {.receive_buffer_bytes = 16 << 10}},
      {.limits = {.max_output_bytes = kOutput}, .sockets = {.send_buffer_bytes = 16 << 10}});
  const auto serve = [](int, auto& stream, RequestContext&) -> asio::awaitable<absl::Status> {
    EXPECT_EQ((co_await stream.Read()).status(), absl::OkStatus());
    EXPECT_EQ(co_await stream.Write(""), absl::OkStatus());
    co_return co_await stream.Results([](const std::string&) { return absl::OkStatus(); });
  };
  ASSERT_TRUE(kMixed.Register(*pair.server, serve).ok());
  pair.Connect();
  std::vector<TypedStream<std::string, std::string>> streams;
  for (size_t i = 0; i < kStreams; ++i) {
    auto& stream = streams.emplace_back(kMixed.Open(pair.peer, 0).value());
    ASSERT_TRUE(stream.WriteBlocking("").ok() && stream.ReadBlocking().ok());
    ASSERT_TRUE(stream.WriteBlocking("").ok());
  }
  std::promise<void> frozen, thaw;
  internal::CoreAccess::Of(*pair.server)
      ->context()
      .loops->at(0)
      .Post([&, thawed = thaw.get_future()] {
        frozen.set_value();
        thawed.wait();
      });
  frozen.get_future().wait();
  const std::string item(30'000, 'x');
  std::vector<std::future<absl::Status>> writes;
  for (auto& stream : streams) writes.push_back(stream.Write(item, asio::use_future));
  // This completes behind the writes that have completed at once.
  pair.peer.RequestBlocking(HandlerId{10}, {}, {.timeout = std::chrono::milliseconds(50)})
      .IgnoreError();
  const auto completed = std::ranges::count_if(writes, [](const auto& write) {
    return write.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
  thaw.set_value();
  EXPECT_LE(static_cast<size_t>(completed) * item.size(), kOutput);
  for (auto& write : writes) EXPECT_EQ(write.get(), absl::OkStatus());
}

}  // namespace
}  // namespace grid::live
