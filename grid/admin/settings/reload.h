// Reloader: what SIGHUP and `gridctl reload` do. It reads the settings again, and applies those that can
// change while the node runs: its peers, its voters and its log level. Tokens and certificates need no
// reload.
#ifndef GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
#define GRID_GRID_ADMIN_SETTINGS_RELOAD_H_

#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/admin/settings/program_flags.h"
#include "grid/node.h"
#include "grid/settings.h"

namespace grid::admin {

class Reloader {
 public:
  // Both must outlive it.
  Reloader(const Settings& settings, Node& node);

  // Returns what has changed and what waits for the next start, and logs it behind `cause`. Where the
  // new settings are wrong, nothing changes: kFailedPrecondition. Blocks; any thread.
  absl::StatusOr<std::vector<std::string>> Reload(const std::string& cause);

 private:
  struct Remark {
    LogLevel level;
    std::string text;
  };

  void ApplyPeers(const ParsedFlags& fresh, std::vector<Remark>* remarks);
  absl::Status ReloadProgram(const std::string& cause, std::vector<Remark>* remarks) const;
  void TellWhatWaits(const ParsedFlags& fresh, std::vector<Remark>* remarks) const;

  const Settings& settings_;
  const SettingsSource& source_;
  Node& node_;
  LeveledLog& log_;

  std::mutex mutex_;  // one reload at a time
  // Those of the settings. The manager also has the members that were taken in by gossip.
  std::set<std::string> peers_;
  std::vector<std::string> voters_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
