// LoopbackTransport: a Transport that receives what is written to it, without a socket or a copy.
//
// It serves the connection of a manager to itself. A session keeps the calls that it makes apart
// from those that it serves, so one session can be both ends.
#ifndef GRID_GRID_RUNTIME_LOOPBACK_TRANSPORT_H_
#define GRID_GRID_RUNTIME_LOOPBACK_TRANSPORT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "grid/runtime/io_loop.h"
#include "grid/transport/transport.h"

namespace grid::internal {

class LoopbackTransport final : public Transport {
 public:
  explicit LoopbackTransport(IoLoop& loop) : loop_(loop) {}

  void Start(TransportHandler* handler) override { SetHandler(handler); }
  void SetHandler(TransportHandler* handler) override { state_->handler = handler; }
  void SetMaxMessageBytes(size_t /*bytes*/) override {}
  bool Write(MutableBytes message) override;
  void Close(CloseCode code, std::string_view reason) override;

  uint64_t write_progress() const override { return writes_; }
  const std::string& remote_address() const override { return address_; }
  const std::string& tls_subject() const override { return subject_; }

 private:
  // Posted functions refer to it weakly, so that they do nothing once the transport is destroyed.
  struct State {
    TransportHandler* handler = nullptr;
    bool closed = false;
  };

  IoLoop& loop_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  const std::string address_ = "self", subject_;
  uint64_t writes_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LOOPBACK_TRANSPORT_H_
