// DirectoryChoice: where a node's names are kept, as NodeOptions::directory says.
//
//   absl::StatusOr<DirectoryChoice> choice = ChooseDirectory(options);
#ifndef GRID_GRID_NODE_OPTIONS_DIRECTORY_CHOICE_H_
#define GRID_GRID_NODE_OPTIONS_DIRECTORY_CHOICE_H_

#include <boost/asio/io_context.hpp>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/hosted_directory.h"
#include "grid/manager.h"
#include "grid/node_options.h"

namespace grid::internal {

struct DirectoryChoice {
  enum class Kind { kNone, kLocal, kHosted, kEtcd };
  Kind kind = Kind::kNone;
  std::string host = {};  // of kHosted: the only voter; empty: the usual voters
  EtcdOptions etcd = {};  // of kEtcd
};

// Whether `directory` names an etcd, which a program can use without a node.
bool IsEtcd(const NodeOptions& options);

// Reads the password, if there is one. kInvalidArgument names the option that is wrong, or that
// this directory has no use for.
absl::StatusOr<DirectoryChoice> ChooseDirectory(const NodeOptions& options);

// Opens the chosen directory, which must not be kNone. `manager` has its peers and is not started.
// Only kHosted uses more of `options` than `directory` and `limits`. The result has a `server` if
// this process can lead: with kLocal, and with kHosted on a member.
absl::StatusOr<HostedDirectory> OpenDirectory(Manager& manager, DirectoryChoice choice,
                                              ElectedDirectoryOptions options);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_DIRECTORY_CHOICE_H_
