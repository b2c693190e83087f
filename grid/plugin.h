// Plugins: handlers and kinds of actors in shared objects, which gridnode loads from --plugins DIR.
//
//   absl::Status AddShop(grid::Node& node, const std::string& realm) {
//     node.Host(realm + "/cart", MakeCart);
//     return kPrice.Register(node.manager(), Price);
//   }
//   GRID_PLUGIN(AddShop);
//
// Build it as a MODULE library that links grid::plugin, and not the library itself: the host has that.
// A plugin runs with all rights of its host, and is never unloaded. grid/docs/plugins.md has more.
//
// A build without CMake can use the pkg-config module grid-plugin. With g++ it must add -fno-gnu-unique, so
// that each plugin has its own static variables. Plugins link with -nostdlib++, so a host of your own links
// libstdc++ as a shared library, or all of its archive.
//
// gridnode raises its limit on open files, so a descriptor can be too high for select. Use poll, or give
// the process a hard limit of 1024.
#ifndef GRID_GRID_PLUGIN_H_
#define GRID_GRID_PLUGIN_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/isolated_client.h"
#include "grid/node.h"
#include "grid/version.h"

// Names the plugin's entry point, which is called before the node starts, or at a reload. Write it once
// in a plugin, outside any namespace. The host finds the release in the file before it runs any of its code.
#define GRID_PLUGIN(function)                                                          \
  extern "C" __attribute__((visibility("default"))) void grid_plugin_load(             \
      ::grid::Node& node, const std::string& realm, absl::Status& status) {            \
    status = (function)(node, realm);                                                  \
  }                                                                                    \
  extern "C" __attribute__((visibility("default"))) const char grid_plugin_release[] = \
      "grid plugin for release " GRID_VERSION

namespace grid {

// Loads `folder`/REALM/*.so into `node`, which has not started, in the order of their paths, and
// returns these paths. Hidden files are skipped. The program must export the library's symbols: see
// grid_plugin_host in grid/docs/plugins.md. Link grid::admin.
//
// The first error ends it and names the file. kInvalidArgument: the file was built for another
// release, is truncated or no plugin, can be written by every user, is not in the folder of a realm,
// or repeats Protobuf definitions of this process, which a forked copy of the process finds out.
// Otherwise the error is that of the plugin's entry point.
//
// The realm's folder and `folder` must not be writable by every user either. A read-only volume is exempt.
//
// Static constructors may run twice, because of the forked copy. If that trial fails for another reason
// than a repeated definition, the plugin is loaded unchecked. CheckPlugins and `gridnode --check` find no
// repeated definitions. To use a file that repeats some, remove the other version and restart.
absl::StatusOr<std::vector<std::string>> LoadPlugins(Node& node, const std::string& folder);

// The same for a node that runs: loads the files that are not in `loaded`, and adds them to it. One call
// at a time. A kind with a greater Kind::version replaces the hosted one. If a plugin's entry point
// fails, its kinds and handlers are discarded, and its next build needs a new file name. Only handlers
// that it registered before hosting a kind with a version stay until a restart.
//
// A new version may repeat its handler ids after it has called Host. Before that, the node can't recognize
// the version, and a repeated id is a conflict. Kinds and handlers take effect when the entry point has
// returned, except for the handlers that would stay. Use this function for settings.admin.reload.
absl::Status LoadNewPlugins(Node& node, const std::string& folder,
                            std::vector<std::string>* loaded);

// Returns the paths that LoadPlugins would load, after the checks that run none of their code.
// Use it for ProgramOptions::check.
absl::StatusOr<std::vector<std::string>> CheckPlugins(const std::string& folder);

// RunIsolatedActor (actor/isolated_processes.h) for the kinds of plugins; call it before that one. It
// returns nullopt in all other processes. The plugin's entry point runs again, with a Node that never
// starts. Without `client`, the actor's first ActorContext::system connects its process to the cluster, as
// a client with the member's credentials. That blocks the actor for at most 5 s.
// The entry point's side effects are repeated, and its Node can't send. A host with its own Authenticator
// or network passes `client`.
std::optional<int> RunIsolatedPluginActor(int argc, char** argv,
                                          const IsolatedClientFunction& client = nullptr);

}  // namespace grid

#endif  // GRID_GRID_PLUGIN_H_
