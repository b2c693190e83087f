#include "grid/node/members/discovered_members.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {
namespace {

// An address whose process is no longer connected may belong to another member by now.
constexpr std::chrono::seconds kAskAfterLoss{1};
// Between two questions to a node that does not connect as a member.
constexpr std::chrono::seconds kAskAgain{10};
// How long an endpoint is kept that is neither listed nor connected. The next partial list may have it.
constexpr std::chrono::seconds kKeepUnlisted{10};

// A transport other than TCP may have names as its addresses.
bool IsValidAddress(const std::string& address) {
  return address.empty() || IsIpAddress(address) || HostName(address + ":1").ok();
}

const std::string& PlaceName(const Endpoint& endpoint) {
  return endpoint.address.empty() ? endpoint.host : endpoint.address;
}

}  // namespace

DiscoveredMembers::DiscoveredMembers(std::shared_ptr<Discovery> source, const Manager& manager,
                                     std::string scheme, std::shared_ptr<IoGate> gate,
                                     std::shared_ptr<LogSink> log, std::function<void()> changed)
    : source_(std::move(source)),
      self_(manager.local()),
      scheme_(std::move(scheme)),
      peers_(manager),
      gate_(std::move(gate)),
      log_(std::move(log)),
      changed_(std::move(changed)) {}

DiscoveredMembers::~DiscoveredMembers() {
  if (started_) source_->Stop();
}

void DiscoveredMembers::Start(DiscoveryContext context) {
  context.report = [gate = gate_,
                    weak = weak_from_this()](absl::StatusOr<std::vector<Endpoint>> endpoints) {
    gate->PostTo(weak, [endpoints = std::move(endpoints)](DiscoveredMembers& self) mutable {
      self.OnReport(std::move(endpoints));
      self.changed_();
    });
  };
  started_ = true;
  source_->Start(std::move(context));
}

void DiscoveredMembers::OnReport(absl::StatusOr<std::vector<Endpoint>> endpoints) {
  if (!endpoints.ok()) {
    const std::string lead = source_->name() + ": ";
    problem_ =
        WithErrorKind(absl::UnavailableError(absl::StrCat(lead, endpoints.status().message())),
                      lead + ErrorKind(endpoints.status()));
    return Warn(std::string(endpoints.status().message()));
  }
  problem_ = absl::OkStatus();
  const TimePoint now = peers_.clock()->Now();
  for (auto& [key, place] : places_) place.listed = std::min(place.listed, now);
  for (Endpoint& endpoint : *endpoints) {
    const Key key{endpoint.host, endpoint.port, endpoint.address};
    const absl::StatusOr<std::string> name =
        endpoint.member.empty() ? std::string() : HostName(endpoint.member, scheme_);
    if (!name.ok() || !IsValidAddress(endpoint.address)) {
      Warn(absl::StrCat("an endpoint has an invalid name or address: ", Printable(endpoint.member),
                        " ", Printable(endpoint.address)));
      continue;
    }
    if (places_.size() >= kMaxEndpoints && !places_.contains(key)) {
      Warn(absl::StrCat("too many endpoints: only ", kMaxEndpoints, " are used"));
      continue;
    }
    Place& place = places_[key];
    if (!name->empty() &&
        (place.member != *name || place.listed < now || place.endpoint.member.empty())) {
      place.member = *name;
      place.turn = ++turns_;
      place.process.reset();
    } else if (name->empty() && !place.endpoint.member.empty()) {
      // The source no longer vouches for it, so any other endpoint of that member comes first.
      place.turn = 0;
      if (!IsCurrent(place)) place.member.clear();
    }
    place.listed = TimePoint::max();
    place.endpoint = std::move(endpoint);
  }
}

void DiscoveredMembers::Poll(TimePoint now) {
  const std::map<std::string, Endpoint> last = members();
  std::erase_if(places_, [&](const auto& entry) {
    const Place& place = entry.second;
    if (place.listed > now - kKeepUnlisted) return false;
    // An endpoint that has named its member knows no process, so only the newest one is current.
    return !IsCurrent(place) ||
           (!place.process.has_value() && last.at(place.member) != place.endpoint);
  });
  for (auto& [key, place] : places_) Identify(key, place, now);
}

bool DiscoveredMembers::IsCurrent(const Place& place) const {
  if (place.member.empty() || place.member == self_) return !place.member.empty();
  const std::shared_ptr<const Caller> remote = peers_.To(place.member).peer()->Remote();
  return remote->connection != 0 && place.process.value_or(remote->instance) == remote->instance;
}

void DiscoveredMembers::Identify(const Key& key, Place& place, TimePoint now) {
  const Endpoint& endpoint = place.endpoint;
  if (!endpoint.member.empty() || IsCurrent(place)) {
    place.ask_at = now + kAskAfterLoss;
    place.guest = nullptr;
    return;
  }
  if (place.asking || now < place.ask_at) return;
  if (place.guest == nullptr) {
    const bool ipv6 = endpoint.host.contains(':');
    const absl::StatusOr<std::string> url = HostName(
        absl::StrCat(ipv6 ? "[" : "", endpoint.host, ipv6 ? "]:" : ":", endpoint.port), scheme_);
    if (!url.ok())
      return Warn(absl::StrCat(Printable(endpoint.host), ": ", url.status().message()));
    place.guest = peers_.DialAsGuest(*url, endpoint.address, endpoint.service_name);
  }
  if (place.guest == nullptr) return;
  if (const absl::Status why = place.guest->dial_error(); !why.ok() && place.listed > now) {
    Warn(absl::StrCat("can't connect to ", PlaceName(endpoint), ": ", why.message()));
  }
  if (!place.guest->connected()) return;
  place.asking = true;
  const Connection node = place.guest->connection();
  AskToDescribe(node, {}, gate_,
                [weak = weak_from_this(), key, process = node.peer()->Remote()->instance](
                    const absl::StatusOr<Description>& description) {
                  if (const auto self = weak.lock()) self->OnDescription(key, process, description);
                });
}

void DiscoveredMembers::OnDescription(const Key& key, const InstanceId& process,
                                      const absl::StatusOr<Description>& description) {
  const auto found = places_.find(key);
  if (found == places_.end()) return;
  Place& place = found->second;
  absl::StatusOr<std::string> name =
      description.ok() ? HostName(description->member) : description.status();
  place.asking = false;
  place.guest = nullptr;
  place.ask_at = peers_.clock()->Now() + (name.ok() ? kAskAgain : kAskAfterLoss);
  if (!name.ok()) {
    return Warn(absl::StrCat(PlaceName(place.endpoint),
                             " does not tell its name: ", name.status().message()));
  }
  place.member = *std::move(name);
  place.process = process;
  place.turn = ++turns_;
  changed_();
}

std::map<std::string, Endpoint> DiscoveredMembers::members() const {
  std::map<std::string, const Place*> newest;
  for (const auto& [key, place] : places_) {
    if (place.member.empty()) continue;
    const Place*& chosen = newest[place.member];
    if (chosen == nullptr || chosen->turn < place.turn) chosen = &place;
  }
  std::map<std::string, Endpoint> members;
  for (const auto& [name, place] : newest) members.emplace(name, place->endpoint);
  return members;
}

void DiscoveredMembers::Warn(const std::string& problem) {
  if (!warnings_.Due(problem, peers_.clock()->Now())) return;
  log_->Log(LogLevel::kWarning, absl::StrCat(source_->name(), ": ", problem));
}

}  // namespace grid::internal
