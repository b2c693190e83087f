// The HTTP client: the servers that it trusts under TLS, duplex requests, and the limit on connecting.
#include "grid/transport/http_client.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <string>

#include "grid/testing/virtual_clock.h"
#include "tests/live/raw_socket.h"
#include "tests/live/test_certificates.h"
#include "tests/live/transport_kit.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;

class HttpClientTls : public ::testing::Test {
 protected:
  // A listener with a certificate for `names`; what it answers to a POST does not matter.
  void Listen(const std::string& names) {
    const CertificateFiles files = authority_.Issue("server", names);
    Node::Options options;
    options.tls.certificate_file = files.certificate;
    options.tls.key_file = files.key;
    server_.emplace(options);
    server_->Listen([](ListenRequest& request) { request.tls = true; });
  }

  absl::StatusOr<int> Post(const std::string& host, const TlsOptions& tls) {
    IoThread thread;
    std::unique_ptr<HttpClient> client;
    std::unique_ptr<HttpExchange> exchange;
    std::promise<absl::StatusOr<int>> answered;
    thread.Run([&] {
      auto made = MakeHttpClient(thread.io(), RealClock(), tls);
      ASSERT_TRUE(made.ok()) << made.status();
      client = *std::move(made);
      exchange = client->Post(
          {.origin = "https://" + host + ":" + std::to_string(server_->port()),
           .target = "/nothing",
           .limit = kPatience},
          [](std::string_view) {}, [&](absl::StatusOr<int> code) { answered.set_value(code); });
    });
    const absl::StatusOr<int> code = answered.get_future().get();
    thread.Run([&] {
      exchange = nullptr;
      client = nullptr;
    });
    return code;
  }

  TlsOptions Trusting() const {
    TlsOptions tls;
    tls.ca_file = authority_.ca_file();
    return tls;
  }

  TestCertificates authority_{"authority"};
  std::optional<Node> server_;
};

TEST_F(HttpClientTls, TheRightServer_Answers) {
  Listen("DNS:localhost,IP:127.0.0.1");
  for (const char* host : {"localhost", "127.0.0.1"}) {
    const absl::StatusOr<int> code = Post(host, Trusting());
    ASSERT_TRUE(code.ok()) << code.status();
    EXPECT_EQ(*code, 404);
  }
}

TEST_F(HttpClientTls, CertificateForAnotherHost_IsUnauthenticated_AndNamesTheHost) {
  Listen("DNS:elsewhere.example");
  for (const std::string host : {"localhost", "127.0.0.1"}) {
    const absl::Status status = Post(host, Trusting()).status();
    EXPECT_EQ(status.code(), absl::StatusCode::kUnauthenticated) << status;
    EXPECT_THAT(std::string(status.message()), HasSubstr("not valid for " + host));
  }
  TlsOptions lax = Trusting();
  lax.verify_server = false;
  EXPECT_TRUE(Post("localhost", lax).ok());
}

TEST_F(HttpClientTls, CertificateOfAnotherAuthority_IsUnauthenticated) {
  Listen("DNS:localhost");
  TestCertificates other("other");
  TlsOptions distrusting;
  distrusting.ca_file = other.ca_file();
  const absl::Status status = Post("localhost", distrusting).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kUnauthenticated) << status;
}

TEST(HttpClientResponse, InterimResponsesAndTheirFieldsAreSkipped) {
  RawServer server;
  IoThread thread;
  std::unique_ptr<HttpClient> client;
  std::unique_ptr<HttpExchange> exchange;
  std::string seen;
  std::promise<absl::StatusOr<int>> answered;
  thread.Run([&] {
    client = MakeHttpClient(thread.io(), RealClock(), {}).value();
    exchange = client->Post(
        {.origin = server.url(),
         .target = "/",
         .limit = kPatience,
         .on_field = [&](std::string_view name, std::string_view) { seen += name; }},
        [&](std::string_view part) { seen += part; },
        [&](const absl::StatusOr<int>& code) { answered.set_value(code); });
  });
  RawSocket connection = server.Accept();
  connection.ReadUntil("\r\n\r\n");
  connection.Send(
      "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
      "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}");
  EXPECT_EQ(answered.get_future().get().value_or(0), 200);
  EXPECT_EQ(seen, "Content-Length{}");
  thread.Run([&] {
    exchange = nullptr;
    client = nullptr;
  });
}

