// A link that was fast, and slows down or stops within a large frame. Real sockets on a virtual clock.
#include "grid/transport/socket_options.h"

#include <gtest/gtest.h>

#include <boost/asio/write.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "grid/testing/virtual_clock.h"
#include "grid/transport/websocket_transport.h"
#include "tests/live/raw_socket.h"

namespace grid::internal {
namespace {

class ReceiveMarkTest : public ::testing::Test, private TransportHandler {
 protected:
  static constexpr size_t kSize = 200'000, kPiece = 10'000;

  ReceiveMarkTest() {
    asio::ip::tcp::acceptor acceptor(io_, {asio::ip::address_v4::loopback(), 0});
    Channel::Socket socket(io_);
    socket.connect(acceptor.local_endpoint());
    acceptor.accept(sender_);
    sender_.set_option(asio::ip::tcp::no_delay(true));
    socket_ = socket.native_handle();
    transport_.emplace(std::make_unique<Channel>(std::move(socket), nullptr),
                       WebSocketRole::kClient, io_, clock_, TransportLimits(), SocketOptions());
    transport_->Start(this);
  }

  bool RunUntil(const std::function<bool()>& holds) {
    while (!holds() && io_.run_one_for(std::chrono::seconds(20)) > 0) continue;
    return holds();
  }
  // Each of these returns whether the handler has noticed the bytes.
  bool Send(const std::string& bytes) {
    asio::async_write(sender_, asio::buffer(bytes), [](auto, auto) {});
    const bool noticed = RunUntil([&, before = reads_] { return reads_ > before; });
    io_.poll();  // the first read after a large frame is short
    return noticed;
  }
  bool BeginFrame() { return Send(live::Frame(0x82, std::string(kPiece, 'x'), false, kSize)); }
  bool EndFrame(size_t rest = kSize - kPiece) {
    asio::async_write(sender_, asio::buffer(filling_, rest), [](auto, auto) {});
    return RunUntil([&, before = messages_] { return messages_ > before; });
  }
  size_t mark() const {
    int value = 0;
    socklen_t size = sizeof(value);
    getsockopt(socket_, SOL_SOCKET, SO_RCVLOWAT, &value, &size);
    return static_cast<size_t>(value);
  }

  asio::io_context io_;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  asio::ip::tcp::socket sender_{io_};
  int reads_ = 0, messages_ = 0;
  bool closed_ = false;

 private:
  void OnMessage(BytesView) override { ++messages_; }
  MessagePlace Place(BytesView, size_t) override { return {.tail = memory_}; }
  void OnPlacedMessage(BytesView, BytesView) override { ++messages_; }
  void OnReadEnd() override { ++reads_; }
  void OnWritten() override {}
  void OnClosed(CloseCause, std::string_view) override { closed_ = true; }

  const std::string filling_ = std::string(kSize, 'x');
  std::vector<uint8_t> memory_ = std::vector<uint8_t>(kSize);
  int socket_ = -1;
  std::optional<WebSocketTransport> transport_;
};

TEST_F(ReceiveMarkTest, CoversTheRestOfAFrameOnlyJustAfterAQuickOne) {
  ASSERT_TRUE(BeginFrame());
  EXPECT_EQ(mark(), 1u);
  ASSERT_TRUE(EndFrame() && BeginFrame());
  EXPECT_EQ(mark(), kSize - kPiece);
  ASSERT_TRUE(EndFrame());
  EXPECT_TRUE(Send(live::Frame(0x82, "small", false)));
  clock_->Advance(ReceiveMark::kQuick);
  ASSERT_TRUE(BeginFrame());
  EXPECT_EQ(mark(), 1u);
}

TEST_F(ReceiveMarkTest, EachByteIsASignOfLifeOnceAFrameIsOverdue) {
  ASSERT_TRUE(BeginFrame() && EndFrame() && BeginFrame());
  ASSERT_GT(mark(), 1u);
  asio::write(sender_, asio::buffer("x", 1));
  const int before = reads_;
  clock_->Advance(ReceiveMark::kQuick);
  EXPECT_TRUE(RunUntil([&] { return reads_ > before; }));
  EXPECT_TRUE(Send("x"));
  ASSERT_TRUE(EndFrame(kSize - kPiece - 2) && BeginFrame());
  EXPECT_EQ(mark(), 1u);
}

TEST_F(ReceiveMarkTest, EndOfTheConnectionWithinAFrameIsNoticedAtOnce) {
  ASSERT_TRUE(BeginFrame() && EndFrame() && BeginFrame());
  ASSERT_GT(mark(), 1u);
  sender_.close();
  EXPECT_TRUE(RunUntil([&] { return closed_; }));
}

}  // namespace
}  // namespace grid::internal
