// LoopbackTransport: a Transport that receives what is written to it, without a socket or a copy.
//
// A session keeps the calls that it makes apart from those that it serves, so one session can be
// both ends. That serves the connection of a manager to itself, and that of a relayed client.
#ifndef GRID_GRID_RUNTIME_LINK_LOOPBACK_TRANSPORT_H_
#define GRID_GRID_RUNTIME_LINK_LOOPBACK_TRANSPORT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/transport/transport.h"

namespace grid::internal {

class LoopbackTransport final : public Transport {
 public:
  explicit LoopbackTransport(IoLoop& loop)
      : LoopbackTransport(loop, {.address = "self"}, nullptr) {}
  // Stands for a connection from `remote`. The destructor calls `gone`, unless that is null.
  LoopbackTransport(IoLoop& loop, RemoteEnd remote, absl::AnyInvocable<void()> gone)
      : loop_(loop), remote_(std::move(remote)), gone_(std::move(gone)) {}
  ~LoopbackTransport() override {
    if (gone_ != nullptr) gone_();
  }

  void Start(TransportHandler* handler) override { SetHandler(handler); }
  void SetHandler(TransportHandler* handler) override { state_->handler = handler; }
  void SetMaxMessageBytes(size_t /*bytes*/) override {}
  bool Write(MutableBytes message) override;
  void Close(CloseCode code, std::string_view reason) override;

  uint64_t write_progress() const override { return writes_; }
  const std::string& remote_address() const override { return remote_.address; }
  const std::string& tls_subject() const override { return remote_.tls_subject; }
  const PeerCertificate* certificate() const override { return remote_.certificate.get(); }

 private:
  // Posted functions refer to it weakly, so that they do nothing once the transport is destroyed.
  struct State {
    TransportHandler* handler = nullptr;
    bool closed = false;
  };

  IoLoop& loop_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  const RemoteEnd remote_;
  absl::AnyInvocable<void()> gone_;
  uint64_t writes_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_LOOPBACK_TRANSPORT_H_
