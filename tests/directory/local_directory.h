// LocalDirectory: one table in this process, which several members join. Any thread.
#ifndef GRID_TESTS_DIRECTORY_LOCAL_DIRECTORY_H_
#define GRID_TESTS_DIRECTORY_LOCAL_DIRECTORY_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/host_url.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_options.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/server/local_backend.h"
#include "grid/directory/internal/server/registry.h"
#include "grid/directory/internal/server/registry_host.h"

namespace grid {

struct LocalDirectoryOptions {
  boost::asio::io_context* io = nullptr;
  std::chrono::milliseconds lease{15'000};  // must be that of the members
  RegistryLimits limits = {};
  std::shared_ptr<Clock> clock = RealClock();  // must be that of the members
};

class LocalDirectory {
 public:
  explicit LocalDirectory(const LocalDirectoryOptions& options)
      : io_(*options.io),
        host_(std::make_shared<internal::RegistryHost>(
            options.clock, RegistryOptions{.lease = options.lease, .limits = options.limits})) {
    host_->StartTimer(io_);
  }
  ~LocalDirectory() { host_->StopTimer(io_); }

  absl::StatusOr<std::unique_ptr<Directory>> Join(DirectoryOptions options) {
    if (absl::Status status = options.Check(); !status.ok()) return status;
    options.member = NormalName(options.member);
    auto backend = internal::MakeLocalBackend(host_, *options.io, options.member);
    return MakeDirectory(std::move(options), std::move(backend));
  }

  // While false the member can't reach the table, as if the network were cut.
  void SetReachable(const std::string& member, bool reachable) {
    host_->SetReachable(NormalName(member), reachable);
  }

  RegistryStats Stats() const { return host_->Stats(); }

 private:
  boost::asio::io_context& io_;
  const std::shared_ptr<internal::RegistryHost> host_;
};

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_LOCAL_DIRECTORY_H_
