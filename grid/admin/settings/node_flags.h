// The settings of a server as flags of a program: shared by gridnode and gridctl.
//
//   NodeOptions options;
//   AddNodeFlags(app, NodeOption::Subject::kConnections, &options);
//   const ParseResult parsed = ParseArguments(app, argc, argv);
//   if (!parsed.go()) return parsed.status();
//   ... NameFlags(node.Start()) ...
#ifndef GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_
#define GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_

#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "grid/admin.h"
#include "grid/node/options/node_settings.h"

namespace CLI {
class App;
}

namespace grid::admin {

using internal::Setting;

// All settings of a server. The rows point into the arguments.
std::vector<Setting> ServerSettings(NodeOptions& node, AdminOptions& admin, LogLevel& log_level);

// The same rows, which point at the defaults.
const std::vector<Setting>& DefaultSettings();
// `key`: a flag without the dashes in front.
bool HasTrait(std::string_view key, unsigned any_of);
inline constexpr char kEmptyProtection[] =
    "is empty, which would switch it off; give it a value, or leave it out";

// Adds a flag to `app` for each setting of that group. Their fields must outlive the parsing.
void AddFlags(CLI::App& app, const std::vector<Setting>& settings, Setting::Group group);
void AddNodeFlags(CLI::App& app, NodeOption::Subject subject, NodeOptions* options);

// `status` of the library's, with our flags in the place of its options: --tls-key for
// NodeOptions::tls_key.
absl::Status NameFlags(const absl::Status& status);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_NODE_FLAGS_H_
