#include "grid/runtime/dialer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/handshake.h"
#include "grid/runtime/manager_core.h"
#include "grid/runtime/peer.h"

namespace grid::internal {

// The Connect exchange on a connection that has been upgraded: our ConnectRequest out, their answer
// in.
class Dialer::Exchange final : public TransportHandler {
 public:
  // `serving`: from here on the peer may call us, once it has answered.
  Exchange(Dialer& dialer, std::unique_ptr<Transport> transport, Activity serving)
      : dialer_(dialer),
        serving_(std::move(serving)),
        transport_(std::move(transport)),
        timer_(dialer.loop_.io(), *dialer.core_.clock(),
               [this] { Finish(absl::DeadlineExceededError("no ConnectResponse in time")); }) {}

  void Start(const std::string& token) {
    ManagerCore& core = dialer_.core_;
    request_ =
        EncodeConnect({core.instance(), dialer_.OwnName(), ToWireTime(core.clock()->WallNow()),
                       token, dialer_.Offered(*transport_)});
    timer_.Set(core.clock()->Now() + core.options().timeouts.dial);
    transport_->SetMaxMessageBytes(kMaxHandshakeBytes);
    transport_->Start(this);
    written_ = transport_->Write(request_.mutable_view());
  }

  void OnWritten() override { written_ = true; }

  void OnMessage(BytesView message) override {
    if (over_) return;
    const absl::StatusOr<ConnectResponse> answer = DecodeConnectResponse(message);
    if (!answer.ok()) return Finish(answer.status());
    if (dialer_.purpose_ == Purpose::kRenew) return FinishRenewal(*answer);
    if (!answer->accepted) {
      return Finish(absl::PermissionDeniedError(
          absl::StrCat("refused: ", Printable(answer->rejected_reason))));
    }
    HandOver(*answer);
  }

  void OnClosed(CloseCause, std::string_view detail) override {
    Finish(absl::UnavailableError(
        absl::StrCat("closed before ConnectResponse: ", std::string(detail))));
  }

 private:
  // The accepting side sends no token. The node that a guest dials is no member of ours.
  CallerIdentity Identity() const {
    const bool guest = dialer_.peer_.guest() != nullptr;
    return WithCertificate({.role = guest ? CallerRole::kClient : CallerRole::kMember},
                           *transport_);
  }

  // A refusal is final: the same credentials would be refused again.
  void FinishRenewal(const ConnectResponse& answer) {
    over_ = true;
    timer_.Clear();
    dialer_.peer_.Renew(answer.id, Identity(),
                        {.dialed = true, .certificate = SharedCertificateOf(*transport_)});
    dialer_.loop_.Post([self = std::move(dialer_.exchange_)] {});
    dialer_.peer_.OnRenewalEnded(
        answer.accepted ? absl::OkStatus()
                        : absl::PermissionDeniedError(Printable(answer.rejected_reason)));
  }

  // At once: calls of the peer's may come right behind its answer, even before we hear that the
  // request has been written.
  void HandOver(const ConnectResponse& answer) {
    timer_.Clear();
    dialer_.connected_ = dialer_.core_.clock()->Now();
    // The owner may be destroyed from inside Establish, and this with it.
    Peer& peer = dialer_.peer_;
    Established established;
    established.activity = dialer_.core_.activity();
    established.serving = std::move(serving_);
    established.identity = Identity();
    established.proof = {.dialed = true, .certificate = SharedCertificateOf(*transport_)};
    established.transport = std::move(transport_);
    established.loop = &dialer_.loop_;
    established.instance = answer.id;
    established.extensions = Agree(dialer_.Offered(*established.transport), answer.extensions);
    if (!written_) established.first = std::move(request_);
    established.writing = !written_;
    std::unique_ptr<Exchange> self = std::move(dialer_.exchange_);
    peer.Establish(std::move(established));
  }

  void Finish(const absl::Status& why) {
    // The transport may still call until the post below has run; the dialer may be gone by then.
    if (std::exchange(over_, true)) return;
    timer_.Clear();
    // Not from inside the transport's or the timer's own callback.
    dialer_.loop_.Post([self = std::move(dialer_.exchange_)] {});
    dialer_.Failed(why);
  }

