// gRPC's protocol for the client of many_connections.h: unary calls in frames of HTTP/2 (RFC 9113).
// It ignores the server's flow control windows, which one small call at a time never exhausts.
#ifndef GRID_BENCH_PEERS_GRPC_WIRE_ECHO_H_
#define GRID_BENCH_PEERS_GRPC_WIRE_ECHO_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "bench/common/many_connections.h"
#include "bench/peers/grpc_client.h"

namespace grid::bench {

class GrpcWireEcho final : public WireEcho {
 public:
  explicit GrpcWireEcho(size_t size)
      : message_('\0' + BigEndian(size, 4) + std::string(size, 'x')) {}

  void StartHandshake(std::string& out) override {
    out += "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    Append(kSettings, 0, 0, "", out);
    Append(kWindowUpdate, 0, 0, BigEndian(INT32_MAX - UINT16_MAX, 4), out);
  }

  void StartCall(std::string& out) override {
    const size_t stream = 2 * calls_++ + 1;
    Append(kHeaders, kEndHeaders, stream, stream == 1 ? FirstHeaders() : kIndexedHeaders, out);
    Append(kData, kEndStream, stream, message_, out);
  }

  absl::StatusOr<bool> Receive(std::string_view& in, std::string& out) override {
    constexpr size_t kFrameHeader = 9;
    bool completed = false;
    while (in.size() >= kFrameHeader) {
      const auto byte = [&](size_t at) -> size_t { return static_cast<uint8_t>(in[at]); };
      const size_t length = byte(0) << 16 | byte(1) << 8 | byte(2), type = byte(3), flags = byte(4);
      if (in.size() < kFrameHeader + length) break;
      const std::string_view payload = in.substr(kFrameHeader, length);
      in.remove_prefix(kFrameHeader + length);
      if (type == kData) {
        received_ += length;
      } else if (type == kHeaders && (flags & kEndStream) != 0) {
        completed = std::exchange(received_, 0) == message_.size();
        if (!completed) return absl::DataLossError("the response is no echo");
      } else if (type == kSettings && (flags & kAck) != 0) {
        completed = true;
      } else if (type == kSettings || type == kPing) {
        Append(type, kAck, 0, type == kPing ? payload : "", out);
      } else if (type == kGoAway || (type == kReset && payload != BigEndian(0, 4))) {
        return absl::UnavailableError("the server has reset a call or a connection");
      }
    }
    return completed;
  }

 private:
  static constexpr size_t kData = 0, kHeaders = 1, kReset = 3, kSettings = 4, kPing = 6,
                          kGoAway = 7, kWindowUpdate = 8;
  static constexpr size_t kEndStream = 1, kAck = 1, kEndHeaders = 4;

  // HPACK (RFC 7541): POST and http, then :path, :authority, content-type and te. The first call adds
  // those four to the server's table, and later calls refer to them.
  static constexpr char kIndexedHeaders[] = "\x83\x86\xc1\xc0\xbf\xbe";
  static std::string FirstHeaders() {
    const auto literal = [](const std::string& text) { return BigEndian(text.size(), 1) + text; };
    return "\x83\x86\x44" + literal(kGrpcEcho) + '\x41' + literal("localhost") + '\x5f' +
           literal("application/grpc") + '\x40' + literal("te") + literal("trailers");
  }

  static std::string BigEndian(size_t value, int bytes) {
    std::string out;
    while (bytes-- > 0) out += static_cast<char>(value >> (8 * bytes));
    return out;
  }

  static void Append(size_t type, size_t flags, size_t stream, std::string_view payload,
                     std::string& out) {
    out += BigEndian(payload.size() << 16 | type << 8 | flags, 5);
    out += BigEndian(stream, 4);
    out += payload;
  }

  const std::string message_;  // with gRPC's prefix: not compressed, and the size
  size_t calls_ = 0;
  size_t received_ = 0;  // bytes of the present response
};

}  // namespace grid::bench

#endif  // GRID_BENCH_PEERS_GRPC_WIRE_ECHO_H_
