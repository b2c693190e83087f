// The options of a Node as flags of a program: shared by gridnode and gridctl.
//
//   NodeOptions options;
//   AddNodeFlags(app, NodeOption::Subject::kConnections, &options);
//   const ParseResult parsed = ParseArguments(app, argc, argv);
//   if (!parsed.go()) return parsed.status();
//   ... NameFlags(node.Start()) ...
#ifndef GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_
#define GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_

#include "absl/status/status.h"
#include "grid/node_options.h"

namespace CLI {
class App;
}

namespace grid::admin {

// Adds a flag to `app` for each option of that subject. `options` must outlive the parsing.
void AddNodeFlags(CLI::App& app, NodeOption::Subject subject, NodeOptions* options);

// `status` of the library's, with our flags in the place of its options: --tls-key for
// NodeOptions::tls_key.
absl::Status NameFlags(const absl::Status& status);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_
