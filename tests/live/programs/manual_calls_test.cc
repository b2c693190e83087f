// The examples of the manual's pages on the RPC core. A block "cpp NAME" in grid/docs/ equals the
// lines between the two markers of that name here.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "grid/manager.h"
#include "grid/peer_group.h"
#include "grid/testing/cluster.h"
#include "grid/testing/probe.h"
#include "handlers/reused.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "serialization/attachment.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

// [sent-as]
template <>
struct grid::SentAs<boost::asio::ip::address> {
  using Type = std::string;
  static Type To(const boost::asio::ip::address& address) { return address.to_string(); }
  static absl::Status From(const Type& text, boost::asio::ip::address& address) {
    boost::system::error_code error;
    address = boost::asio::ip::make_address(text, error);
    return error ? absl::InvalidArgumentError("not an IP address") : absl::OkStatus();
  }
};
// [sent-as]

namespace grid::manual_calls {
namespace {

using namespace std::chrono_literals;
namespace asio = boost::asio;

// [call-handler]
struct Query {
  std::string drive;
  MSGPACK_DEFINE_MAP(drive);
};
struct Disk {
  uint64_t total = 0, free = 0;
  MSGPACK_DEFINE_MAP(total, free);
};
constexpr grid::SingleHandler<Query, Disk> kDisk{grid::HandlerId{10}};

// The server calls kDisk.Register(manager, Stat).
absl::StatusOr<Disk> Stat(const Query& query) {
  if (query.drive != "/d1") return absl::NotFoundError("no drive " + query.drive);
  return Disk{.total = 100, .free = 40};
}
// [call-handler]

// [handler-limits]
// At most 4 calls run at a time on each of the two disks, and at most 100 wait for each.
absl::Status ServeDisks(grid::Manager& manager) {
  return kDisk.Register(
      manager, Stat,
      {.subroutes = {"disk1", "disk2"}, .limits = {.max_concurrent = 4, .max_queued = 100}});
}
// [handler-limits]

// [call-with-retries]
absl::Status ShowDisk(const grid::Connection& peer, const std::string& drive) {
  const absl::StatusOr<Disk> disk = kDisk.CallBlocking(
      peer, {.drive = drive}, {.timeout = 5s, .wait_for_ready = true, .retry = {.attempts = 3}});
  if (disk.ok()) {
    std::cout << disk->free << " of " << disk->total << " free\n";
  } else if (grid::IsSafeToRetry(disk.status())) {
    std::cout << "the handler did not run: " << disk.status() << "\n";
  } else {
    std::cout << "the handler ran, or may have run: " << disk.status() << "\n";
  }
  return disk.status();
}
// [call-with-retries]

// [call-cancel]
absl::Status CallAndCancel(const grid::Connection& peer) {
  asio::cancellation_signal cancel;
  std::future<absl::StatusOr<Disk>> disk =
      kDisk.Call(peer, {.drive = "/d1"}, {.wait_for_ready = true},
                 asio::bind_cancellation_slot(cancel.slot(), asio::use_future));
  cancel.emit(asio::cancellation_type::terminal);
  return disk.get().status();  // kCancelled, unless the response came first
}
// [call-cancel]

// [call-a-client]
constexpr grid::SingleHandler<Query, Disk> kCheckIn{grid::HandlerId{12}};

// A client calls kCheckIn, and the server calls the kDisk that this client has registered.
absl::Status ServeCheckIn(grid::Manager& server) {
  return kCheckIn.Register(server, [&server](const Query& query, grid::RequestContext& context) {
    return kDisk.CallBlocking(server.Connection(context.caller().host), query);
  });
}
// [call-a-client]

// [stream-handler]
// A prefix opens the stream. The caller then sends strings, and receives numbers.
constexpr grid::StreamHandler<std::string, std::string, uint64_t> kSizes{grid::HandlerId{11}};

// The server calls kSizes.Register(manager, Sizes).
absl::Status Sizes(const std::string& prefix, grid::TypedStream<uint64_t, std::string>& stream,
                   grid::RequestContext&) {
  return stream.ResultsBlocking(
      [&](const std::string& text) { return stream.WriteBlocking(prefix.size() + text.size()); });
}
// [stream-handler]

// [stream-caller]
asio::awaitable<absl::Status> ShowSizes(grid::Connection peer) {
  auto stream = kSizes.Open(peer, "/d1/", {.wait_for_ready = true});
  if (!stream.ok()) co_return stream.status();
  for (const char* text : {"one", "three"}) {
    const absl::Status written = co_await stream->Write(text);  // waits while the window is full
    if (!written.ok()) co_return written;
  }
  stream->CloseSend();
  co_return co_await stream->Results([](uint64_t size) {
    std::cout << size << "\n";
    return absl::OkStatus();
  });
}
// [stream-caller]

enum class State { kOnline, kHealing };

struct Drive {
  State state = State::kOnline;
  std::vector<std::string> buckets = {};
  std::optional<uint64_t> quota = {};
  MSGPACK_DEFINE_MAP(state, buckets, quota);
};

// Typed handlers make these two calls for you.
absl::Status EncodeAndDecode(const Drive& drive, Drive& copy) {
  grid::Buffer bytes;
  const absl::Status encoded = grid::Encode(drive, bytes);
  return encoded.ok() ? grid::Decode(bytes.view(), copy) : encoded;
}

// [test-a-handler]
TEST(DiskTest, NamesTheMissingDrive) {
  // Two nodes on a virtual clock, without sockets.
  grid::testing::Cluster cluster({.setup = [](int, grid::Manager& manager) {
    EXPECT_TRUE(kDisk.Register(manager, Stat).ok());
  }});
  ASSERT_TRUE(cluster.StartAll());

  grid::testing::Probe<absl::StatusOr<Disk>> disk;
  kDisk.Call(cluster.Peer(0, 1), {.drive = "/d9"}, {}, disk.Handler());
  ASSERT_TRUE(cluster.RunUntil([&] { return disk.done(); }, 1s));
  EXPECT_EQ(disk.value().status().message(), "no drive /d9");
}
// [test-a-handler]

TEST(ManualValues, SurviveEncoding) {
  Drive copy;
  ASSERT_TRUE(EncodeAndDecode({.state = State::kHealing, .buckets = {"photos"}}, copy).ok());
  EXPECT_EQ(copy.state, State::kHealing);
  EXPECT_EQ(copy.buckets, std::vector<std::string>{"photos"});
  EXPECT_FALSE(copy.quota.has_value());
}

class ManualCalls : public ::testing::Test {
 protected:
  ManualCalls() {
    absl::Status status = kDisk.Register(server_, Stat);
    status.Update(kSizes.Register(server_, Sizes));
    status.Update(ServeCheckIn(server_));
    status.Update(server_.StartListening().status());
    status.Update(client_.AddPeer(host_));
    EXPECT_TRUE(status.ok()) << status;
  }

