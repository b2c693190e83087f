#include "grid/http/relayed_client.h"

#include <array>
#include <atomic>
#include <bit>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Both ends are this process, so the node's choice of extensions for its peers does not apply. The
// link needs no `goaway`: nothing is on its way when a drain begins.
Extensions ExtensionsOfRelay(const ManagerCore& core) {
  Extensions extensions = core.context().extensions(ManagerContext::Side::kAcceptor);
  extensions.meta = kMetaLarge;
  extensions.status = kStatusWithDetails;
  extensions.handlers16 = extensions.credits = 1;
  extensions.zstd = extensions.goaway = extensions.renew = 0;
  return extensions;
}

}  // namespace

absl::StatusOr<std::unique_ptr<RelayedClient>> RelayedClient::Connect(
    std::shared_ptr<ManagerCore> core, IoLoop& loop, const std::string& name, Peer::Kind kind,
    std::unique_ptr<LoopbackTransport> transport, CallerIdentity identity, Proof proof) {
  Established established;
  established.activity = core->activity();
  established.serving = core->serving();
  if (established.serving == nullptr) {
    return WithDelivery(absl::UnavailableError("the node is stopping"), Delivery::kRejected);
  }
  // No other client can state a name with a space.
  static std::atomic<uint64_t> clients{0};
  const std::shared_ptr<Peer> peer = core->AddClient(
      std::make_shared<Peer>(core, absl::StrCat(name, " #", ++clients), loop.index(), kind),
      identity.role);
  if (peer == nullptr) {
    core->acceptor().CountRefused("client-limit");
    return WithDelivery(core->TooManyClientsError(), Delivery::kRejected);
  }
  established.transport = std::move(transport);
  established.loop = &loop;
  established.instance =
      std::bit_cast<InstanceId>(std::array{core->context().Random(), core->context().Random()});
  established.extensions = ExtensionsOfRelay(*core);
  established.identity = std::move(identity);
  established.proof = std::move(proof);
  peer->Establish(std::move(established));
  if (peer->Remote()->connection == 0) {
    return WithDelivery(absl::UnavailableError("the node is stopping"), Delivery::kRejected);
  }
  return std::unique_ptr<RelayedClient>(new RelayedClient(std::move(core), peer));
}

RelayedClient::RelayedClient(std::shared_ptr<ManagerCore> core, std::shared_ptr<Peer> peer)
    : core_(std::move(core)),
      peer_(std::move(peer)),
      caller_(std::make_shared<const Caller>(*peer_->Remote())) {}

RelayedClient::~RelayedClient() { peer_->EndRelay(core_->activity()); }

void RelayedClient::StartRequest(HandlerId handler, const std::string& subroute, Buffer payload,
                                 const RequestOptions& options, ReplyHandler completion) const {
  const SubrouteId id = MakeSubrouteId(subroute, handler.value());
  peer_->StartRequest(HandlerId(handler.value()), subroute.empty() ? nullptr : &id,
                      std::move(payload), options, std::move(completion));
}

absl::StatusOr<Stream> RelayedClient::OpenStream(const HandlerEntry& entry, BytesView initial,
                                                 StreamOptions options) const {
  const SubrouteId id = MakeSubrouteId(entry.subroute, entry.id.value());
  options.has_input = entry.in_capacity > 0;
  return peer_->OpenStream(HandlerId(entry.id.value()), entry.subroute.empty() ? nullptr : &id,
                           initial, options);
}

IoLoop& CurrentLoop(ManagerCore& core) {
  IoLoop* const here = core.context().loops->Here();
  return here != nullptr ? *here : core.context().loops->at(0);
}

}  // namespace grid::internal
