// Makes a hosted directory whose leader is elected.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTED_DIRECTORY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTED_DIRECTORY_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/hosted_directory.h"
#include "grid/directory/internal/election/election.h"

namespace grid::internal {

struct ElectedDirectoryOptions {
  DirectoryOptions directory;
  RegistryLimits limits = {};
  // With these, this process takes part in the election and has a DirectoryServer.
  std::optional<MemberLists> lists = {};
  bool open = false;  // see ElectionSetup
  // Returns the members to ask who leads. Called on the directory's thread.
  std::function<std::vector<std::string>()> voters = nullptr;
};

// Sets only `server` and `directory` of the result. kInvalidArgument names the invalid option.
absl::StatusOr<HostedDirectory> MakeElectedDirectory(Manager& manager,
                                                     ElectedDirectoryOptions options);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTED_DIRECTORY_H_
