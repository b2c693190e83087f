#include "grid/runtime/manager/incoming.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {

Incoming::Incoming(std::shared_ptr<ManagerCore> core, AcceptedTransport accepted, IoLoop& loop,
                   Activity activity)
    : core_(std::move(core)),
      context_(core_->context()),
      loop_(loop),
      transport_(std::move(accepted.transport)),
      admission_(std::move(accepted.admission)),
      deadline_(accepted.handshake_deadline),
      order_(accepted.order),
      activity_(std::move(activity)),
      timer_(loop.io(), *context_.clock, [this] {
        core_->acceptor().CountRefused("handshake-timeout");
        transport_->Close(CloseCode::kPolicyViolation, "no Connect in time");
      }) {}

void Incoming::Start() {
  self_ = shared_from_this();
  timer_.Set(deadline_);
  // Until we know who it is, no more than a ConnectRequest needs.
  transport_->SetMaxMessageBytes(kMaxHandshakeBytes);
  transport_->Start(this);
}

void Incoming::Cancel() {
  loop_.Post([self = shared_from_this()] {
    if (self->transport_ != nullptr) {
      self->transport_->Close(CloseCode::kGoingAway, "the manager is stopping");
    }
  });
}

void Incoming::OnMessage(BytesView message) {
  if (answered_) return;
  const ManagerOptions& options = context_.options;
  const absl::StatusOr<ConnectRequest> request = DecodeConnect(message);
  if (!request.ok()) return Refuse("not-connect", request.status());

  const Extensions ours =
      context_.extensions(ManagerContext::Side::kAcceptor, transport_->encrypted());
  if (options.extensions.identity && ours != Extensions()) {
    theirs_ = DecodeIntroduction<DialerIntroduction>(request->node);
  }
  if (theirs_.has_value() && !CheckDestination()) return;

  // In the order of version 1: host, clock, token, side.
  const Extensions agreed = Agree(ours, request->extensions);
  const bool client = agreed.client != 0;
  std::shared_ptr<Peer> peer = core_->FindCaller(request->host);
  const bool members_name = peer != nullptr && !peer->is_client();
  const bool listed = members_name && !peer->unlisted();
  const bool joins = !listed && theirs_.has_value() && theirs_->cluster == options.cluster &&
                     core_->AllowsJoin(request->host);
  const bool member = (listed || joins) && request->extensions.client == 0;
  std::string host;  // of a member
  if (member) host = members_name ? peer->host() : NormalName(request->host);
  if (member && !members_name) peer = nullptr;  // a client may have taken its name
  if (!member && !(client && IsClientName(request->host))) {
    return Refuse("unknown-host", absl::NotFoundError(absl::StrCat(
                                      "unknown incoming host: ", Printable(request->host),
                                      members_name ? " as a client"
                                      : client     ? ""
                                               : "; list exactly this name at the server (AddPeer, "
                                                 "members), or set client = true")));
  }
  // A client under a member's name is kept apart, under a name that no caller can state.
  std::string name = request->host;
  if (!member && (members_name || NormalName(name) == options.local)) {
    name += " (client)";
    peer = core_->FindCaller(name);
  }
  const absl::Status clock =
      CheckClock(request->time, context_.clock->WallNow(), options.timeouts.clock_skew);
  if (!clock.ok()) return Refuse("clock-skew", clock);
  Proof proof;
  std::optional<CallerIdentity> identity = Authenticate(*request, host, &proof);
  if (!identity.has_value()) return;
  // Mutual TLS proves nothing on a listener without TLS.
  if (member && joins && identity->source == IdentitySource::kNone) {
    return Refuse("bad-token", absl::PermissionDeniedError("an unlisted member needs credentials"));
  }
  if (request->extensions.renew == kRenewal) {
    return Renew(peer.get(), *request, *identity, std::move(proof));
  }
  // A client's new connection replaces its old one, but no caller may evict another one.
  if (!member && peer != nullptr && !ProvesAsMuch(*identity, peer->Remote()->identity)) {
    return Refuse("name-taken",
                  absl::AlreadyExistsError(absl::StrCat(
                      "a client with another identity is connected as ", request->host)));
  }
  Origin origin;
  if (theirs_.has_value()) {
    origin = {theirs_->number, member && theirs_->reverse, theirs_->lost, theirs_->dialed, host};
  }
  if (member && !origin.reverse &&
      !MayDial({host, request->host}, {options.local, context_.written_local})) {
    return Refuse("wrong-side", absl::FailedPreconditionError(
                                    absl::StrCat(options.local, " dials ", Printable(request->host),
                                                 ", not the other way round")));
  }
  if (const auto other =
          member && peer != nullptr ? peer->DisplacedBy(request->id) : std::nullopt) {
    const std::string_view here = transport_->remote_address();
    return Refuse(kSameNameRefusal,
                  absl::AlreadyExistsError(absl::StrCat(peer->host(), ": ", Piece(kSameName),
                                                        ", at ", *other, "; this one is at ",
                                                        Piece(here.substr(0, here.rfind(':'))))));
  }
  if (peer != nullptr && theirs_.has_value() && !CheckReplacement(*request, *peer, origin)) return;
  if (peer != nullptr && peer->IsLate(order_)) {
    return Refuse(kCrossedDial, absl::AbortedError("a later dial has connected already"));
  }
  AcceptorIntroduction introduction;
  if (const ClusterRules* const rules = core_->cluster_rules(); rules != nullptr && !member) {
    introduction.claim = rules->OwnClaim();
  }
  introduction.draining = !member && core_->program_calls() == nullptr;
  Activity serving = core_->serving();
  if (serving == nullptr) return;  // we have drained: Cancel comes next
  if (member && peer == nullptr) {
    absl::StatusOr<std::shared_ptr<Peer>> added = core_->AddUnlisted(request->host);
    if (!added.ok()) return Refuse("unlisted-limit", added.status());
    peer = *std::move(added);
  }
  if (!member) {
    peer = std::make_shared<Peer>(core_, name, loop_.index(), Peer::Kind::kClient);
    peer->SetOrder(order_);
    peer = core_->AddClient(std::move(peer), identity->role);
  }
  if (peer == nullptr) return Refuse("client-limit", core_->TooManyClientsError());

  answered_ = true;
  timer_.Clear();
  Established established;
  established.activity = activity_;
  established.serving = std::move(serving);
  established.transport = std::move(transport_);
  established.loop = &loop_;
  established.place = std::static_pointer_cast<LoopPlacement::Place>(std::move(admission_.place));
  established.instance = request->id;
  established.identity = *std::move(identity);
  established.proof = std::move(proof);
  established.origin = std::move(origin);
  established.order = order_;
  // One who announces nothing is of version 1, and is to hear nothing of it.
  const bool extended = request->extensions != Extensions();
  established.extensions = agreed;
  established.first =
      EncodeConnectResponse({context_.instance, true, "", extended ? ours : Extensions(),
                             Introduce(std::move(introduction))});
  const std::shared_ptr<Incoming> keep = shared_from_this();
  peer->Establish(std::move(established));
  Done();
}

