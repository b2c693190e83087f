// WebSocketTransport: a Transport over a Channel on which the dialler or the listener has done the
// HTTP upgrade. Reads and writes the frames itself: several messages with one system call, each
// read where it arrived and written from where it was encoded.
//
// Each write is attempted at once. The kernel usually accepts all of it, so the next batch can
// follow in the same event. Masking keys come from the system's generator, until the handshake
// has enabled `unmasked`. Of several pending pings, only the last gets a pong. The receive buffer
// shrinks after a second without a large read.
#ifndef GRID_GRID_TRANSPORT_WEBSOCKET_TRANSPORT_H_
#define GRID_GRID_TRANSPORT_WEBSOCKET_TRANSPORT_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>

#include "grid/base/clock.h"
#include "grid/transport/channel.h"
#include "grid/transport/network.h"
#include "grid/transport/transport.h"

namespace grid::internal {

class TransportCore;

// Which end of the WebSocket we are: clients mask what they send, and only they do.
enum class WebSocketRole : uint8_t { kClient, kServer };

class WebSocketTransport final : public Transport {
 public:
  // `channel` has been upgraded and lives on `io`. `sockets` have been applied to it.
  WebSocketTransport(std::unique_ptr<Channel> channel, WebSocketRole role, asio::io_context& io,
                     std::shared_ptr<Clock> clock, const TransportLimits& limits,
                     const SocketOptions& sockets);
  ~WebSocketTransport() override;

  void Start(TransportHandler* handler) override;
  void SetHandler(TransportHandler* handler) override;
  void SetMaxMessageBytes(size_t bytes) override;
  bool Write(MutableBytes message) override;
  bool WriteGathered(std::span<const MessageParts> messages) override;
  bool CanGather() const override;
  bool CopyUnwrittenTails() override;
  bool WriteDirectly(std::span<const MessageParts> messages,
                     absl::FunctionRef<void()> unlock) override;
  bool CanWriteDirectly() const override { return true; }
  std::shared_ptr<LentInput> LendInput() override;
  bool RecallInput() override;
  bool HasUnreadInput() const override;
  void StopMasking() override;
  void Close(CloseCode code, std::string_view reason) override;
  uint64_t write_progress() const override;
  std::chrono::microseconds round_trip() const override;
  const std::string& remote_address() const override { return remote_.address; }
  const std::string& tls_subject() const override { return remote_.tls_subject; }
  bool encrypted() const override { return remote_.encrypted; }
  const PeerCertificate* certificate() const override { return remote_.certificate.get(); }

 private:
  // Outlives this object for as long as Asio holds operations of it.
  std::shared_ptr<TransportCore> core_;
  const RemoteEnd remote_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_WEBSOCKET_TRANSPORT_H_
