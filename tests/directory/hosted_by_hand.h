// Hosted directories without a Node, for tests of the directory and of the parts above it.
#ifndef GRID_TESTS_DIRECTORY_HOSTED_BY_HAND_H_
#define GRID_TESTS_DIRECTORY_HOSTED_BY_HAND_H_

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/client/hosted_backend.h"
#include "grid/directory/internal/hosted_directory.h"
#include "grid/manager.h"

namespace grid {

using internal::HostedDirectory;

// Whether the first host always leads, or the hosts elect a leader.
enum class Hosting { kFirst, kSuccession };

inline absl::StatusOr<HostedDirectory> MakeHostedDirectory(Manager& manager,
                                                           const std::vector<std::string>& hosts,
                                                           DirectoryOptions options,
                                                           Hosting hosting = Hosting::kFirst) {
  const std::vector<std::string> voters =
      hosting == Hosting::kFirst ? std::vector{hosts.front()} : internal::DefaultVoters(hosts);
  const bool votes = std::ranges::count(voters, manager.local()) > 0;
  if (!votes || hosting == Hosting::kSuccession) {
    internal::ElectedDirectoryOptions elected{.directory = std::move(options),
                                              .voters = [voters] { return voters; }};
    if (votes) elected.lists = {.voters = voters, .members = hosts};
    return internal::MakeElectedDirectory(manager, std::move(elected));
  }
  auto server = DirectoryServer::Serve(
      manager,
      {.io = options.io, .lease = options.lease, .members = hosts, .clock = options.clock});
  if (!server.ok()) return server.status();
  options.member = manager.local();
  auto directory = MakeDirectory(options, (*server)->Backend(*options.io, options.member));
  if (!directory.ok()) return directory.status();
  return HostedDirectory{*std::move(server), *std::move(directory)};
}

// Sends its requests to the host at the other end of `server`.
inline std::unique_ptr<DirectoryBackend> MakeHostedBackend(const Connection& server,
                                                           boost::asio::io_context& io) {
  return internal::MakeBackendOf([server] { return server; }, io);
}

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_HOSTED_BY_HAND_H_
