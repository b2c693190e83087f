// MakeManagerOptions: the options of a Node's Manager, from those of the Node.
//
// Pure functions, but for the files that the options name.
#ifndef GRID_GRID_NODE_OPTIONS_MANAGER_OPTIONS_H_
#define GRID_GRID_NODE_OPTIONS_MANAGER_OPTIONS_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/node/options/node_settings.h"

namespace grid::internal {

// For names that are typed without a scheme: https if the node has a certificate or an https name, or
// is a client with authorities. Otherwise http.
const char* DefaultScheme(const NodeOptions& options);

// The name of a host as it was typed, with a scheme. kInvalidArgument begins with `option`.
absl::StatusOr<std::string> TypedHost(const char* option, const std::string& text,
                                      const NodeOptions& options);

// Whether the system is to choose the port of this member.
bool WantsFreePort(const NodeOptions& options);
// Replaces the ports at the ends of `local` and, unless it is empty, `listen`.
void SetOwnPort(NodeOptions* options, uint16_t port);

// Gives `local` and `members` a scheme, removes duplicates and ourselves from `members`, and sets
// an empty `listen`. kInvalidArgument names the option.
absl::Status Tidy(NodeOptions* options);

// kInvalidArgument names the option that is wrong. The token file is read now and when it changes.
absl::StatusOr<ManagerOptions> MakeManagerOptions(const NodeOptions& options);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_MANAGER_OPTIONS_H_
