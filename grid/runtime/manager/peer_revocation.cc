// Peer: the credentials of its connection are renewed, or revoked.
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/dialer.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// `valid`: the result of checking the link's proof.
void ApplyRevocationsTo(const std::shared_ptr<ManagerCore>& core, const std::shared_ptr<Link>& link,
                        const absl::Status& valid) {
  if (!valid.ok()) {
    core->context().options.audit_log->Log(
        LogLevel::kWarning, absl::StrCat("closing the connection of ", link->caller().Describe(),
                                         ": ", valid.message()));
  }
  link->home().PostIfRunning([core, link, valid] {
    if (!valid.ok()) {
      const absl::string_view why = valid.message();
      return link->Close(DisconnectedError({why.data(), why.size()}, Delivery::kMaybeExecuted),
                         CloseCode::kPolicyViolation, kCloseRevoked);
    }
    if (!core->context().has_rules) return;
    link->EndStreamsUnless(
        [&](const CallRoute& route) { return core->context().CheckRules(link->caller(), route); });
  });
}

}  // namespace

void Peer::BeginRenewal() {
  {
    std::lock_guard lock(mutex_);
    if (links_.own() == nullptr || !links_.proof().dialed || links_.own()->extensions().renew == 0)
      return;
    renewing_ = true;
  }
  home_.loops->PostTo(home_.index, [&](IoLoop* loop) {
    if (loop == nullptr) return;
    loop->Post([self = shared_from_this(), loop] {
      if (self->state() == ConnectionState::kShutdown) return;
      self->renewer_ =
          std::make_unique<Dialer>(*self->core_, *self, *loop, Dialer::Purpose::kRenew);
      self->renewer_->Begin(true);
    });
  });
}

bool Peer::Renew(const InstanceId& instance, const CallerIdentity& identity, Proof proof) {
  std::lock_guard lock(mutex_);
  if (links_.own() == nullptr || links_.own()->caller().instance != instance ||
      proof.dialed != links_.proof().dialed) {
    return false;
  }
  // A node that we dial has proven that it is the host, whatever else its certificate says.
  if (!proof.dialed && !ProvesAsMuch(identity, links_.own()->caller().identity)) return false;
  links_.Renew(std::move(proof));
  return true;
}

void Peer::OnRenewalEnded(const absl::Status& outcome) {
  bool first;
  {
    std::lock_guard lock(mutex_);
    first = std::exchange(renewing_, false);
  }
  if (outcome.ok()) {
    context_.Log(level(),
                 absl::StrCat("the credentials of the connection to ", host_, " are renewed"));
  } else if (first && !absl::IsCancelled(outcome)) {
    context_.Log(LogLevel::kWarning,
                 absl::StrCat("can't renew the credentials of the connection to ", host_, ": ",
                              outcome.message()));
  }
  if (first) core_->PlanRevocations();
}

void Peer::ApplyRevocations() {
  std::vector<std::pair<std::shared_ptr<Link>, Proof>> proofs;
  {
    std::lock_guard lock(mutex_);
    links_.ForEach([&](const auto& owned) { proofs.emplace_back(owned.link, owned.proof); });
    // A renewal may bring a certificate that we trust.
    if (links_.own() != nullptr && renewing_) proofs.back().second = Proof();
  }
  for (const auto& [link, proof] : proofs) ApplyRevocationsTo(core_, link, proof.Check());
}

std::optional<Proof> Peer::ProofOf(uint64_t connection) const {
  std::lock_guard lock(mutex_);
  if (links_.own() == nullptr || links_.own()->caller().connection != connection ||
      links_.proof().dialed) {
    return std::nullopt;
  }
  return links_.proof();
}

}  // namespace grid::internal
