#include "bench/e2e/grid_wire_echo.h"

#include <cstring>
#include <ctime>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/transport/frame.h"
#include "serialization/codec.h"
#include "serialization/control_payloads.h"
#include "serialization/merged.h"
#include "serialization/message.h"
#include "serialization/messagepack.h"

namespace grid::bench {
namespace {

// It ignores pings, because its requests are signs of life.
class GridWireEcho final : public WireEcho {
 public:
  struct Shared {
    std::string address;
    uint16_t handler = 0;
    Buffer payload;
  };

  GridWireEcho(std::shared_ptr<const Shared> shared, size_t index)
      : shared_(std::move(shared)), index_(index) {}

  void StartHandshake(std::string& out) override {
    absl::StrAppend(&out, "GET /minio/grid/v1 HTTP/1.1\r\nHost: ", shared_->address,
                    "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                    "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n");
  }

  void StartCall(std::string& out) override {
    Append({.mux_id = ++mux_id_,
            .deadline_ms = 60'000,
            .handler = shared_->handler,
            .op = Op::kRequest,
            .flags = kFlagCrc | kFlagEof,
            .payload = shared_->payload.view()},
           out);
  }

  absl::StatusOr<bool> Receive(std::string_view& in, std::string& out) override {
    if (!upgraded_ && in.ends_with("\r\n\r\n") && in.starts_with("HTTP/1.1 101")) {
      upgraded_ = true;
      in = {};
      AppendConnect(out);
    }
    internal::FrameHeader frame;
    while (upgraded_ && internal::ReadFrameHeader(AsBytes(in), &frame) &&
           in.size() - frame.header_size >= frame.length) {
      if (frame.opcode != internal::Opcode::kBinary)
        return absl::UnavailableError("the server has closed a connection");
      const absl::Status status = OnMessage(AsBytes(in.substr(frame.header_size, frame.length)));
      if (!status.ok()) return status;
      in.remove_prefix(frame.header_size + frame.length);
    }
    return std::exchange(completed_, false);
  }

 private:
  static void Append(const Message& message, std::string& out) {
    const size_t begin = out.size(), size = EncodedSize(message);
    out.resize(begin + internal::kMaxFrameHeader + size);
    auto* const frame = reinterpret_cast<uint8_t*>(&out[begin]);
    const size_t header = internal::WriteFrameHeader({.masked = true, .length = size}, frame);
    EncodeMessage(message, frame + header);
    out.resize(begin + header + size);
  }

  void AppendConnect(std::string& out) const {
    ConnectRequest request{.host = absl::StrCat("client-", index_),
                           .time = {.seconds = std::time(nullptr)}};
    std::memcpy(request.id.data(), &index_, sizeof index_);
    // The smaller value of the two ends applies, so this accepts the server's defaults.
    for (const ExtensionName& each : kExtensionNames) request.extensions.*each.value = INT32_MAX;
    request.extensions.zstd = request.extensions.tls = request.extensions.renew = 0;
    Buffer payload;
    Encode(request, &payload);
    Append({.op = Op::kConnect, .payload = payload.view()}, out);
  }

  absl::Status OnMessage(BytesView bytes) {
    Message message;
    BytesView rest;
    if (const DecodeError error = DecodeMessage(bytes, &message, &rest);
        error != DecodeError::kOk) {
      return absl::DataLossError(std::string(DescribeDecodeError(error)));
    }
    absl::Status status;
    if (message.op == Op::kMerged) {
      MergedReader reader(message.seq, rest);
      for (BytesView inner; reader.Next(&inner);) status.Update(OnMessage(inner));
    } else if (message.op == Op::kConnectResponse) {
      ConnectResponse response;
      status = Decode(message.payload, &response);
      completed_ = response.accepted;
      if (!completed_) status.Update(absl::UnavailableError(response.rejected_reason));
    } else if (message.op != Op::kPing) {
      completed_ = message.op == Op::kResponse && message.mux_id == mux_id_ &&
                   (message.flags & kFlagPayloadIsErr) == 0 &&
                   message.payload.size() == shared_->payload.size();
      if (!completed_) {
        status = absl::DataLossError("the response is no echo: " +
                                     std::string(message.payload.begin(), message.payload.end()));
      }
    }
    return status;
  }

  const std::shared_ptr<const Shared> shared_;
  const size_t index_;
  uint64_t mux_id_ = uint64_t{1} << 20;
  bool upgraded_ = false;
  bool completed_ = false;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> ConnectManyToGrid(const Place& place,
                                                          const Workload& workload,
                                                          uint16_t handler) {
  const auto shared = std::make_shared<GridWireEcho::Shared>();
  shared->address = place.address;
  shared->handler = handler;
  const absl::Status status =
      Codec<std::string>::Encode(std::string(workload.size, 'x'), shared->payload);
  if (!status.ok()) return status;
  return ConnectMany(place, workload,
                     [&](size_t index) { return std::make_unique<GridWireEcho>(shared, index); });
}

}  // namespace grid::bench