  Connection Connect() {
    EXPECT_TRUE(client_.Start().ok());
    return client_.Connection(host_);
  }

  asio::io_context io_;  // outlives the threads that post to it
  const std::string host_ = live::Names().node;
  Manager server_{{.local = host_, .log = NullLog()}};
  Manager client_{{.local = "console", .client = true, .log = NullLog()}};
};

TEST_F(ManualCalls, HandlerLimits) {
  ASSERT_TRUE(ServeDisks(server_).ok());
  EXPECT_TRUE(
      kDisk.CallBlocking(Connect().Subroute("disk2"), {"/d1"}, {.wait_for_ready = true}).ok());
  const ManagerStats stats = server_.Stats();
  ASSERT_EQ(stats.served.size(), 1u);
  EXPECT_EQ(stats.served[0].subroute, "disk2");
  EXPECT_EQ(stats.served[0].concurrency_limit, 4u);
}

TEST_F(ManualCalls, HandlersErrorIsNotSafeToRetry) {
  const Connection peer = Connect();
  EXPECT_TRUE(ShowDisk(peer, "/d1").ok());
  const absl::Status missing = ShowDisk(peer, "/d2");
  EXPECT_EQ(missing.message(), "no drive /d2");
  EXPECT_EQ(DeliveryOf(missing), Delivery::kExecuted);
}

TEST_F(ManualCalls, CallIsCancelled) {
  server_.Stop();  // so that no response can come first
  EXPECT_EQ(CallAndCancel(Connect()).code(), absl::StatusCode::kCancelled);
}

TEST_F(ManualCalls, ServerCallsItsClient) {
  ASSERT_TRUE(kDisk.Register(client_, [](const Query&) { return Disk{.total = 7}; }).ok());
  const absl::StatusOr<Disk> disk =
      kCheckIn.CallBlocking(Connect(), {.drive = "/d1"}, {.wait_for_ready = true});
  ASSERT_TRUE(disk.ok()) << disk.status();
  EXPECT_EQ(disk->total, 7u);
}

TEST_F(ManualCalls, StreamCarriesBothDirections) {
  std::future<absl::Status> shown = asio::co_spawn(io_, ShowSizes(Connect()), asio::use_future);
  io_.run();
  EXPECT_TRUE(shown.get().ok());
}

using Drives = std::vector<Drive>;
constexpr grid::SingleHandler<grid::NoPayload, grid::Reused<Drives>> kDrives{grid::HandlerId{40}};

absl::Status ServeDrives(grid::Manager& manager, const Drives& drives) {
  return kDrives.Register(manager, [drives](grid::NoPayload) {
    return grid::Reused<Drives>(drives);  // copies into the memory of an earlier response
  });
}

absl::StatusOr<size_t> CountDrives(const grid::Connection& peer) {
  const auto response = kDrives.CallBlocking(peer, {}, {.wait_for_ready = true});
  if (!response.ok()) return response.status();
  const Drives& drives = **response;
  return drives.size();
}

TEST_F(ManualCalls, ReusedResponseArrives) {
  ASSERT_TRUE(ServeDrives(server_, Drives(3)).ok());
  const Connection peer = Connect();
  for (int i = 0; i < 3; ++i) EXPECT_EQ(CountDrives(peer).value_or(0), 3u);
}

// [attachment-put]
// The request has the name of a block, with its bytes attached. The response is their number.
using Block = grid::WithAttachment<std::string>;
constexpr grid::SingleHandler<Block, uint64_t> kPut{grid::HandlerId{20}};

// The server calls kPut.Register(manager, Put).
uint64_t Put(const Block& block) {
  return block.attachment.size();  // a store would pass block.attachment.data() to pwrite
}

absl::StatusOr<uint64_t> PutBlock(const grid::Connection& peer,
                                  const std::shared_ptr<const std::string>& bytes) {
  // The release callback owns the bytes, because the library may need them after a failed call.
  const grid::Attachment attachment(grid::AsBytes(*bytes), [bytes] {});
  return kPut.CallBlocking(peer, {"block-7", attachment}, {.wait_for_ready = true});
}
// [attachment-put]

TEST_F(ManualCalls, AttachmentArrivesAndIsReleased) {
  ASSERT_TRUE(kPut.Register(server_, Put).ok());
  const auto bytes = std::make_shared<const std::string>(size_t{1} << 20, 'x');
  const absl::StatusOr<uint64_t> size = PutBlock(Connect(), bytes);
  ASSERT_TRUE(size.ok()) << size.status();
  EXPECT_EQ(*size, bytes->size());
  EXPECT_TRUE(live::WaitUntil([&] { return bytes.use_count() == 1; }));
}

// [group-all]
// Adds up the free space of the peers that respond within 5 s.
uint64_t FreeSpace(const grid::PeerGroup& group) {
  auto results = group.All(kDisk, {.drive = "/d1"}, {.timeout = 5s, .wait_for_ready = true});
  uint64_t sum = 0;
  while (const auto result = results.NextBlocking()) {
    if (result->response.ok()) {
      sum += result->response->free;
    } else {
      std::cout << result->peer << " has failed: " << result->response.status() << "\n";
    }
  }
  return sum;
}
// [group-all]

// Asks one replica, and a second one if the first has not responded after 5 ms.
absl::StatusOr<Disk> StatAnyReplica(const grid::PeerGroup& replicas) {
  const grid::AnyPeer hedged = replicas.Hedged({.percentile = 0, .delay = 5ms});
  return kDisk.CallBlocking(hedged, {.drive = "/d1"}, {.timeout = 5s});
}

class ManualGroups : public ManualCalls {
 protected:
  void SetUp() override {
    ASSERT_TRUE(kDisk.Register(second_, Stat).ok());
    ASSERT_TRUE(second_.StartListening().ok());
    ASSERT_TRUE(group_.ok()) << group_.status();
    ASSERT_TRUE(client_.Start().ok());
    for (const std::string& peer : group_->Peers()) {
      ASSERT_TRUE(live::WaitUntil(
          [&] { return client_.Connection(peer).state() == ConnectionState::kConnected; }));
    }
  }

