// --check: reads all that a start would, without listening, dialing or writing a file.
#ifndef GRID_GRID_ADMIN_SETTINGS_CHECK_H_
#define GRID_GRID_ADMIN_SETTINGS_CHECK_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/admin/settings/program_flags.h"

namespace grid::admin {

struct CheckResult {
  absl::Status error;  // names options, not flags
  std::vector<std::string> warnings;
};
CheckResult CheckSettings(const SettingsSource& source);

// A table of the flags in force, with their sources. Values that may be secrets are hidden.
std::string EffectiveSettingsText(const ParsedFlags& flags);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_CHECK_H_
