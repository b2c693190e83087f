// Two TLS sessions on the two ends of a pair of sockets.
#include "grid/transport/tls_records.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <link.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <boost/asio/error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "bench/common/make_certificate.h"
#include "grid/testing/random.h"

namespace grid::internal {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

struct Free {
  void operator()(SSL_CTX* context) const { SSL_CTX_free(context); }
};

class TlsRecordsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets_), 0);
    const std::unique_ptr<SSL_CTX, Free> context(SSL_CTX_new(TLS_method()));
    const auto [key, certificate] = bench::MakeCertificate({.name = "server"});
    ASSERT_EQ(SSL_CTX_use_certificate(context.get(), certificate.get()), 1);
    ASSERT_EQ(SSL_CTX_use_PrivateKey(context.get(), key.get()), 1);
    for (int end = 0; end < 2; ++end) {
      sessions_[end] = SSL_new(context.get());
      SSL_set_fd(sessions_[end], sockets_[end]);
      end == 0 ? SSL_set_connect_state(sessions_[end]) : SSL_set_accept_state(sessions_[end]);
    }
    // In turns: the client is done once the server has answered, and the server one step later.
    for (int step = 0; step < 6; ++step) SSL_do_handshake(sessions_[step % 2]);
    ASSERT_TRUE(SSL_is_init_finished(sessions_[0]) && SSL_is_init_finished(sessions_[1]));
    for (int end = 0; end < 2; ++end) ends_[end].emplace(sessions_[end], sockets_[end]);
  }
  ~TlsRecordsTest() override {
    for (const int socket : sockets_) ::close(socket);
  }

  // Sends all of `bytes` from the one end, reads it at the other, and returns it.
  std::string Pass(int from, const std::string& header, const std::string& payload) {
    std::array<asio::const_buffer, 2> left = {asio::buffer(header), asio::buffer(payload)};
    std::string got;
    std::array<uint8_t, 40'000> room;
    while (got.size() < header.size() + payload.size()) {
      error_code ec;
      const size_t size =
          left[0].size() + left[1].size() > 0 ? ends_[from]->Write(left, /*more=*/false, ec) : 0;
      const size_t of_header = std::min(size, left[0].size());
      left[0] += of_header;
      left[1] += size - of_header;
      if (ec) ++blocked_;
      EXPECT_TRUE(!ec || ec == asio::error::would_block) << ec.message();
      const size_t read = ends_[1 - from]->Read(room, ec);
      EXPECT_TRUE(!ec || ec == asio::error::would_block) << ec.message();
      got.append(room.begin(), room.begin() + read);
      if (::testing::Test::HasFailure()) break;
    }
    return got;
  }
  error_code ReadError(int end) {
    std::array<uint8_t, 100> room;
    error_code ec;
    EXPECT_EQ(ends_[end]->Read(room, ec), 0u);
    return ec;
  }

  int sockets_[2] = {-1, -1};
  SSL* sessions_[2] = {};
  std::optional<TlsRecords> ends_[2];
  int blocked_ = 0;
};

std::string RawBytes(size_t size, uint64_t seed) {
  testing::Random random(seed);
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random.Below(256));
  return bytes;
}

TEST_F(TlsRecordsTest, AllSizesArriveAsTheyWereSent) {
  for (const size_t size : {0, 1, 100, 16'369, 16'370, 16'371, 16'384, 32'768, 100'000, 600'000}) {
    for (const int from : {0, 1}) {
      const std::string header = RawBytes(14, 1), payload = RawBytes(size, size);
      ASSERT_TRUE(Pass(from, header, payload) == header + payload) << size;
      ASSERT_TRUE(size == 0 || Pass(from, "", payload) == payload) << size;
    }
  }
  EXPECT_GT(blocked_, 0) << "the sockets took everything at once";
  EXPECT_EQ(ReadError(0), asio::error::would_block);
}

// The session answers by itself, from inside Read.
TEST_F(TlsRecordsTest, KeysChangeInBetween) {
  for (int round = 0; round < 5; ++round) {
    ASSERT_EQ(SSL_key_update(sessions_[0], SSL_KEY_UPDATE_REQUESTED), 1);
    EXPECT_EQ(Pass(0, "h", "there"), "hthere");
    EXPECT_EQ(Pass(1, "h", "and back"), "hand back");
  }
}

TEST_F(TlsRecordsTest, HowItEnds) {
  EXPECT_EQ(SSL_shutdown(sessions_[0]), 0);
  error_code ec;
  const std::array<asio::const_buffer, 2> nothing = {};
  ends_[0]->Write(nothing, /*more=*/false, ec);
  EXPECT_EQ(ReadError(1), asio::error::eof) << "it has said so";
  ::shutdown(sockets_[1], SHUT_WR);
  EXPECT_EQ(ReadError(0), asio::ssl::error::stream_truncated) << "it has not";
  ends_[0]->End();
  EXPECT_EQ(ReadError(0), asio::error::operation_aborted);
  const std::string text = "text";
  const std::array<asio::const_buffer, 1> some = {asio::buffer(text)};
  EXPECT_EQ(ends_[0]->Write(some, /*more=*/false, ec), 0u);
  EXPECT_EQ(ec, asio::error::operation_aborted);
}

// glibc takes these bytes from the stack of every thread, which may have only 16 KiB.
TEST(ThreadStackTest, ThreadLocalVariablesTakeAtMost8KiB) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "a sanitizer has variables of its own";
#endif
  size_t bytes = 0;
  dl_iterate_phdr(
      [](dl_phdr_info* module, size_t, void* sum) {
        for (const auto& segment : std::span(module->dlpi_phdr, module->dlpi_phnum)) {
          if (segment.p_type == PT_TLS) *static_cast<size_t*>(sum) += segment.p_memsz;
        }
        return 0;
      },
      &bytes);
  EXPECT_LE(bytes, 8192u);
}

}  // namespace
}  // namespace grid::internal
