#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/discovery/internal/sources.h"
#include "grid/loop/io_gate.h"
#include "grid/loop/loop_timer.h"
#include "grid/runtime/manager/manager_core.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kLookUpInterval{2};

class DnsDiscovery final : public Discovery, public std::enable_shared_from_this<DnsDiscovery> {
 public:
  DnsDiscovery(DiscoverySeed seed, const Manager& manager)
      : seed_(std::move(seed)), core_(CoreAccess::Of(manager)) {}

  std::string name() const override { return absl::StrCat("DNS seed ", seed_.name); }
  void Start(DiscoveryContext context) override {
    context_ = std::move(context);
    gate_ = std::make_shared<IoGate>(*context_.io);
    timer_.emplace(*context_.io, *context_.clock, [this] { LookUp(); });
    LookUp();
  }
  void Stop() override {
    gate_->Close();
    timer_.reset();
  }

 private:
  bool srv() const { return seed_.kind == DiscoverySeed::Kind::kSrv; }

  void LookUp() {
    core_->LookUp(seed_.name, srv() ? DnsType::kSrv : DnsType::kAddress,
                  [gate = gate_, weak = weak_from_this()](DnsResult records) {
                    gate->PostTo(weak, [records = std::move(records)](DnsDiscovery& self) {
                      self.OnRecords(records);
                    });
                  });
  }

  void OnRecords(const DnsResult& records) {
    if (!timer_.has_value()) return;
    timer_->Set(context_.clock->Now() + kLookUpInterval);
    if (absl::IsCancelled(records.status())) return;  // the manager is not running
    if (!records.ok()) {
      return context_.report(
          absl::UnavailableError(absl::StrCat("the lookup failed: ", records.status().message())));
    }
    // RFC 6125: a certificate is checked against the domain of an SRV name, without its _service
    // and _protocol labels.
    absl::string_view domain = absl::StripSuffix(seed_.name, ".");
    while (srv() && absl::StartsWith(domain, "_") && absl::StrContains(domain, '.')) {
      domain.remove_prefix(domain.find('.') + 1);
    }
    std::vector<Endpoint> endpoints;
    for (const DnsRecord& record : *records) {
      endpoints.push_back(srv() ? Endpoint{.host = record.host,
                                           .port = record.port,
                                           .service_name = std::string(domain)}
                                : Endpoint{std::string(domain),
                                           static_cast<uint16_t>(std::stoi(seed_.port)),
                                           record.host});
    }
    context_.report(std::move(endpoints));
  }

  const DiscoverySeed seed_;
  const std::shared_ptr<ManagerCore> core_;
  DiscoveryContext context_;
  std::shared_ptr<IoGate> gate_;
  std::optional<LoopTimer> timer_;
};

}  // namespace

std::shared_ptr<Discovery> MakeDnsDiscovery(DiscoverySeed seed, const Manager& manager) {
  return std::make_shared<DnsDiscovery>(std::move(seed), manager);
}

}  // namespace grid::internal
