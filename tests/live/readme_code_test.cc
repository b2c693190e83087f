// The code that handlers/README.md shows: its blocks "cpp NAME" stand here between the markers [NAME].
#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <iostream>
#include <string>

#include "grid/manager.h"
#include "grid/testing/cluster.h"
#include "grid/testing/probe.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"
#include "tests/unit/docs/markdown.h"

namespace grid::readme_code {
namespace {

using namespace std::chrono_literals;
namespace asio = boost::asio;

// [handlers]
struct Query {
  std::string drive;
  MSGPACK_DEFINE_MAP(drive);
};
struct Disk {
  uint64_t total = 0, free = 0;
  MSGPACK_DEFINE_MAP(total, free);
};
constexpr grid::SingleHandler<Query, Disk> kDisk{grid::HandlerId{10}};
// A Query opens the stream; then the caller sends texts, and receives numbers.
constexpr grid::StreamHandler<Query, std::string, uint64_t> kSizes{grid::HandlerId{11}};

absl::StatusOr<Disk> Stat(const Query& query) {
  if (query.drive != "/d1") return absl::NotFoundError("no drive " + query.drive);
  return Disk{.total = 100, .free = 40};
}

absl::Status Sizes(const Query&, grid::TypedStream<uint64_t, std::string>& stream,
                   grid::RequestContext&) {
  return stream.ResultsBlocking(
      [&](const std::string& text) { return stream.WriteBlocking(text.size()); });
}
// [handlers]

std::string ca_file;  // NOLINT: what the example reads from somewhere
std::string CaFile() { return ca_file; }
std::string ReadToken() { return "secret"; }

// [client]
absl::Status ShowDisk(const std::string& host, const std::string& drive) {
  grid::Manager client({.local = "console",  // any name: a client is no member
                        .client = true,
                        .token = ReadToken(),
                        .tls = {.ca_file = CaFile()}});
  absl::Status status = client.AddPeer(host);  // "https://10.0.0.1:7420"
  status.Update(client.Start());
  if (!status.ok()) return status;

  const absl::StatusOr<Disk> disk =
      kDisk.CallBlocking(client.Connection(host), {.drive = drive},
                         {.timeout = 5s, .wait_for_ready = true, .retry = {.attempts = 3}});
  if (disk.ok()) {
    std::cout << disk->free << " of " << disk->total << " free\n";
  } else if (grid::IsRemote(disk.status())) {
    std::cout << "the handler says: " << disk.status().message() << "\n";
  } else {  // the connection's: IsSafeToRetry tells whether the handler may have run
    std::cout << "no answer: " << disk.status() << "\n";
  }
  return disk.status();
}
// [client]

// [coroutine]
asio::awaitable<absl::Status> ShowSizes(grid::Connection peer) {
  auto stream = kSizes.Open(peer, {.drive = "/d1"}, {.wait_for_ready = true});
  if (!stream.ok()) co_return stream.status();
  for (const char* text : {"one", "three"}) {
    const absl::Status written = co_await stream->Write(text);  // waits for the other end's credit
    if (!written.ok()) co_return written;
  }
  stream->CloseSend();
  co_return co_await stream->Results([](uint64_t size) {
    std::cout << size << "\n";
    return absl::OkStatus();
  });
}
// [coroutine]

// [cancel]
absl::Status AskAndGiveUp(const grid::Connection& peer) {
  asio::cancellation_signal give_up;
  std::future<absl::StatusOr<Disk>> disk =
      kDisk.Call(peer, {.drive = "/d1"}, {.wait_for_ready = true},
                 asio::bind_cancellation_slot(give_up.slot(), asio::use_future));
  give_up.emit(asio::cancellation_type::terminal);  // a handler that runs is told
  return disk.get().status();                       // kCancelled
}
// [cancel]

// [test]
TEST(DiskTest, NamesTheDriveThatIsNotThere) {
  // Two nodes in this thread, on a virtual clock, without sockets.
  grid::testing::Cluster cluster({.setup = [](int, grid::Manager& manager) {
    EXPECT_TRUE(kDisk.Register(manager, Stat).ok());
  }});
  ASSERT_TRUE(cluster.StartAll());

  grid::testing::Probe<absl::StatusOr<Disk>> disk;
  kDisk.Call(cluster.Peer(0, 1), {.drive = "/d9"}, {}, disk.Handler());
  ASSERT_TRUE(cluster.RunUntil([&] { return disk.done(); }, 1s));
  EXPECT_EQ(disk.value().status().message(), "no drive /d9");
}
// [test]

class ReadmeCode : public ::testing::Test {
 protected:
  ReadmeCode() {
    ca_file = authority_.ca_file();
    absl::Status status = kDisk.Register(server_, Stat);
    status.Update(kSizes.Register(server_, Sizes));
    status.Update(server_.Start());
    status.Update(server_.Listen().status());
    EXPECT_TRUE(status.ok()) << status;
  }

  live::TestCertificates authority_{"authority"};
  const live::CertificateFiles files_ = authority_.Issue("node", "IP:127.0.0.1");
  const std::string host_ = live::Names("https").node;
  Manager server_{{.local = host_,
                   .token = "secret",
                   .tls = {.certificate_file = files_.certificate, .key_file = files_.key},
                   .log = NullLog()}};
};

TEST_F(ReadmeCode, IsWhatReadmeShows) {
  const std::string readme = docs::ReadSource("handlers/README.md");
  const std::string here = docs::ReadSource("tests/live/readme_code_test.cc");
  for (const std::string name : {"handlers", "client", "coroutine", "cancel", "test"}) {
    const std::string marker = "\n// [" + name + "]\n";
    const size_t begin = here.find(marker) + marker.size();
    EXPECT_EQ(docs::BlockText(readme, "cpp " + name),
              here.substr(begin, here.find(marker, begin) + 1 - begin));
  }
}

TEST_F(ReadmeCode, DoesWhatItSays) {
  EXPECT_TRUE(ShowDisk(host_, "/d1").ok());
  EXPECT_EQ(ShowDisk(host_, "/d2").message(), "no drive /d2");

  asio::io_context io;  // outlives the threads that post to it
  Manager client({.local = "client",
                  .client = true,
                  .token = "secret",
                  .tls = {.ca_file = CaFile()},
                  .log = NullLog()});
  ASSERT_TRUE(client.AddPeer(host_).ok());
  ASSERT_TRUE(client.Start().ok());
  const Connection peer = client.Connection(host_);
  EXPECT_EQ(AskAndGiveUp(peer).code(), absl::StatusCode::kCancelled);
  std::future<absl::Status> shown = asio::co_spawn(io, ShowSizes(peer), asio::use_future);
  io.run();
  EXPECT_TRUE(shown.get().ok());
}

}  // namespace
}  // namespace grid::readme_code
