// Reloader: what SIGHUP and `gridctl reload` do. It reads the settings and all their files again, and
// applies those that can change while the node runs.
#ifndef GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
#define GRID_GRID_ADMIN_SETTINGS_RELOAD_H_

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/admin/settings/program_flags.h"
#include "grid/node.h"
#include "grid/settings.h"

namespace grid::admin {

class ConfigurationState;

class Reloader {
 public:
  // Both must outlive it.
  Reloader(const Settings& settings, Node& node);

  // Returns what has changed and what waits for the next start, and logs it behind `cause`.
  // kFailedPrecondition gives the reason for each file that is not in force. Blocks; any thread.
  absl::StatusOr<std::vector<std::string>> Reload(const std::string& cause);

 private:
  struct Remark {
    LogLevel level;
    std::string text;
  };

  // An error means that nothing has changed.
  absl::Status ApplyFlags(std::vector<Remark>* remarks);
  absl::Status ApplyPeers(const ParsedFlags& fresh, std::vector<Remark>* remarks);
  absl::Status ReloadProgram(const std::string& cause, std::vector<Remark>* remarks) const;
  std::vector<std::string> WhatNeedsARestart(const ParsedFlags& fresh) const;

  const Settings& settings_;
  const SettingsSource& source_;
  Node& node_;
  LeveledLog& log_;
  const std::shared_ptr<ConfigurationState> configuration_;

  std::mutex mutex_;  // one reload at a time
  // Those of the settings. The manager also has the members that were taken in by gossip.
  std::set<std::string> peers_;
  std::vector<std::string> voters_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_RELOAD_H_
