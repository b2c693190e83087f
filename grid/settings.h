// Settings: a server's options from its command line and a YAML file, with the flags of gridnode.
//
//   int main(int argc, char** argv) {
//     grid::Settings settings = grid::ReadSettings(argc, argv);
//     if (settings.exit_status) return *settings.exit_status;
//     grid::Node node(settings.node);
//     node.Host("shop/cart", MakeCart);
//     return settings.Finish(grid::Serve(node, settings));
//   }
//
// The flags --kinds, --realm, --compress, --http-calls and --plugins are gridnode's alone.
//
// Link grid::admin, built with CLI11 and yaml-cpp. grid/docs/operating.md has more.
#ifndef GRID_GRID_SETTINGS_H_
#define GRID_GRID_SETTINGS_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "grid/admin.h"
#include "grid/node.h"
#include "grid/node_options.h"

namespace grid {

namespace admin {
struct SettingsSource;
}

// A flag of the program's own, which is also a key of its YAML file. Only ReadSettings writes the
// value. If a reload finds another one, it says that a restart is needed. It replaces a flag of the
// library that has the same name.
struct ProgramFlag {
  std::string name;                                                          // "--data-dir"
  std::variant<std::string*, bool*, int*, std::vector<std::string>*> value;  // holds the default
  std::string help = {};
  std::vector<std::string> choices = {};  // empty: any value
  std::string needs = {};                 // the name of an earlier flag that must be given with it
  bool shown = false;  // by --check, which otherwise hides the value because it may be a secret
};

struct ProgramOptions {
  std::string name = {};  // in messages and in the log; empty: that of the executable
  std::string description = {};
  // --local is required, unless this has it or is a client. A server without a cluster sets `directory` to
  // "none".
  NodeOptions defaults = {};
  std::vector<ProgramFlag> flags = {};
  // For --check: checks what the program's own flags name, and logs warnings. It must change nothing.
  std::function<absl::Status(LogSink& log)> check = nullptr;
  std::string version = {};  // the program's own, for --version, `gridctl status` and the console
};

struct Settings {
  // Set if the program should exit now: 0 after --help, --version or --manual, and 2 after bad
  // arguments, which standard error has explained. After --check it is 0, or 1 after a warning, or 2
  // after an error.
  std::optional<int> exit_status = {};
  // `node.manager.log` is `admin.log`. It writes to the log of the defaults, or to standard error.
  // `node.members` lists only the other members. Node::Group includes this one.
  NodeOptions node = {};
  AdminOptions admin = {};
  // Serve calls it once the node listens.
  std::function<void()> on_ready = nullptr;

  // Prints an error, with flags in the place of options, and returns the exit status for it: 0 for
  // OK, 2 for kInvalidArgument, otherwise 1.
  int Finish(const absl::Status& status) const;

  std::shared_ptr<const admin::SettingsSource> source = nullptr;  // for Serve
};

// The command line takes precedence over the file of --config, and that over the defaults.
// Relative paths are resolved once, when the node is made.
//
// --check runs no code of a plugin. It requires credentials for an address to listen on that does not resolve
// to loopback. These warnings are about valid settings, so they fail neither --check nor `gridctl status`,
// and do not count in setting_warnings:
// - In the log and in --check: a value contains ${, --directory is empty, a variable GRIDNODE_* is set and
//   ignored, or the subroute of an access rule ends in a semicolon or a comma.
// - Only in the log: the file of CAs has a revocation list.
// - On standard error: a flag has taken another flag as its value. For a security flag, that is an error.
Settings ReadSettings(int argc, char** argv, ProgramOptions program = {});

// Serve(Node&) of grid/serve.h with an Admin, for a node that was made from `settings.node`.
//
// SIGHUP and `gridctl reload` read the settings and all files again, apply the peers, the voters and
// the log level, and then call `settings.admin.reload` if it is set. A reload fails if a file is not in
// force afterwards, or if the peers or voters can't be applied. It refuses a file without any settings if
// that would drop peers: write `peer: []` to remove all.
//
// Actors that outlast the drain are a warning in the log, and no error. The result is kDataLoss if a stop
// hook failed, or was skipped or cancelled, during the stop. A second SIGTERM or SIGINT ends the process at
// once with status 1.
//
// systemd's NOTIFY_SOCKET gets READY=1 once the server listens, without a wait for other members. It gets
// RELOADING=1 and READY=1 around a SIGHUP, and STOPPING=1 before any drain delay. That needs no libsystemd.
absl::Status Serve(Node& node, const Settings& settings);

}  // namespace grid

#endif  // GRID_GRID_SETTINGS_H_
