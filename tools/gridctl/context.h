// The settings of gridctl's connection that somebody has saved under a name.
#ifndef GRID_TOOLS_GRIDCTL_CONTEXT_H_
#define GRID_TOOLS_GRIDCTL_CONTEXT_H_

#include <filesystem>

#include "absl/status/status.h"

namespace grid::tools {

// Puts the settings of the context that is in use into the environment, where they count unless the
// environment or the command line says otherwise. An error names the context or its file.
absl::Status LoadContext();

// The folder of the contexts, which need not exist. Empty: this user has none.
std::filesystem::path ContextFolder();

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_CONTEXT_H_
