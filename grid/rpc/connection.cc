#include "grid/connection.h"

#include <utility>

#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/start_call.h"
#include "handlers/blocking_call.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

absl::Status EmptyHandle() {
  return WithDelivery(absl::FailedPreconditionError("the connection handle is empty"),
                      Delivery::kNotSent);
}

absl::Status MayBlock(const internal::Peer* peer) {
  return peer == nullptr ? absl::OkStatus() : peer->home().loops->CheckMayBlock();
}

}  // namespace

Subroute::Subroute(std::shared_ptr<internal::Peer> peer, std::string path)
    : peer_(std::move(peer)), path_(std::move(path)), id_(MakeSubrouteId(path_, 0)) {
  if (peer_ != nullptr) peer_->RegisterName(id_, path_);
}

Subroute Subroute::At(std::string_view part) const {
  return Subroute(peer_, path_ + "/" + std::string(part));
}

void Subroute::StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                            ReplyHandler completion) const {
  if (peer_ == nullptr) return completion.Fail(nullptr, EmptyHandle());
  const SubrouteId id = id_.ForHandler(handler.value());
  internal::StartRequestOn(*peer_, handler, &id, path_, payload, options, std::move(completion));
}

absl::StatusOr<Stream> Subroute::OpenStream(HandlerId handler, BytesView initial,
                                            StreamOptions options) const {
  if (peer_ == nullptr) return EmptyHandle();
  const SubrouteId id = id_.ForHandler(handler.value());
  return internal::OpenStreamOn(*peer_, handler, &id, path_, initial, options);
}

absl::Status Subroute::CheckMayBlock() const { return MayBlock(peer_.get()); }

Subroute Connection::Subroute(std::string_view path) const {
  return grid::Subroute(peer_, std::string(path));
}

const std::string& Connection::host() const {
  static const std::string kNone;
  return peer_ == nullptr ? kNone : peer_->host();
}

ConnectionState Connection::state() const {
  return peer_ == nullptr ? ConnectionState::kShutdown : peer_->state();
}

ConnectionStats Connection::Stats() const {
  return peer_ == nullptr ? ConnectionStats() : peer_->Stats();
}

void Connection::StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                              ReplyHandler completion) const {
  if (peer_ == nullptr) return completion.Fail(nullptr, EmptyHandle());
  internal::StartRequestOn(*peer_, handler, nullptr, {}, payload, options, std::move(completion));
}

absl::StatusOr<Stream> Connection::OpenStream(HandlerId handler, BytesView initial,
                                              StreamOptions options) const {
  if (peer_ == nullptr) return EmptyHandle();
  return internal::OpenStreamOn(*peer_, handler, nullptr, {}, initial, options);
}

absl::Status Connection::CheckMayBlock() const { return MayBlock(peer_.get()); }

absl::Status Connection::WaitConnectedBlocking(std::chrono::milliseconds timeout) const {
  if (absl::Status may = CheckMayBlock(); !may.ok()) return may;
  return BlockingCall<absl::Status>(
      [&](auto handler) { StartWaitConnected(timeout, WriteHandler(std::move(handler))); });
}

void Connection::StartWaitConnected(std::chrono::milliseconds timeout, WriteHandler handler) const {
  if (peer_ == nullptr) return handler.Post(EmptyHandle());
  peer_->StartWaitConnected(peer_->DeadlineIn(timeout), std::move(handler));
}

}  // namespace grid
