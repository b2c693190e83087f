// Unix sockets, and the source address of connections.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <filesystem>
#include <fstream>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "tests/live/own_address.h"
#include "tests/live/test_certificates.h"
#include "tests/temp_dir.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// Returns the caller's address and subject, and then the request.
constexpr SingleHandler<std::string, std::string> kFromWhere{HandlerId{9}};

class TransportAddressesTest : public ::testing::Test {
 protected:
  static absl::Status Serve(Manager& server, const std::string& address = {}) {
    absl::Status status =
        kFromWhere.Register(server, [](const std::string& text, RequestContext& context) {
          return context.caller().address + " " + context.caller().tls_subject + text;
        });
    status.Update(server.StartListening(address).status());
    return status;
  }
  static std::string Ask(Manager& client, const std::string& host, const std::string& text = {}) {
    const auto reply =
        kFromWhere.CallBlocking(client.Connection(host), text,
                                {.timeout = std::chrono::seconds(20), .wait_for_ready = true});
    return reply.value_or(reply.status().ToString());
  }

  test::TempDir folder_;
  const std::string path_ = folder_.File("a.sock"), socket_ = "unix:" + path_;
};

TEST_F(TransportAddressesTest, MembersWithUnixSocketsAsNames) {
  const std::string other = "unix://" + folder_.File("b.sock");
  Manager a({.local = socket_, .log = NullLog()}), b({.local = other, .log = NullLog()});
  ASSERT_TRUE(a.AddPeer(other).ok() && b.AddPeer(socket_).ok());
  ASSERT_TRUE(Serve(a).ok() && Serve(b).ok());
  EXPECT_THAT(Ask(a, other), StartsWith("unix:pid=" + std::to_string(getpid())));
  const std::string large(8 << 20, 'x');
  EXPECT_TRUE(Ask(b, socket_, large).ends_with(large));
  a.Stop();
  EXPECT_FALSE(std::filesystem::exists(path_));
}

TEST_F(TransportAddressesTest, MutualTlsOverAUnixSocket_VerifiesTheName) {
  TestCertificates pki("authority");
  const CertificateFiles own = pki.Issue("server", "DNS:store.invalid"),
                         theirs = pki.Issue("alice", "DNS:alice.invalid");
  Manager server({.local = "https://store.invalid",
                  .tls = {own.certificate, own.key, pki.ca_file(), true},
                  .log = NullLog()});
  ASSERT_TRUE(Serve(server, socket_).ok());
  Manager client(
      {.client = true, .tls = {theirs.certificate, theirs.key, pki.ca_file()}, .log = NullLog()});
  EXPECT_TRUE(absl::IsInvalidArgument(client.AddPeer(server.local(), "somewhere")));
  ASSERT_TRUE(client.AddPeer(server.local(), socket_).ok() && client.Start().ok());
  EXPECT_THAT(Ask(client, server.local()), HasSubstr(" CN=alice"));

  Manager plaintext({.local = "unix:" + folder_.File("b.sock"),
                     .tls = {own.certificate, own.key},
                     .log = NullLog()});
  EXPECT_TRUE(absl::IsInvalidArgument(Serve(plaintext)));
}

TEST_F(TransportAddressesTest, OnlyAnAbandonedSocketIsReplaced) {
  const auto listen = [](const std::string& name) {
    Manager server({.local = name, .log = NullLog()});
    return std::string(Serve(server).message());
  };
  std::ofstream(path_) << "precious";
  EXPECT_THAT(listen(socket_), HasSubstr("in use"));
  EXPECT_EQ(std::filesystem::file_size(path_), 8u);
  std::filesystem::remove(path_);

  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  path_.copy(address.sun_path, sizeof(address.sun_path) - 1);
  const int crashed = socket(AF_UNIX, SOCK_STREAM, 0);
  ASSERT_EQ(bind(crashed, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
  close(crashed);
  Manager server({.local = socket_, .log = NullLog()});
  ASSERT_TRUE(Serve(server).ok());
  EXPECT_THAT(listen(socket_), HasSubstr("in use"));
  EXPECT_TRUE(std::filesystem::exists(path_));

  EXPECT_THAT(listen("unix:/" + std::string(107, 'p')), HasSubstr("at most 107 bytes"));
  EXPECT_THAT(listen("unix://relative"), HasSubstr("must be absolute"));
}

TEST_F(TransportAddressesTest, ConnectionsComeFromTheSourceAddress) {
  Manager server({.local = OwnHost(0), .log = NullLog()});
  ASSERT_TRUE(Serve(server).ok());
  Manager client({.client = true, .sockets = {.source_address = "127.0.0.77"}, .log = NullLog()});
  ASSERT_TRUE(client.AddPeer(server.local()).ok() && client.Start().ok());
  EXPECT_THAT(Ask(client, server.local()), StartsWith("127.0.0.77:"));

  Manager wrong({.client = true, .sockets = {.source_address = "eth0"}, .log = NullLog()});
  EXPECT_THAT(std::string(wrong.Start().message()),
              HasSubstr("source_address must be an IP address"));
}

}  // namespace
}  // namespace grid::live