TEST(HttpClientDuplex, AChunkIsDroppedBeforeTheResponseAndDuringAnotherWrite) {
  RawServer server;
  IoThread thread;
  std::unique_ptr<HttpClient> client;
  std::unique_ptr<HttpExchange> exchange;
  thread.Run([&] {
    client = MakeHttpClient(thread.io(), RealClock(), {}).value();
    exchange = client->Post(
        {.origin = server.url(),
         .target = "/",
         .body = "first",
         .limit = kPatience,
         .endless = true,
         .duplex = true},
        [&](std::string_view) {
          exchange->Write("second");
          exchange->Write("overlaps");
        },
        [](const absl::StatusOr<int>&) {});
  });
  RawSocket connection = server.Accept();
  connection.ReadUntil("first\r\n");
  thread.Run([&] { exchange->Write("early"); });
  connection.Send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n");
  EXPECT_EQ(connection.ReadUntil("second\r\n"), "6\r\nsecond\r\n");
  thread.Run([&] {
    exchange = nullptr;
    client = nullptr;
  });
  EXPECT_EQ(connection.ReadAll(), "");
}

class HttpClientConnectLimit : public ::testing::Test {
 protected:
  HttpClientConnectLimit() {
    thread_.Run([&] { client_ = MakeHttpClient(thread_.io(), clock_, {}).value(); });
  }
  ~HttpClientConnectLimit() override {
    thread_.Run([&] {
      exchange_ = nullptr;
      client_ = nullptr;
    });
  }

  void Post(const std::string& scheme, bool may_reuse = true) {
    thread_.Run([&] {
      result_ = {};
      exchange_ = client_->Post(
          {.origin = scheme + "://127.0.0.1:" + std::to_string(server_.port()),
           .target = "/",
           .body = "body",
           .limit = std::chrono::hours(1),
           .idempotent = true,
           .connect_limit = std::chrono::seconds(2),
           .may_reuse = may_reuse},
          [](std::string_view) {},
          [&](const absl::StatusOr<int>& code) { result_.set_value(code.status()); });
    });
  }
  // Lets the limit on connecting pass, and returns the result of the exchange.
  absl::Status ResultAfterTheLimit(RawSocket* responder) {
    thread_.Run([&] { clock_->Advance(std::chrono::seconds(3)); });
    if (responder != nullptr) responder->Send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    std::future<absl::Status> result = result_.get_future();
    if (result.wait_for(kPatience) != std::future_status::ready) return absl::UnknownError("none");
    return result.get();
  }
  void ExpectSlowExchangeOn(RawSocket& connection) {
    EXPECT_THAT(connection.ReadUntil("body"), HasSubstr("POST"));
    EXPECT_EQ(ResultAfterTheLimit(&connection), absl::OkStatus());
  }

  RawServer server_;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  IoThread thread_;
  std::unique_ptr<HttpClient> client_;
  std::unique_ptr<HttpExchange> exchange_;
  std::promise<absl::Status> result_;
};

TEST_F(HttpClientConnectLimit, AnIdleConnectionIsUsedUnlessTheRequestForbidsIt) {
  Post("http");
  RawSocket first = server_.Accept();
  ExpectSlowExchangeOn(first);
  Post("http");
  ExpectSlowExchangeOn(first);
  Post("http", /*may_reuse=*/false);
  RawSocket second = server_.Accept();
  ExpectSlowExchangeOn(second);
}

TEST_F(HttpClientConnectLimit, ANewConnectionWhoseHandshakeHangsEndsAtTheLimit) {
  Post("https");
  RawSocket silent = server_.Accept();
  silent.Read(1);
  EXPECT_EQ(ResultAfterTheLimit(nullptr).code(), absl::StatusCode::kDeadlineExceeded);
}

}  // namespace
}  // namespace grid::live
