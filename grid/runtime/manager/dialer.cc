#include "grid/runtime/manager/dialer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {
namespace {

// The fallback for peers without the extension Identity, whose refusals have no label.
std::string RefusalLabelFromText(const std::string& reason) {
  return reason.contains(kSameName) ? std::string(kSameNameRefusal) : "";
}

// A node that can only wait to be dialed logs a warning after this time.
constexpr std::chrono::seconds kWarnNotDialed{10};
// The pause between attempts grows by its own length for each such number of unreachable peers. A peer that
// starts dials us anyway.
constexpr int kUnreachablePerPause = 64;
// For each peer, a node that starts may hold its reverse dials back for this long.
constexpr std::chrono::milliseconds kStartPerPeer{500};

}  // namespace

// The Connect exchange on a connection that has been upgraded: our ConnectRequest out, their answer
// in.
class Dialer::Exchange final : public TransportHandler {
 public:
  // `serving`: from here on the peer may call us, once it has answered.
  Exchange(Dialer& dialer, std::unique_ptr<Transport> transport, Activity serving)
      : dialer_(dialer),
        serving_(std::move(serving)),
        transport_(std::move(transport)),
        timer_(dialer.loop_.io(), *dialer.context_.clock,
               [this] { Finish(absl::DeadlineExceededError("no ConnectResponse in time")); }) {}

