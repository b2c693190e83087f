// HostedDirectory: a directory that the members run themselves. It needs no external service, and
// is the default for a small cluster.
//
//   std::vector<std::string> hosts = {"http://a:9000", "http://b:9000", "http://c:9000"};
//   // On each, once the peers are added and before the manager starts.
//   absl::StatusOr<HostedDirectory> names =
//       MakeHostedDirectory(manager, hosts, {.io = &io}, {}, Hosting::kSuccession);
//   absl::Status ready = co_await names->directory->WaitReady(10s);
//
// One member, the directory leader, holds the names in memory. Its restart loses no registrations;
// see DirectoryServer.
#ifndef GRID_GRID_DIRECTORY_HOSTED_DIRECTORY_H_
#define GRID_GRID_DIRECTORY_HOSTED_DIRECTORY_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_backend.h"
#include "grid/directory/directory_options.h"
#include "grid/directory/directory_server.h"
#include "grid/manager.h"

namespace grid {

enum class Hosting {
  // The first host is always the leader. While it is down, Resolve returns cached results, no new
  // name can be registered, and leases expire.
  kFirst,
  // When the leader fails, another is elected within 10 s, as long as a majority of the voters is
  // available. With fewer than three hosts only the first one votes.
  kSuccession,
};

struct HostedDirectory {
  std::unique_ptr<DirectoryServer> server;  // null on a member that is never the leader
  std::unique_ptr<Directory> directory;     // to be destroyed first
  bool needs_majority = false;              // true with kSuccession and enough hosts
  std::vector<std::string> keepers = {};    // the members that can be the leader
};

// `hosts` lists the members. Other processes may connect as clients. With more than 9 hosts, the
// first 9 are the voters. `hosts`, its order, `hosting` and the clock must be the same on all
// members. Use a Node for a cluster whose members change. The lease and the clock also apply to the
// server, so with kFirst, shorten the first host's lease last. An empty `options.member` means the
// manager's name.
//
// The manager may be destroyed before the directory, which then can't reach any host, or after both
// the directory and `options.io`. kInvalidArgument names the invalid option.
absl::StatusOr<HostedDirectory> MakeHostedDirectory(Manager& manager,
                                                    const std::vector<std::string>& hosts,
                                                    DirectoryOptions options,
                                                    RegistryLimits limits = {},
                                                    Hosting hosting = Hosting::kFirst);

// Creates only the backend, which sends its requests to the host at the other end of `server`.
std::unique_ptr<DirectoryBackend> MakeHostedBackend(Connection server, boost::asio::io_context& io);
// The same for a client that knows one host. If another host is the leader, the backend adds that
// host as a peer and sends its requests there. `manager` must outlive the backend.
std::unique_ptr<DirectoryBackend> MakeHostedBackend(Manager& manager, const std::string& host,
                                                    boost::asio::io_context& io);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_HOSTED_DIRECTORY_H_
