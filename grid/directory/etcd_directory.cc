#include "grid/directory/etcd_directory.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"

namespace grid {

absl::StatusOr<std::unique_ptr<Directory>> MakeEtcdDirectory(EtcdOptions etcd,
                                                             DirectoryOptions options) {
  if (absl::Status status = options.Check(); !status.ok()) return status;
  if (options.clock == nullptr) options.clock = RealClock();
  options.member = NormalName(options.member);
  const std::string prefix = etcd.prefix;
  auto gateway =
      internal::EtcdGateway::Make(std::move(etcd), *options.io, options.clock, options.log);
  if (!gateway.ok()) return gateway.status();
  auto backend = std::make_unique<internal::EtcdBackend>(*options.io, *std::move(gateway), prefix,
                                                         options.lease, options.attempt);
  return MakeDirectory(std::move(options), std::move(backend));
}

}  // namespace grid