  void Start(const std::string& token) {
    ManagerCore& core = dialer_.core_;
    ConnectRequest request{core.context().instance, dialer_.OwnName(),
                           ToWireTime(core.context().clock->WallNow()), token,
                           dialer_.Offered(*transport_)};
    if (core.context().options.extensions.identity && request.extensions != Extensions()) {
      ours_ = dialer_.Introduce();
      request.node = EncodeIntroduction(ours_);
    }
    request_ = EncodeConnect(request);
    SetAwaitsResponse(true);
    timer_.Set(core.context().clock->Now() + dialer_.HandshakeTimeout());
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
    const auto theirs = DecodeIntroduction<AcceptorIntroduction>(answer->node);
    if (!answer->accepted) return OnRefused(*answer, theirs);
    if (const absl::Status checked = Check(theirs); !checked.ok()) return Finish(checked);
    HandOver(*answer, theirs);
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

  bool under_alias() const { return ours_.dialed.starts_with(dialer_.peer_.host() + "#"); }

  void SetAwaitsResponse(bool awaits) {
    if (dialer_.purpose_ == Purpose::kConnect) dialer_.peer_.SetAwaitsResponse(awaits);
  }

  // kPermissionDenied says that the node that we want has refused us. The election tells that from
  // an address at which the node is missing.
  void OnRefused(const ConnectResponse& answer, const std::optional<AcceptorIntroduction>& theirs) {
    const std::string reason = absl::StrCat("refused: ", Printable(answer.rejected_reason));
    const std::string label = theirs.has_value() ? theirs->refusal : RefusalLabelFromText(reason);
    if (!theirs.has_value() && dialer_.reverse()) {
      dialer_.peer_.OnReverseDialUnsupported();
      dialer_.peer_.SetAwaitsNode(false);
      return Finish(absl::OkStatus());
    }
    if (label == kCrossedDial) return Finish(absl::OkStatus());
    if (label == kDuplicateConnection) {
      // The connection may be one that another name is still making. The next attempt then shares it.
      const auto connects = [&](const std::shared_ptr<Peer>& other) {
        return other.get() != &dialer_.peer_ && other->Crosses(answer.id, /*reverse=*/{});
      };
      const bool pending = dialer_.context_.options.client &&
                           std::ranges::any_of(dialer_.core_.NamedPeers(), connects);
      if (dialer_.peer_.ShareConnection(answer.id) || pending) return Finish(absl::OkStatus());
      // The node still has a connection that we have lost.
      if (dialer_.context_.options.client && !under_alias()) dialer_.duplicate_at_ = answer.id;
    }
    const bool other_node =
        label == kWrongNode || label == kWrongCluster || label == kDuplicateConnection;
    absl::Status why =
        other_node ? absl::UnavailableError(reason) : absl::PermissionDeniedError(reason);
    why.SetPayload(kRefusedDialPayload, absl::Cord(label));
    if (label == kSameNameRefusal) why.SetPayload(kSameNamePayload, {});
    Finish(WithErrorKind(why, label == "bad-token"         ? kTokenIsRefused
                              : label == "bad-certificate" ? kTlsFails
                                                           : kConnectionIsRefused));
  }

  // The checks of a node that has accepted us.
  absl::Status Check(const std::optional<AcceptorIntroduction>& theirs) {
    ManagerCore& core = dialer_.core_;
    const std::string& host = dialer_.peer_.host();
    if (!theirs.has_value()) return absl::OkStatus();
    const std::string name = NormalName(theirs->name);
    // The acceptor can't check `exact` for an alias.
    if (under_alias() && name != host && core.IsNodeName(host)) {
      return absl::UnavailableError(absl::StrCat("the node at this address is ", Printable(name),
                                                 ", not ", host, "; the address may have moved"));
    }
    if (core.context().options.client || dialer_.peer_.guest() != nullptr) {
      ClusterRules* const rules = core.cluster_rules();
      return rules != nullptr ? rules->Admit(host, name, theirs->claim) : absl::OkStatus();
    }
    if (name != host && core.FindCaller(name) != nullptr) {
      return absl::UnavailableError(
          absl::StrCat("its address leads to another peer, ", Printable(name)));
    }
    return absl::OkStatus();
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
  void HandOver(const ConnectResponse& answer, const std::optional<AcceptorIntroduction>& theirs) {
    timer_.Clear();
    // The owner may be destroyed from inside Establish, and this with it.
    Peer& peer = dialer_.peer_;
    Established established;
    established.activity = dialer_.core_.activity();
    established.serving = std::move(serving_);
    established.identity = Identity();
    if (theirs.has_value()) {
      established.origin = {
          .number = ours_.number, .reverse = ours_.reverse, .remote = NormalName(theirs->name)};
      established.draining = theirs->draining;
    }
    established.proof = {.dialed = true, .certificate = SharedCertificateOf(*transport_)};
    established.transport = std::move(transport_);
    established.loop = &dialer_.loop_;
    established.instance = answer.id;
    established.extensions = Agree(dialer_.Offered(*established.transport), answer.extensions);
    if (!written_) established.first = std::move(request_);
    established.writing = !written_;
    std::unique_ptr<Exchange> self = std::move(dialer_.exchange_);
    peer.SetAwaitsResponse(false);
    peer.Establish(std::move(established));
  }

  // With OK, the attempt has ended without a connection of its own, but has not failed.
  void Finish(const absl::Status& why) {
    // The transport may still call until the post below has run; the dialer may be gone by then.
    if (std::exchange(over_, true)) return;
    timer_.Clear();
    // Not from inside the transport's or the timer's own callback.
    dialer_.loop_.Post([self = std::move(dialer_.exchange_)] {});
    SetAwaitsResponse(false);
    if (!why.ok() && !absl::IsDeadlineExceeded(why) && dialer_.purpose_ == Purpose::kConnect)
      dialer_.peer_.SetAwaitsNode(false);
    why.ok() ? dialer_.Plan() : dialer_.Failed(why);
  }

  Dialer& dialer_;
  Activity serving_;  // this and the next are given up after the transport
  Buffer request_;
  DialerIntroduction ours_;
  std::unique_ptr<Transport> transport_;
  LoopTimer timer_;
  bool written_ = false;
  bool over_ = false;  // Finish was called
};

Dialer::Dialer(ManagerCore& core, Peer& peer, IoLoop& loop, Purpose purpose)
    : core_(core),
      context_(core.context()),
      peer_(peer),
      loop_(loop),
      purpose_(purpose),
      timer_(loop.io(), *core.context().clock, [this] { Attempt(); }),
      not_before_(core.context().clock->Now()),
      created_(not_before_),
      unreachable_{core.mesh().unreachable},
      first_dial_{core.mesh().first_dials},
      alive_(std::make_shared<Dialer*>(this)) {
  ++core_.mesh().dialers;
}

Dialer::~Dialer() {
  --core_.mesh().dialers;
  // Its end is of no interest to anybody any more.
  alive_.reset();
  if (dialling_ != nullptr) dialling_->Cancel();
}

const std::string& Dialer::OwnName() const {
  return peer_.guest() != nullptr ? peer_.guest()->name : context_.written_local;
}

Extensions Dialer::Offered(const Transport& transport) const {
  Extensions offered = context_.extensions(ManagerContext::Side::kDialer, transport.encrypted());
  if (peer_.guest() != nullptr) offered.client = 1;
  if (purpose_ == Purpose::kRenew) offered.renew = kRenewal;
  return offered;
}

bool Dialer::reverse() const { return purpose_ == Purpose::kConnect && !peer_.dials(); }

DialerIntroduction Dialer::Introduce() {
  const std::string& host = peer_.host();
  // State an alias that no draining link was dialed under. Its process then refuses, and keeps that link.
  if (const uint64_t draining = peer_.NewestDrainingLink();
      draining != 0 && purpose_ == Purpose::kConnect) {
    return {.dialed = absl::StrCat(host, "#", draining),
            .cluster = context_.options.cluster,
            .number = context_.Random() | 1};
  }
  const ClusterRules* const rules = core_.cluster_rules();
  const bool guest = peer_.guest() != nullptr;
  // The members of a cluster know each other by their own names. A guest finds out what is behind
  // an entry of the list, and a guest with an address dials one of a DNS seed's many nodes.
  const bool listed = !guest && !context_.options.client && rules != nullptr &&
                      rules->UseOf(host) != ClusterRules::NameUse::kUnknown;
  const bool seed = guest && !peer_.address().empty();
  return {.dialed = seed ? "" : host,
          .exact = listed || reverse() || (!seed && core_.IsNodeName(host)),
          .cluster = context_.options.cluster,
          .number = context_.Random() | 1,
          .reverse = reverse(),
          .lost = reverse() ? peer_.last_number() : 0,
          .only = std::exchange(duplicate_at_, std::nullopt).has_value()};
}

std::string Dialer::Address() const {
  if (!peer_.address().empty()) return peer_.address();
  // Discovery usually knows a new address before DNS does. DNS gets every third attempt, because
  // the source of discovery may be the one that lags.
  const ClusterRules* const rules = core_.cluster_rules();
  std::string discovered =
      rules != nullptr && in_vain_ % 3 != 0 ? rules->AddressOf(peer_.host()) : "";
  return discovered.empty() ? peer_.absolute_name() : discovered;
}

void Dialer::Begin(bool worked) {
  const TimePoint now = context_.clock->Now();
  no_listener_ = false;
  if (worked) {
    in_vain_ = slow_ = 0;
    not_before_ = now;
  }
  if (reverse()) {
    not_before_ = std::max(not_before_, now + Duration(context_.options.timeouts.redial_min) / 4);
    expected_by_ = now + kWarnNotDialed;
  }
  Plan();
}

void Dialer::OnDemand() {
  if (no_listener_ || IsJoinerInDemand() || peer_.SeeksSuccessor()) Plan();
}

void Dialer::Restart() {
  if (exchange_ != nullptr) return;
  ++attempt_;
  first_dial_.Set(false);
  if (const auto dial = std::exchange(dialling_, nullptr)) dial->Cancel();
  in_vain_ = 0;
  not_before_ = context_.clock->Now();
  Plan();
}

void Dialer::Plan() {
  // The end of an attempt in flight plans the next one.
  if (dialling_ != nullptr || exchange_ != nullptr) return;
  TimePoint next = not_before_;
  if (no_listener_ && peer_.IsInDemand()) next = std::min(next, started_ + first_pause_);
  if (in_vain_ == 0 && IsJoinerInDemand()) next = created_;
  timer_.Set(std::max(next, context_.clock->Now()));
}

// A member that joins does not list us, so a call would wait in vain for the member's own dial.
bool Dialer::IsJoinerInDemand() const {
  return reverse() && peer_.last_number() == 0 && peer_.IsInDemand() &&
         core_.AllowsJoin(peer_.host());
}

Duration Dialer::HandshakeTimeout() const {
  return std::max(context_.options.timeouts.dial, context_.options.timeouts.handshake);
}

// While a mesh forms, the peer's own dial is likely to be on its way. A reverse dial would double the
// handshakes just when the CPU is short.
bool Dialer::LeavesDialToPeer(TimePoint now) const {
  if (!reverse() || peer_.last_number() != 0 || IsJoinerInDemand() ||
      now >= created_ + core_.mesh().dialers.load() * kStartPerPeer)
    return false;
  // An election takes a member that it has not heard of for absent, even one that does not list us.
  const ClusterRules* const rules = core_.cluster_rules();
  if (rules != nullptr && rules->IsVoter(context_.options.local)) return false;
  return core_.acceptor().HasHandshakes() || core_.mesh().first_dials > 0 ||
         core_.mesh().last_connected.load() > now - context_.options.timeouts.redial_min;
}

void Dialer::Attempt() {
  // A program may go on with its io_context in a forked child: the name is the parent's.
  if (core_.Inherited()) return;
  // Where both sides may dial, the other one has been quicker; its loss begins the next attempt.
  const bool connected = peer_.state() == ConnectionState::kConnected;
  if (purpose_ == Purpose::kConnect && connected) {
    if (!peer_.SeeksSuccessor()) return unreachable_.Set(false);
    // Poll until the ordered calls have ended, because a notification would slow down every such call.
    if (peer_.HasOrderedCalls())
      return timer_.Set(context_.clock->Now() +
                        Duration(context_.options.timeouts.redial_min) / 16);
  }
  if (purpose_ == Purpose::kRenew && !connected) {
    return peer_.OnRenewalEnded(absl::CancelledError("the connection has ended"));
  }
  if (reverse() && !peer_.MayDialInReverse()) {
    peer_.SetAwaitsNode(false);
    const TimePoint now = context_.clock->Now();
    if (now >= expected_by_) {
      peer_.OnNotDialed();
      expected_by_ = now + kWarnNotDialed;
    }
    // A cluster may come to know the name meanwhile.
    const bool asks_again = core_.cluster_rules() != nullptr;
    return timer_.Set(asks_again ? now + context_.options.timeouts.redial_min : *expected_by_);
  }
  if (purpose_ == Purpose::kConnect && peer_.ShareConnection(duplicate_at_)) {
    duplicate_at_.reset();
    return Plan();
  }
  const Timeouts& timeouts = context_.options.timeouts;
  started_ = context_.clock->Now();
  if (purpose_ == Purpose::kConnect && in_vain_ == 0) peer_.SetAwaitsNode(true);
  if (LeavesDialToPeer(started_)) return timer_.Set(started_ + Duration(timeouts.redial_min) / 4);
  extra_ = std::exchange(no_listener_, false) && started_ < not_before_;
  if (!extra_) {
    // Measured from the start of the attempt, so that a slow failure does not add to the pause.
    // Hosts that start together find each other soon.
    const int longer = 1 + std::min(core_.mesh().unreachable / kUnreachablePerPause, 7);
    const Duration pause =
        context_.RandomBetween(timeouts.redial_min, timeouts.redial_max) * longer;
    first_pause_ = pause / 8;
    not_before_ = started_ + pause / (8 >> std::min(in_vain_++, 3U));
  }
  if (purpose_ == Purpose::kConnect) peer_.OnAttempt();
  absl::StatusOr<std::string> token = context_.credentials.MakeToken(OwnName(), peer_.host());
  if (!token.ok()) return Failed(token.status());
  DialRequest request;
  request.address = Address();
  const absl::Status safe = core_.dial_rule().Check(peer_.host(), request.address);
  if (!safe.ok()) return Failed(safe);
  beside_ = purpose_ == Purpose::kConnect && connected;
  // The name's first address may be that of the draining server.
  if (peer_.NewestDrainingLink() != 0) request.first_address = context_.Random();
  if (peer_.guest() != nullptr) request.service_name = peer_.guest()->service_name;
  request.io = &loop_.io();
  request.host = peer_.host();
  request.route = context_.options.route;
  request.token = *std::move(token);
  request.timeout = timeouts.dial;
  request.handshake_timeout = HandshakeTimeout();
  dialling_ = std::make_shared<DialCanceller>();
  first_dial_.Set(attempt_ == 0 && !reverse());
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
  first_dial_.Set(false);
  unreachable_.Set(!result.ok() && !absl::IsPermissionDenied(result.status()));
  if (!result.ok() && purpose_ == Purpose::kConnect) peer_.SetAwaitsNode(unreachable_.counted);
  if (absl::Status why = result.status(); !why.ok()) {
    no_listener_ = why.ErasePayload(kNoListenerPayload) && purpose_ == Purpose::kConnect;
    return Failed(why);
  }
  // The peer's dial has been quicker. The loss of that connection begins the next attempt.
  if (purpose_ == Purpose::kConnect && peer_.state() == ConnectionState::kConnected && !beside_)
    return;
  // Another one: what was shown for the upgrade may be over by now.
  const absl::StatusOr<std::string> token = context_.credentials.MakeToken(OwnName(), peer_.host());
  if (!token.ok()) return Failed(token.status());
  Activity serving = core_.serving();
  if (serving == nullptr) return;  // we have drained: the peer is shut down next
  exchange_ = std::make_unique<Exchange>(*this, *std::move(result), std::move(serving));
  exchange_->Start(*token);
}

void Dialer::Failed(const absl::Status& why) {
  // The attempt has outlasted TCP's connect, so the server is busy, and each new one makes it busier.
  const Timeouts& timeouts = context_.options.timeouts;
  const TimePoint now = context_.clock->Now();
  slow_ = now - started_ > timeouts.dial * 3 / 2 ? std::min(slow_ + 1, 4U) : 0;
  if (slow_ > 0)
    not_before_ = std::max(not_before_, now + slow_ * context_.RandomBetween(timeouts.redial_min,
                                                                             timeouts.redial_max));
  // The usual first dial fails before a retry waits for it. The delayed one must not cost an attempt either.
  const bool extra = extra_ || (reverse() && in_vain_ == 1);
  if (no_listener_ || why.GetPayload(kRefusedDialPayload).has_value()) peer_.OnDialRefused();
  purpose_ == Purpose::kConnect ? peer_.OnAttemptFailed(why, extra) : peer_.OnRenewalEnded(why);
  Plan();
}

}  // namespace grid::internal
