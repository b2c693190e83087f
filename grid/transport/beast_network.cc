#include "grid/transport/beast_network.h"

#include <utility>

#include "grid/transport/beast_config.h"
#include "grid/transport/certificates.h"
#include "grid/transport/dial_host.h"
#include "grid/transport/dns_records.h"
#include "grid/transport/listener.h"

namespace grid {
namespace {

class BeastNetwork final : public Network {
 public:
  explicit BeastNetwork(std::shared_ptr<const internal::BeastConfig> config)
      : config_(std::move(config)) {}

  void Dial(DialRequest request, absl::AnyInvocable<void(DialResult)> done) override {
    internal::DialHost(config_, std::move(request), std::move(done));
  }

  absl::StatusOr<std::unique_ptr<Listener>> Listen(ListenRequest request) override {
    return internal::StartListener(config_, std::move(request));
  }

  std::optional<WallTime> CertificateExpiry() override { return config_->certificates->Expiry(); }
  CertificateReport ReportCertificates() override { return config_->certificates->Report(); }

  void LookUp(const std::string& name, DnsType type,
              absl::AnyInvocable<void(DnsResult)> done) override {
    internal::LookUpRecords(name, type, std::move(done));
  }

 private:
  const std::shared_ptr<const internal::BeastConfig> config_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<Network>> MakeBeastNetwork(TlsOptions tls, TransportLimits limits,
                                                          SocketOptions sockets,
                                                          std::shared_ptr<Clock> clock,
                                                          std::shared_ptr<LogSink> log) {
  auto certificates = internal::Certificates::Open(std::move(tls), clock, log);
  if (!certificates.ok()) return certificates.status();
  return std::make_shared<BeastNetwork>(
      std::make_shared<const internal::BeastConfig>(internal::BeastConfig{
          *std::move(certificates), limits, sockets, std::move(clock), std::move(log)}));
}

}  // namespace grid