  Dialer& dialer_;
  Activity serving_;  // this and the next are given up after the transport
  Buffer request_;
  std::unique_ptr<Transport> transport_;
  LoopTimer timer_;
  bool written_ = false;
  bool over_ = false;  // Finish was called
};

Dialer::Dialer(ManagerCore& core, Peer& peer, IoLoop& loop, Purpose purpose)
    : core_(core),
      peer_(peer),
      loop_(loop),
      purpose_(purpose),
      timer_(loop.io(), *core.clock(), [this] { Attempt(); }),
      not_before_(core.clock()->Now()),
      alive_(std::make_shared<Dialer*>(this)) {}

Dialer::~Dialer() {
  // Its end is of no interest to anybody any more.
  alive_.reset();
  if (dialling_ != nullptr) dialling_->Cancel();
}

const std::string& Dialer::OwnName() const {
  return peer_.guest() != nullptr ? peer_.guest()->name : core_.written_local();
}

Extensions Dialer::Offered(const Transport& transport) const {
  Extensions offered = core_.extensions(ManagerCore::Side::kDialer, transport.encrypted());
  if (peer_.guest() != nullptr) offered.client = 1;
  if (purpose_ == Purpose::kRenew) offered.renew = kRenewal;
  return offered;
}

void Dialer::Redial() {
  const TimePoint now = core_.clock()->Now();
  // Whoever lets us in and out again is not asked more often for that.
  if (connected_.has_value() && now - *connected_ >= core_.options().timeouts.redial_max) {
    in_vain_ = 0;
  }
  connected_.reset();
  timer_.Set(std::max(not_before_, now));
}

void Dialer::Attempt() {
  // A program may go on with its io_context in a forked child: the name is the parent's.
  if (core_.Inherited()) return;
  // Where both sides may dial, the other one has been quicker; its loss begins the next attempt.
  const bool connected = peer_.state() == ConnectionState::kConnected;
  if (purpose_ == Purpose::kConnect && connected) return;
  if (purpose_ == Purpose::kRenew && !connected) {
    return peer_.OnRenewalEnded(absl::CancelledError("the connection has ended"));
  }
  const Timeouts& timeouts = core_.options().timeouts;
  // Measured from the start of the attempt, so that a slow failure does not add to the pause.
  // Hosts that start together find each other soon.
  const int shorter = 8 >> std::min(in_vain_++, 3);
  not_before_ = core_.clock()->Now() +
                core_.RandomBetween(timeouts.redial_min, timeouts.redial_max) / shorter;
  if (purpose_ == Purpose::kConnect) peer_.OnAttempt();
  absl::StatusOr<std::string> token = core_.credentials().MakeToken(OwnName(), peer_.host());
  if (!token.ok()) return Failed(token.status());
  DialRequest request;
  request.address = peer_.address();
  request.io = &loop_.io();
  request.host = peer_.host();
  request.route = core_.options().route;
  request.token = *std::move(token);
  request.timeout = timeouts.dial;
  dialling_ = std::make_shared<DialCanceller>();
  request.canceller = dialling_;
  request.keep = core_.activity();
  core_.network()->Dial(std::move(request), [alive = std::weak_ptr<Dialer*>(alive_),
                                             attempt = ++attempt_](DialResult result) {
    if (auto dialer = alive.lock()) (*dialer)->OnDialled(attempt, std::move(result));
  });
}

void Dialer::OnDialled(uint64_t attempt, DialResult result) {
  if (attempt != attempt_) return;
  dialling_.reset();
  if (!result.ok()) return Failed(result.status());
  // Another one: what was shown for the upgrade may be over by now.
  const absl::StatusOr<std::string> token = core_.credentials().MakeToken(OwnName(), peer_.host());
  if (!token.ok()) return Failed(token.status());
  Activity serving = core_.serving();
  if (serving == nullptr) return;  // we have drained: the peer is shut down next
  exchange_ = std::make_unique<Exchange>(*this, *std::move(result), std::move(serving));
  exchange_->Start(*token);
}

void Dialer::Failed(const absl::Status& why) {
  purpose_ == Purpose::kConnect ? peer_.OnAttemptFailed(why) : peer_.OnRenewalEnded(why);
  Redial();
}

}  // namespace grid::internal