  const std::string second_host_ = live::Names().node;
  Manager second_{{.local = second_host_, .log = NullLog()}};
  const absl::StatusOr<PeerGroup> group_ = PeerGroup::Of(client_, {host_, second_host_});
};

TEST_F(ManualGroups, AllReachesEveryPeer) { EXPECT_EQ(FreeSpace(*group_), 80u); }

TEST_F(ManualGroups, AHedgePassesAPeerThatHangs) {
  std::promise<void> test_ends;  // its destructor releases the handler
  const auto first_hangs = [calls = std::make_shared<std::atomic<int>>(0),
                            ended = test_ends.get_future().share()](const Query& query) {
    if (++*calls == 1) ended.wait();
    return Stat(query);
  };
  for (Manager* replica : {&server_, &second_}) {
    ASSERT_TRUE(kDisk.Register(*replica, first_hangs, {.subroute = "slow"}).ok());
  }
  const absl::StatusOr<Disk> disk = StatAnyReplica(group_->Subroute("slow"));
  ASSERT_TRUE(disk.ok()) << disk.status();
  EXPECT_EQ(disk->free, 40u);
}

TEST(ManualSecurity, ServerDemandsClientCertificates) {
  live::TestCertificates authority("authority");
  const std::string ca_file = authority.ca_file(), token = "secret";
  const live::CertificateFiles server_files = authority.Issue("node", "IP:127.0.0.1");
  const live::CertificateFiles alice_files = authority.Issue("alice", "");
  const std::string url = live::Names("https").node;

  constexpr grid::SingleHandler<std::string, std::string> kGreet{grid::HandlerId{13}};

  grid::Manager server({.local = url,  // must be https, such as "https://10.0.0.1:7420"
                        .token = token,
                        .tls = {.certificate_file = server_files.certificate,
                                .key_file = server_files.key,
                                .ca_file = ca_file,  // the CA that signs client certificates
                                .require_client_certificate = true}});
  absl::Status status =
      kGreet.Register(server, [](const std::string& word, grid::RequestContext& context) {
        return word + " " + context.caller().tls_subject;
      });
  status.Update(server.StartListening().status());

  grid::Manager client({.local = "alice-1",
                        .client = true,
                        .token = token,
                        .tls = {.certificate_file = alice_files.certificate,
                                .key_file = alice_files.key,
                                .ca_file = ca_file}});  // the CA that signs the server's
  status.Update(client.AddPeer(url));
  status.Update(client.Start());
  const absl::StatusOr<std::string> greeting =  // "hello CN=alice,O=Grid Test"
      kGreet.CallBlocking(client.Connection(url), "hello", {.wait_for_ready = true});
  ASSERT_TRUE(status.ok()) << status;
  ASSERT_TRUE(greeting.ok()) << greeting.status();
  EXPECT_EQ(*greeting, "hello CN=alice,O=Grid Test");

  Manager stranger({.local = "stranger",
                    .client = true,
                    .token = token,
                    .tls = {.ca_file = ca_file},
                    .log = NullLog()});
  ASSERT_TRUE(stranger.AddPeer(url).ok());
  ASSERT_TRUE(stranger.Start().ok());
  EXPECT_TRUE(live::WaitUntil([&] { return server.Stats().refused.contains("tls"); }));
  EXPECT_FALSE(kGreet.CallBlocking(stranger.Connection(url), "hello").ok());
}

TEST(ManualSerializationTest, AForeignTypeIsSentAsText) {
  Buffer bytes, text, wrong;
  ASSERT_TRUE(Codec<asio::ip::address>::Encode(asio::ip::make_address("::1"), bytes).ok());
  ASSERT_TRUE(Codec<std::string>::Encode("::1", text).ok());
  ASSERT_TRUE(Codec<std::string>::Encode("::x", wrong).ok());
  EXPECT_EQ(AsText(bytes.view()), AsText(text.view()));
  asio::ip::address address;
  EXPECT_TRUE(MessagePackCodec<asio::ip::address>::Decode(bytes.view(), address, {}).ok());
  EXPECT_EQ(address.to_string(), "::1");
  EXPECT_FALSE(MessagePackCodec<asio::ip::address>::Decode(wrong.view(), address, {}).ok());
}

}  // namespace
}  // namespace grid::manual_calls
