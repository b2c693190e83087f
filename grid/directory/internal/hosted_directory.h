// HostedDirectory: a directory that the members run themselves. The elected leader holds the names in
// memory. Its restart loses no registrations; see DirectoryServer.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_HOSTED_DIRECTORY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_HOSTED_DIRECTORY_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_options.h"
#include "grid/directory/internal/election/election.h"
#include "grid/directory/internal/server/directory_server.h"
#include "grid/manager.h"

namespace grid::internal {

struct HostedDirectory {
  std::unique_ptr<DirectoryServer> server;  // null on a node that never leads
  std::unique_ptr<Directory> directory;     // to be destroyed first
};

struct ElectedDirectoryOptions {
  DirectoryOptions directory;  // an empty `member` means the manager's name
  RegistryLimits limits = {};
  // With these, this process takes part in the election and has a DirectoryServer.
  std::optional<MemberLists> lists = {};
  bool open = false;  // see ElectionSetup
  // Returns the members to ask who leads. Called on the directory's thread.
  std::function<std::vector<std::string>()> voters = nullptr;
};

// The manager may be destroyed before the directory, which then can't reach any host, or after both
// the directory and its `io`. kInvalidArgument names the invalid option.
absl::StatusOr<HostedDirectory> MakeElectedDirectory(Manager& manager,
                                                     ElectedDirectoryOptions options);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_HOSTED_DIRECTORY_H_
