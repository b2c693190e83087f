// Reaching a host by its name: names with several addresses, and name servers that say nothing. The
// system's look-up is replaced here for names of the test's own.
#include <dlfcn.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netdb.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <atomic>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_future.hpp>
#include <future>
#include <string>
#include <string_view>

#include "grid/transport/tcp_connector.h"
#include "tests/live/transport_kit.h"
#include "tests/sanitized.h"

namespace {

// What the name server of "silent.test" waits for.
std::promise<void>& NameServer() {
  static std::promise<void> speaks;
  return speaks;
}

// A connection to this port also gets it as its source, as Linux may choose by chance.
std::atomic<uint16_t> self_connecting_port{0};

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those are reserved.
extern "C" int connect(int socket, const sockaddr* address, socklen_t size) {
  static const auto system = reinterpret_cast<decltype(&connect)>(dlsym(RTLD_NEXT, "connect"));
  if (address->sa_family == AF_INET && self_connecting_port != 0 &&
      ntohs(reinterpret_cast<const sockaddr_in*>(address)->sin_port) == self_connecting_port) {
    EXPECT_EQ(bind(socket, address, size), 0);
  }
  return system(socket, address, size);
}

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those are reserved.
extern "C" int getaddrinfo(const char* node, const char* service, const addrinfo* hints,
                           addrinfo** found) {
  static const auto system =
      reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  const std::string_view name = node == nullptr ? "" : node;
  if (name == "silent.test") {
    static const std::shared_future<void> speaks = NameServer().get_future().share();
    speaks.wait();
    return EAI_AGAIN;
  }
  if (name != "two.test") return system(node, service, hints, found);
  addrinfo* second = nullptr;
  if (const int failed = system("127.0.0.1", service, hints, &second)) return failed;
  if (const int failed = system("127.0.0.2", service, hints, found)) return failed;
  addrinfo* last = *found;
  while (last->ai_next != nullptr) last = last->ai_next;
  last->ai_next = second;
  return 0;
}

namespace grid::live {
namespace {

using asio::ip::tcp;
using internal::TcpConnector;
using Connected = absl::StatusOr<internal::Channel::Socket>;

class ConnectingTest : public ::testing::Test {
 protected:
  // Made and destroyed on its thread.
  std::unique_ptr<TcpConnector> Make(const SocketOptions& options = {}) {
    return thread_.Run([this, &options] {
      return std::make_unique<TcpConnector>(thread_.io(), *RealClock(), options);
    });
  }
  void Destroy(std::unique_ptr<TcpConnector> connector) {
    thread_.Run([&connector] { connector.reset(); });
  }
  std::future<std::string> Connect(TcpConnector& connector, const std::string& host) {
    return asio::co_spawn(thread_.io(), Reach(connector, host, port_), asio::use_future);
  }

 private:
  static asio::awaitable<std::string> Reach(TcpConnector& connector, std::string host,
                                            uint16_t port) {
    const Connected connected = co_await connector.Connect(std::move(host), port);
    co_return connected.ok() ? connected->remote_endpoint().address().to_string()
                             : connected.status().ToString();
  }

 protected:
  asio::io_context io_;
  tcp::acceptor acceptor_{io_, tcp::endpoint(asio::ip::make_address("127.0.0.1"), 0)};
  const uint16_t port_ = acceptor_.local_endpoint().port();
  IoThread thread_;
};

TEST_F(ConnectingTest, TheNextAddressIsTried) {
  auto connector = Make();
  EXPECT_EQ(Connect(*connector, "two.test").get(), "127.0.0.1");
  Destroy(std::move(connector));
}

TEST_F(ConnectingTest, ASilentNameServerHoldsUpNobodyElse) {
  auto silent = Make();
  auto other = Make();
  std::future<std::string> waits = Connect(*silent, "silent.test");
  EXPECT_EQ(Connect(*other, "two.test").get(), "127.0.0.1");
  EXPECT_NE(waits.wait_for(std::chrono::seconds(0)), std::future_status::ready);
  thread_.Run([&silent] { silent->Cancel(); });
  EXPECT_THAT(waits.get(), ::testing::HasSubstr("the lookup was cancelled"));
  NameServer().set_value();
  Destroy(std::move(silent));
  Destroy(std::move(other));
}

TEST_F(ConnectingTest, ASourceAddressOfAnotherFamilyFailsTheAttempt) {
  auto connector = Make({.source_address = "::1"});
  EXPECT_EQ(Connect(*connector, "127.0.0.1").get(),
            "UNAVAILABLE: connecting: the host has no address of the family of source_address");
  Destroy(std::move(connector));
}

TEST_F(ConnectingTest, AConnectionToItselfIsRefused_AndLeavesThePortFree) {
  const tcp::endpoint endpoint = acceptor_.local_endpoint();
  acceptor_.close();
  self_connecting_port = port_;
  auto connector = Make();
  EXPECT_THAT(Connect(*connector, "127.0.0.1").get(), ::testing::HasSubstr("refused"));
  self_connecting_port = 0;
  Destroy(std::move(connector));
  EXPECT_NO_THROW(tcp::acceptor(io_, endpoint));
}

TEST_F(ConnectingTest, RunningOutOfDescriptorsFailsTheAttempt) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer needs descriptors for its own checks";
  auto first = Make(), second = Make();
  // Asio opens its own descriptors with the first socket.
  EXPECT_EQ(Connect(*first, "127.0.0.1").get(), "127.0.0.1");
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  const rlimit none{.rlim_cur = 0, .rlim_max = before.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &none), 0);
  const std::string outcome = Connect(*second, "127.0.0.1").get();
  EXPECT_EQ(::setrlimit(RLIMIT_NOFILE, &before), 0);
  EXPECT_EQ(outcome, "UNAVAILABLE: connecting: Too many open files");
  EXPECT_FALSE(second->found_no_listener());
  Destroy(std::move(first));
  Destroy(std::move(second));
}

TEST(TakingTurns, BeginsWithTheFirstOnesKind) {
  const auto address = [](const char* text) { return asio::ip::make_address(text); };
  const auto a = address("::1"), b = address("::2"), c = address("10.0.0.1"),
             d = address("10.0.0.2"), e = address("10.0.0.3");
  EXPECT_THAT(internal::TakingTurns({a, b, c, d, e}), ::testing::ElementsAre(a, c, b, d, e));
  EXPECT_THAT(internal::TakingTurns({c, a, b}), ::testing::ElementsAre(c, a, b));
  EXPECT_TRUE(internal::TakingTurns({}).empty());
}

}  // namespace
}  // namespace grid::live
