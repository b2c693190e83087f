#include "grid/node/members/joiner.h"

#include <chrono>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/directory/internal/election/election.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kJoinInterval{2};

absl::Status CheckDescription(Description& description) {
  if (description.voters.size() > kMaxVoters) return absl::UnavailableError("too many voters");
  for (std::vector<std::string>* names : {&description.seeds, &description.voters}) {
    for (std::string& name : *names) {
      absl::StatusOr<std::string> host = HostName(name);
      if (!host.ok()) return absl::UnavailableError(host.status().message());
      name = *std::move(host);
    }
  }
  if (description.seeds.empty()) return absl::UnavailableError("it has not joined yet itself");
  return HostName(description.member).status();
}

}  // namespace

Joiner::Joiner(std::string address, const Manager& manager, std::shared_ptr<IoGate> gate,
               std::shared_ptr<ClusterKnowledge> knowledge, std::function<void()> changed)
    : address_(std::move(address)),
      self_(manager.local()),
      peers_(manager),
      gate_(std::move(gate)),
      knowledge_(std::move(knowledge)),
      changed_(std::move(changed)),
      status_(absl::UnavailableError(absl::StrCat("can't join through ", address_, " yet"))) {}

void Joiner::Poll(TimePoint now) {
  if (asking_) return;
  if (guest_ != nullptr && guest_->connected()) return Ask(guest_->connection(), true);
  if (guest_ != nullptr && !guest_->dial_error().ok()) return OnResponse("", guest_->dial_error());
  if (now < next_ || guest_ != nullptr) return;
  next_ = now + kJoinInterval;
  ++turn_;
  const std::vector<std::string>& seeds = cluster_.seeds;
  for (size_t i = 0; i < seeds.size(); ++i) {
    const Connection seed = peers_.To(seeds[(turn_ + i) % seeds.size()]);
    if (seed.state() == ConnectionState::kConnected) return Ask(seed, false);
  }
  // The cluster may have forgotten this node, and the first address may be gone by now.
  const size_t place = turn_ % (seeds.size() + 1);
  guest_ = peers_.DialAsGuest(place < seeds.size() ? seeds[place] : address_);
}

void Joiner::Ask(const Connection& member, bool join) {
  asking_ = true;
  AskToDescribe(
      member, {.join = join ? self_ : ""}, gate_,
      [weak = weak_from_this(), host = member.host()](absl::StatusOr<Description> response) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        self->OnResponse(host, std::move(response));
        self->changed_();
      });
}

void Joiner::OnResponse(const std::string& host, absl::StatusOr<Description> response) {
  asking_ = false;
  guest_ = nullptr;
  absl::Status why = response.ok() ? CheckDescription(*response) : response.status();
  if (why.ok()) why = knowledge_->Admit(host, response->member, response->claim());
  if (why.ok()) {
    cluster_ = *std::move(response);
    status_ = absl::OkStatus();
  } else if (!status_.ok()) {
    const bool denied = absl::IsPermissionDenied(why);
    const std::string lead = absl::StrCat("can't join through ", address_, ": ");
    if (absl::IsUnimplemented(why)) {
      status_ = absl::UnimplementedError(lead + "it has no directory");
      return;
    }
    const std::string kind = AttachedErrorKind(why).value_or(
        denied ? "that member does not admit this node; check its --allow-join and access rules"
               : ErrorKind(why));
    status_ = WithErrorKind(absl::Status(denied ? why.code() : absl::StatusCode::kUnavailable,
                                         absl::StrCat(lead, why.message())),
                            lead + kind);
  }
}

}  // namespace grid::internal
