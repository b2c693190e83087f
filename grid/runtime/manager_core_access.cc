// ManagerCore: the log of refusals, the expiry of its certificate, and the list of its connections.
#include <algorithm>
#include <chrono>
#include <iterator>
#include <mutex>
#include <ratio>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/runtime/certificate_expiry.h"
#include "grid/runtime/manager_core.h"
#include "grid/runtime/peer.h"

namespace grid::internal {
namespace {

using Days = std::chrono::duration<double, std::ratio<86'400>>;

// The files may be replaced at any time.
constexpr std::chrono::minutes kCheckCertificateEvery{1};

}  // namespace

void ManagerCore::LogRefusal(std::string_view line, std::string_view subject,
                             std::string_view cause) {
  std::string key(subject);
  // The seconds by which a token has expired make no new cause.
  std::remove_copy_if(cause.begin(), cause.end(), std::back_inserter(key), absl::ascii_isdigit);
  {
    std::lock_guard lock(mutex_);
    if (!refusals_.Due(key, options_.clock->Now())) return;
  }
  Log(LogLevel::kWarning, line);
}

std::optional<double> ManagerCore::CertificateDays() const {
  std::shared_ptr<Network> network;
  {
    std::lock_guard lock(mutex_);
    network = network_;
  }
  const auto expiry = network == nullptr ? std::nullopt : network->CertificateExpiry();
  if (!expiry.has_value()) return std::nullopt;
  return Days(*expiry - options_.clock->WallNow()).count();
}

void ManagerCore::CheckCertificateExpiry() {
  const TimePoint now = clock()->Now();
  const double days = CertificateDays().value_or(kCertificateWarningDays);
  if (days >= kCertificateWarningDays) {
    expiry_warnings_.Reset();
  } else if (expiry_warnings_.Due(days > 0 ? "soon" : "expired", now)) {
    Log(days > 0 ? LogLevel::kWarning : LogLevel::kError,
        absl::StrCat("this node ", CertificateProblem(days), " (", options_.tls.certificate_file,
                     ")"));
  }
  if (certificate_timer_ == nullptr) {
    certificate_timer_ = std::make_unique<LoopTimer>(loops_->at(0).io(), *clock(),
                                                     [this] { CheckCertificateExpiry(); });
  }
  Days pause = kCheckCertificateEvery;
  if (days > 0) pause = std::min<Days>(pause, Days(days) + std::chrono::seconds(1));
  certificate_timer_->Set(now + std::chrono::duration_cast<Duration>(pause));
}

std::vector<Caller> ManagerCore::Connections() const {
  if (Inherited()) return {};
  std::vector<Caller> connections;
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    const std::shared_ptr<const Caller> remote = peer->Remote();
    if (remote->connection != 0 && !peer->is_self()) connections.push_back(*remote);
  }
  std::sort(connections.begin(), connections.end(),
            [](const Caller& a, const Caller& b) { return a.connection < b.connection; });
  return connections;
}

absl::Status ManagerCore::Disconnect(uint64_t connection) {
  if (Inherited()) return InheritedError();
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    if (!peer->is_self() && peer->Disconnect(connection)) return absl::OkStatus();
  }
  return absl::NotFoundError(absl::StrCat("there is no connection with the number ", connection));
}

}  // namespace grid::internal
