// Reloader: what SIGHUP and `gridctl reload` do: reads the command line's files anew and applies what
// can change while the node runs, its peers, its voters and the level of its log. Tokens and
// certificates need neither.
//
//   Reloader reloader(argc, argv, flags, node, log);
//   WaitForStop([&] { (void)reloader.Reload("SIGHUP"); });
#ifndef GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
#define GRID_GRID_ADMIN_SETTINGS_RELOAD_H_

#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/admin/leveled_log.h"
#include "grid/admin/operation.h"
#include "grid/node.h"
#include "tools/gridnode/flags.h"

namespace grid::tools {

class Reloader {
 public:
  // All but `flags` must outlive it.
  Reloader(int argc, char** argv, Flags flags, Node& node, LeveledLog& log);

  // Returns what has changed and what waits for the next start, and logs it behind `cause`. Where the
  // new settings are wrong, nothing changes: kFailedPrecondition. Blocks; any thread.
  absl::StatusOr<Operated> Reload(const std::string& cause);

 private:
  struct Remark {
    LogLevel level;
    std::string text;
  };

  void ApplyPeers(const Flags& fresh, std::vector<Remark>* remarks);
  void TellWhatWaits(const Flags& fresh, std::vector<Remark>* remarks) const;

  const int argc_;
  char** const argv_;
  const Flags flags_;  // of the start
  Node& node_;
  LeveledLog& log_;

  std::mutex mutex_;  // one reload at a time
  // Those of the settings. The manager also has the members that were taken in by gossip.
  std::set<std::string> peers_;
  std::vector<std::string> voters_;
};

}  // namespace grid::tools

#endif  // GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
