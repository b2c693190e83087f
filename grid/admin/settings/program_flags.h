// The flags of a server (grid/settings.h), which are parsed at its start and at each reload.
#ifndef GRID_GRID_ADMIN_SETTINGS_PROGRAM_FLAGS_H_
#define GRID_GRID_ADMIN_SETTINGS_PROGRAM_FLAGS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "grid/admin/settings/command_line.h"
#include "grid/settings.h"

namespace grid::admin {

// The values of each flag that was given, as they were written.
using GivenFlags = std::map<std::string, std::vector<std::string>>;

// A flag that has a value, for --check.
struct EffectiveFlag {
  std::string name, value;
  std::string source;  // "command line", "default", or the path of --config
  bool hidden =
      false;  // the library's flags name only the files of secrets, but a program's may hold them
};

struct ParsedFlags {
  NodeOptions node;  // after internal::Tidy
  AdminOptions admin;
  LogLevel log_level = LogLevel::kInfo;
  GivenFlags given;
  std::vector<EffectiveFlag> effective;
  std::string config;  // its absolute path
  bool check = false;
  std::vector<std::string> warnings;
  std::vector<std::string> likely_slips;  // only logged: they change neither --check nor the status
};

struct SettingsSource {
  ProgramOptions program;
  std::vector<std::string> arguments;  // with the program's path
  ParsedFlags first = {};              // of the start
  // For a language binding, which gets options as values: sets those, in place of a command line.
  std::function<void(NodeOptions&)> overrides = nullptr;
};

enum class OwnFlags { kWrite, kCheckOnly };  // what becomes of ProgramOptions::flags

// If the result says to exit, standard error has the reason.
ParseResult ParseFlags(const SettingsSource& source, OwnFlags own, ParsedFlags* flags);

// The settings of `source->first`, whose log writes to `sink`. Logs the warnings of the parsing.
Settings SettingsOf(const std::shared_ptr<const SettingsSource>& source,
                    std::shared_ptr<LogSink> sink);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_PROGRAM_FLAGS_H_
