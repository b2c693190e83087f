#include "grid/node/dns_seeds.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/node/discovery_protocol.h"
#include "grid/runtime/manager_core.h"

namespace grid::internal {
namespace {

constexpr std::string_view kAddressSeed = "dns://";
constexpr std::string_view kSrvSeed = "srv://";
constexpr std::chrono::seconds kLookUpInterval{2};
// An address whose member is not connected for so long may belong to another member by now.
constexpr std::chrono::seconds kIdentifyAgain{10};

}  // namespace

bool IsDnsSeed(std::string_view text) {
  return text.starts_with(kAddressSeed) || text.starts_with(kSrvSeed);
}

absl::StatusOr<DnsSeed> ParseDnsSeed(const std::string& text, const std::string& scheme) {
  const bool srv = text.starts_with(kSrvSeed);
  const std::string rest = IsDnsSeed(text) ? text.substr(kSrvSeed.size()) : text;
  if (srv) {
    if (!rest.empty() && rest.find_first_of(":/ ") == std::string::npos) {
      return DnsSeed{.type = DnsType::kSrv, .scheme = scheme, .name = rest};
    }
    return absl::InvalidArgumentError(absl::StrCat(text, ": not srv://NAME, without a port"));
  }
  const absl::StatusOr<std::string> url = HostName(rest, scheme);
  if (!url.ok())
    return absl::InvalidArgumentError(absl::StrCat(text, ": ", url.status().message()));
  return DnsSeed{.scheme = scheme, .name = ParseHostUrl(*url)->host, .url = *url};
}

DnsMembers::DnsMembers(DnsSeed seed, const Manager& manager, std::shared_ptr<IoGate> gate,
                       std::shared_ptr<LogSink> log)
    : seed_(std::move(seed)),
      self_(manager.local()),
      core_(CoreAccess::Of(manager)),
      peers_(manager),
      gate_(std::move(gate)),
      log_(std::move(log)) {}

void DnsMembers::Poll(TimePoint now) {
  if (now >= look_up_at_) {
    look_up_at_ = TimePoint::max();
    core_->LookUp(seed_.name, seed_.type, [gate = gate_, weak = weak_from_this()](DnsResult found) {
      gate->PostTo(weak, [found = std::move(found)](DnsMembers& self) mutable {
        self.OnRecords(std::move(found));
      });
    });
  }
  for (auto& [record, node] : nodes_) Identify(record, node, now);
}

void DnsMembers::OnRecords(DnsResult records) {
  look_up_at_ = peers_.clock()->Now() + kLookUpInterval;
  if (absl::IsCancelled(records.status())) return;
  if (!records.ok()) return Warn(absl::StrCat("the lookup failed: ", records.status().message()));
  std::sort(records->begin(), records->end());
  if (records->size() > kMaxRecords) {
    Warn(absl::StrCat("only the first ", kMaxRecords, " records are used"));
    records->resize(kMaxRecords);
  }
  std::erase_if(nodes_, [&](const auto& entry) {
    return !std::binary_search(records->begin(), records->end(), entry.first);
  });
  for (const DnsRecord& record : *records) nodes_.try_emplace(record);
}

void DnsMembers::Identify(const DnsRecord& record, Node& node, TimePoint now) {
  if (!node.name.empty() &&
      (node.name == self_ || peers_.To(node.name).state() == ConnectionState::kConnected)) {
    node.ask_at = now + kIdentifyAgain;
    node.guest = nullptr;
  }
  if (node.asking || now < node.ask_at) return;
  if (node.guest == nullptr) {
    node.guest =
        seed_.type == DnsType::kSrv
            ? peers_.DialAsGuest(absl::StrCat(seed_.scheme, "://", record.host, ":", record.port))
            : peers_.DialAsGuest(seed_.url, record.host);
  }
  if (node.guest == nullptr) return;
  if (const absl::Status why = node.guest->dial_error(); !why.ok()) {
    Warn(absl::StrCat("can't connect to ", record.host, ": ", why.message()));
  }
  if (!node.guest->connected()) return;
  node.asking = true;
  auto described = [weak = weak_from_this(), record](const absl::StatusOr<Description>& answer) {
    const auto self = weak.lock();
    if (self == nullptr || !self->nodes_.contains(record)) return;
    Node& asked = self->nodes_.at(record);
    absl::StatusOr<std::string> name = answer.ok() ? HostName(answer->member) : answer.status();
    if (!name.ok()) {
      self->Warn(absl::StrCat(record.host, " does not tell its name: ", name.status().message()));
    }
    const Duration pause = name.ok() ? kIdentifyAgain : kLookUpInterval;
    asked = {.name = name.value_or(asked.name), .ask_at = self->peers_.clock()->Now() + pause};
  };
  AskToDescribe(node.guest->connection(), {}, gate_, std::move(described));
}

std::set<std::string> DnsMembers::names() const {
  std::set<std::string> names;
  for (const auto& [record, node] : nodes_) {
    if (!node.name.empty()) names.insert(node.name);
  }
  return names;
}

void DnsMembers::Warn(const std::string& problem) {
  if (!warnings_.Due(problem, peers_.clock()->Now())) return;
  log_->Log(LogLevel::kWarning, absl::StrCat("DNS seed ", seed_.name, ": ", problem));
}

}  // namespace grid::internal
