// The settings that must agree among the members of a cluster, and the search for differences. None of
// them is secret.
//
//   certificate=no, directory=hosted, rules=no, token=yes, "/var/lib/shop/state"=5f0c9d1e22ab7310
#ifndef GRID_GRID_NODE_OPTIONS_COMPARED_SETTINGS_H_
#define GRID_GRID_NODE_OPTIONS_COMPARED_SETTINGS_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "grid/base/log_limit.h"
#include "grid/manager.h"
#include "grid/membership/membership.h"
#include "grid/node_options.h"

namespace grid::internal {

// The member's attribute with that text. All releases leave a key that begins so out of their pages.
inline constexpr char kSettingsAttribute[] = "_grid-settings";

// The key for the folder of a node's own store, such as Python's `state`.
inline constexpr char kOwnStoreSetting[] = "state";

// By their keys in NodeOptions::may_differ. A setting that a member leaves out is no difference.
using ComparedSettings = std::map<std::string, std::string>;

// `etcd_id`: that of etcd's cluster; empty if it is not known.
ComparedSettings ComparedSettingsOf(const NodeOptions& options, const Manager& manager,
                                    const std::string& etcd_id = {});

// To and from kSettingsAttribute.
std::string SettingsText(const ComparedSettings& settings);
ComparedSettings PublishedSettingsOf(const Member& member);

struct SettingDifference {
  std::string text = {};
  bool is_warning = false;  // it does not fail `gridctl status --check`
  // The members outside the largest group of one value; all if there is a tie. Empty if it is hidden.
  std::vector<std::string> odd_members = {};
};
// Returns one sentence for each key whose values differ. If `is_public`, the sentences about security
// settings name no members, so that a public page does not reveal the less protected one.
std::map<std::string, SettingDifference> DescribeDifferences(
    const std::map<std::string, ComparedSettings>& by_member, bool is_public = false);

// Publishes this member's settings in kSettingsAttribute, and logs the differences from those of
// the others. Belongs to the node's I/O thread. Everything must outlive it.
class SettingsComparison final {
 public:
  SettingsComparison(const Manager& manager, Membership& members,
                     std::function<ComparedSettings()> own);

  void Publish();
  // Publishes too. Call it after each `pause`.
  void Compare();
  Duration pause() const;

  // The number of settings with a lasting difference. Any thread.
  uint64_t differing() const { return differing_; }

 private:
  void LogStateFolders(TimePoint now);

  const Manager& manager_;
  Membership& members_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  const std::function<ComparedSettings()> own_;
  std::map<std::string, int>
      streaks_;  // for each difference, the comparisons in a row that found it
  std::map<std::string, std::string> folder_ids_;
  std::atomic<uint64_t> differing_{0};
  LogLimit warnings_{std::chrono::hours(1), 64};
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_COMPARED_SETTINGS_H_
