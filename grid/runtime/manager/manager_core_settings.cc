// ManagerCore: settings that change while it runs, and the expiry of its certificate.
#include <chrono>
#include <mutex>
#include <ratio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/access/access_rules.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/transport/certificates.h"

namespace grid::internal {
namespace {

using Days = std::chrono::duration<double, std::ratio<86'400>>;

struct ExpiryDays {
  double left;
  double warned_of;  // the last days, in which there is a warning
};

std::optional<ExpiryDays> ExpiryOf(Network& network, WallTime now) {
  const std::optional<WallTime> expiry = network.CertificateExpiry();
  if (!expiry.has_value()) return std::nullopt;
  const std::optional<WallTime> renew_by = network.ReportCertificates().renew_by;
  return ExpiryDays{Days(*expiry - now).count(), renew_by.has_value()
                                                     ? Days(*expiry - *renew_by).count()
                                                     : kCertificateWarningDays};
}

}  // namespace

void ManagerCore::WatchSettings(const std::shared_ptr<Network>& network) {
  using enum SettingsWatch::Affects;
  settings_.Add(network->ReportCertificates().files, kOwnCredentials);
  settings_.Add(context_.credentials.own_file(), kOwnCredentials);
  for (const auto& file : context_.credentials.files()) settings_.Add(file, kAccess);
  std::vector<Authorizer> authorizers;
  for (const Interceptor& interceptor : context_.options.server_interceptors) {
    const auto* const rules = interceptor.target<Authorizer>();
    if (rules == nullptr) continue;
    settings_.Add(rules->file, kAccess);
    authorizers.push_back(*rules);
  }
  // The settings are a member of this object, so they can't outlive it.
  const auto find_warnings = [this, network, authorizers] {
    SettingState state{.warnings = context_.credentials.Conflicts()};
    for (const Authorizer& rules : authorizers) {
      state.warnings.append_range(rules.warnings);
      state.warnings.append_range(rules.UnknownNames(context_.handlers));
    }
    const CertificateReport report = network->ReportCertificates();
    if (!report.not_yet_valid.empty()) state.warnings.push_back(report.not_yet_valid);
    // A server and its clients may well have different CAs.
    if (!report.of_another_ca.empty() && !context_.options.client && !Peers().empty()) {
      state.warnings.push_back(report.of_another_ca);
    }
    return state;
  };
  if (context_.watches_credentials || !authorizers.empty()) {
    settings_.Add(DerivedSetting(context_.clock, context_.options.log, find_warnings));
  }
  settings_seen_ = settings_.Check();
}

// Revocations follow a change one look later. Dialers have renewed their credentials by then, and an
// editor has finished writing the file.
void ManagerCore::LookAtSettings() {
  SettingsWatch::Summary now = settings_.Check();
  const bool renews = now.own_credentials != settings_seen_.own_credentials;
  const bool revokes = revocations_due_.exchange(now.access != settings_seen_.access);
  settings_seen_ = std::move(now);
  PeerList peers;
  if (renews || revokes) {
    std::lock_guard lock(mutex_);
    peers = AllPeers();
  }
  for (const auto& peer : peers) {
    if (renews) peer->BeginRenewal();
    if (revokes) peer->ApplyRevocations();
  }
  LogCertificateExpiry(*network_);
  if (settings_timer_ == nullptr) {
    settings_timer_ = std::make_unique<LoopTimer>(context_.loops->at(0).io(), *context_.clock,
                                                  [this] { LookAtSettings(); });
  }
  settings_timer_->Set(context_.clock->Now() + kSettingsCheckInterval);
}

void ManagerCore::LogCertificateExpiry(Network& network) {
  const std::optional<ExpiryDays> days = ExpiryOf(network, context_.clock->WallNow());
  if (!days.has_value() || days->left >= days->warned_of) return expiry_warnings_.Reset();
  if (!expiry_warnings_.Due(days->left > 0 ? "soon" : "expired", context_.clock->Now())) return;
  context_.Log(days->left > 0 ? LogLevel::kWarning : LogLevel::kError,
               absl::StrCat("this node ", CertificateProblem(days->left), " (",
                            context_.options.tls.certificate_file, ")"));
}

void ManagerCore::AddSettingStats(ManagerStats* stats) const {
  SettingsWatch::Summary summary = settings_.Check();
  std::erase_if(summary.warnings, IsOnlyAdvice);
  stats->setting_warnings = summary.warnings.size();
  // Saturation has its own gauge, so that a peak of load raises no alert about settings.
  const IoLoops& loops = *context_.loops;
  stats->saturated_io_threads = loops.CountSaturated(stats->io_threads);
  if (stats->saturated_io_threads > 0) summary.warnings.push_back(loops.SaturationWarning());
  stats->settings_not_applied = summary.faults.size();
  stats->setting_problems = std::move(summary.faults);
  for (std::string& warning : summary.warnings)
    stats->setting_problems.push_back(std::move(warning));
  std::shared_ptr<Network> network;
  {
    std::lock_guard lock(mutex_);
    network = network_;
  }
  const auto days =
      network == nullptr ? std::nullopt : ExpiryOf(*network, context_.clock->WallNow());
  if (!days.has_value()) return;
  stats->certificate_days = days->left;
  stats->certificate_warning_days = days->warned_of;
}

}  // namespace grid::internal
