#include "grid/directory/local_directory.h"

#include <utility>

#include "grid/base/host_url.h"
#include "grid/directory/directory_client.h"
#include "grid/directory/internal/server/local_backend.h"
#include "grid/directory/internal/server/registry_host.h"

namespace grid {
namespace {

LocalDirectoryOptions WithDefaults(LocalDirectoryOptions options) {
  if (options.clock == nullptr) options.clock = RealClock();
  return options;
}

}  // namespace

LocalDirectory::LocalDirectory(LocalDirectoryOptions options)
    : options_(WithDefaults(std::move(options))),
      host_(std::make_shared<internal::RegistryHost>(
          options_.clock, RegistryOptions{.lease = options_.lease, .limits = options_.limits})) {
  host_->StartTimer(*options_.io);
}

LocalDirectory::~LocalDirectory() { host_->StopTimer(*options_.io); }

absl::StatusOr<std::unique_ptr<Directory>> LocalDirectory::Join(DirectoryOptions options) {
  if (absl::Status status = options.Check(); !status.ok()) return status;
  if (options.clock == nullptr) options.clock = RealClock();
  if (options.lease != options_.lease || options.clock != options_.clock) {
    return absl::InvalidArgumentError(
        "DirectoryOptions::lease and clock must be those of the LocalDirectory");
  }
  options.member = NormalName(options.member);
  auto backend = std::make_unique<internal::LocalBackend>(host_, *options.io, options.member);
  return MakeDirectory(std::move(options), std::move(backend));
}

void LocalDirectory::SetReachable(const std::string& member, bool reachable) {
  host_->SetReachable(NormalName(member), reachable);
}

RegistryStats LocalDirectory::Stats() const { return host_->Stats(); }

}  // namespace grid