bool Incoming::CheckDestination() {
  const ManagerOptions& options = context_.options;
  const std::string& dialed = theirs_->dialed;
  if (!theirs_->cluster.empty() && !options.cluster.empty() &&
      theirs_->cluster != options.cluster) {
    Refuse(kWrongCluster, absl::FailedPreconditionError(absl::StrCat(
                              options.local, " belongs to the cluster ", options.cluster,
                              ", not to ", Printable(theirs_->cluster))));
  } else if (dialed != options.local && (theirs_->exact || core_->IsNodeName(dialed))) {
    Refuse(kWrongNode, absl::FailedPreconditionError(
                           absl::StrCat("the node at this address is ", options.local, ", not ",
                                        Printable(dialed), "; the address may have moved")));
  }
  return !answered_;
}

bool Incoming::CheckReplacement(const ConnectRequest& request, const Peer& peer,
                                const Origin& origin) {
  const std::string& local = context_.options.local;
  const std::string earlier = peer.DialedAs(request.id);
  // A client shares its connection among our names. For a member, our own name replaces an alias.
  const bool yields = peer.is_client()
                          ? !theirs_->only && !earlier.empty()
                          : origin.dialed != local && peer.Remote()->instance == request.id;
  if (origin.reverse && peer.Crosses(request.id, origin)) {
    Refuse(kCrossedDial, absl::AbortedError(absl::StrCat(local, " has dialed at the same time")));
  } else if (yields && earlier != origin.dialed) {
    Refuse(kDuplicateConnection,
           absl::AlreadyExistsError(absl::StrCat("the node at this address is ", local,
                                                 ", which is connected under another name")));
  }
  return !answered_;
}

