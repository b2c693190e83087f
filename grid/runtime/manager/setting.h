// Setting: the one description of an option. Flags, YAML, Python, range checks and errors read it.
//
// The rows of Limits are here, those of a node in node/options/node_settings.cc, and those of the admin
// port in admin/settings/node_flags.cc.
#ifndef GRID_GRID_RUNTIME_MANAGER_SETTING_H_
#define GRID_GRID_RUNTIME_MANAGER_SETTING_H_

#include <chrono>
#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "grid/base/log.h"
#include "grid/options.h"

namespace grid::internal {

struct Setting {
  // The first three are those of NodeOption::Subject.
  enum Group { kConnections, kNames, kMember, kAdmin, kLimit };
  enum Trait : unsigned {
    kFile = 1,      // names a file or a folder
    kSecurity = 2,  // is refused wherever it would be ignored
    kNotEmpty = 4,  // an empty value would switch a protection off, as after an unset variable
    kOnce = 8,      // may not be repeated with another value
    kBytes = 16,    // is a size of at least 1 KiB
    kChecked = 32,  // CheckRanges applies its range, so that it also binds programs without flags
  };
  struct Rules {
    unsigned traits = 0;
    uint64_t least = (traits & kBytes) != 0 ? 1024 : 1;  // a time is in milliseconds
    uint64_t most = 0;                                   // 0: no limit of its own
    const char* inner = nullptr;                         // its name in the errors of a lower layer
  };
  using Field = std::variant<std::string*, std::vector<std::string>*, bool*, int*, uint32_t*,
                             uint64_t*, std::chrono::milliseconds*, LogLevel*>;

  Group group;
  const char* flag;  // "--tls-cert"; the YAML key is the same without the dashes in front
  Field field;
  const char* help;
  Rules rules = {};
  std::string name = NameOfFlag(flag);  // in C++ and Python

  bool Has(Trait trait) const { return (rules.traits & trait) != 0; }
  static std::string NameOfFlag(const char* flag);
};

// The rows point into `limits`.
std::vector<Setting> SettingsOf(Limits& limits);

// kInvalidArgument names the first kChecked setting that is out of its range, behind `prefix`.
absl::Status CheckRanges(const std::vector<Setting>& settings, const char* prefix);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_SETTING_H_
