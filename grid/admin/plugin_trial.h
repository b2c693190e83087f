// Finds out whether loading a plugin would register a Protobuf file, symbol or extension twice.
//
// libprotobuf then aborts the process inside dlopen, and has no way to ask beforehand. The plugin's
// bytes can't decide it either: the result depends on its libraries, and on the symbols that the
// dynamic linker shares with the host. So a forked copy of this process loads the plugin first.
#ifndef GRID_GRID_ADMIN_PLUGIN_TRIAL_H_
#define GRID_GRID_ADMIN_PLUGIN_TRIAL_H_

#include <optional>
#include <string>

namespace grid::internal {

// Returns libprotobuf's message if it ends the copy. The copy runs the static constructors of `path`
// and its libraries, without this process's descriptors and threads, and can't write files or open
// sockets. Any other failure may be due to that, and so returns nullopt. Blocks for at most 5 s.
// No pthread_atfork handler runs.
std::optional<std::string> FindProtobufConflict(const std::string& path);

}  // namespace grid::internal

#endif  // GRID_GRID_ADMIN_PLUGIN_TRIAL_H_