std::string Incoming::Introduce(AcceptorIntroduction introduction) const {
  if (!theirs_.has_value()) return "";
  introduction.name = context_.written_local;
  return EncodeIntroduction(introduction);
}

std::optional<CallerIdentity> Incoming::Authenticate(const ConnectRequest& request,
                                                     const std::string& member, Proof* proof) {
  const bool client = member.empty();
  absl::StatusOr<CallerIdentity> identity =
      context_.credentials.CheckToken(request.token, request.host, client, proof);
  if (!identity.ok()) {
    Refuse("bad-token", absl::PermissionDeniedError("invalid token"),
           std::string(identity.status().message()));
    return std::nullopt;
  }
  identity =
      context_.credentials.CheckCertificate(*std::move(identity), *transport_, member, proof);
  if (!identity.ok()) {
    Refuse("bad-certificate", identity.status());
    return std::nullopt;
  }
  return *std::move(identity);
}

void Incoming::Renew(Peer* peer, const ConnectRequest& request, const CallerIdentity& identity,
                     Proof proof) {
  if (peer == nullptr || !peer->Renew(request.id, identity, std::move(proof))) {
    return Refuse("bad-renewal",
                  absl::FailedPreconditionError(absl::StrCat(
                      Printable(request.host),
                      " has no connection with this identity whose credentials could be renewed")));
  }
  answered_ = true;
  timer_.Clear();
  response_ = EncodeConnectResponse({context_.instance, true, "", {}});
  transport_->Write(response_.mutable_view());
  transport_->Close(CloseCode::kNormal, "renewed");
}

void Incoming::Refuse(std::string_view label, const absl::Status& why, const std::string& cause) {
  answered_ = true;
  timer_.Clear();  // closing has a bound of its own
  core_->acceptor().CountRefused(label);
  const std::string reason(why.message());
  // Those two are a part of connecting, and no fault.
  if (label != kCrossedDial && label != kDuplicateConnection) {
    core_->acceptor().LogRefusal(
        absl::StrCat("refused a connection from ", transport_->remote_address(), ": ", reason,
                     cause.empty() ? "" : ": ", cause),
        reason, cause);
  }
  response_ = EncodeConnectResponse(
      {context_.instance, false, reason, {}, Introduce({.refusal = std::string(label)})});
  transport_->Write(response_.mutable_view());
  // A refused dialer may leave its socket open: the refuser closes.
  transport_->Close(CloseCode::kPolicyViolation, "refused");
}

void Incoming::OnClosed(CloseCause, std::string_view) { Done(); }

void Incoming::Done() {
  // Not from inside the transport's own callback.
  loop_.Post([self = std::move(self_)] {
    self->timer_.Clear();
    self->transport_.reset();
    self->admission_ = Admission();
    self->core_->acceptor().Forget(self.get());
    self->activity_.reset();
  });
}

}  // namespace grid::internal
