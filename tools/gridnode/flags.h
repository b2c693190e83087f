// The command line of gridnode, and the configuration file that it names.
//
//   Flags flags;
//   const ParseResult parsed = ReadFlags(argc, argv, &flags);
//   if (!parsed.go()) return parsed.status();
#ifndef GRID_TOOLS_GRIDNODE_FLAGS_H_
#define GRID_TOOLS_GRIDNODE_FLAGS_H_

#include <map>
#include <string>
#include <vector>

#include "grid/admin/settings/command_line.h"
#include "grid/base/log.h"
#include "grid/node_options.h"

namespace grid::tools {

inline constexpr char kProgram[] = "gridnode";

struct Flags {
  NodeOptions node;  // tidy: internal::Tidy
  std::string admin;
  std::string admin_token_file;
  std::vector<std::string> admin_hosts;
  LogLevel log_level = LogLevel::kInfo;
  bool compress = false;
  std::string kinds;           // "demo" (demo_kinds.h); empty: none
  std::string realm = "demo";  // of the demonstration kinds
  // What was given of all these, as it was written, by the name of the flag.
  std::map<std::string, std::vector<std::string>> given;
  std::vector<std::string> warnings;  // about the file of --config
};

// What is wrong has been said on standard error where the result tells to exit.
ParseResult ReadFlags(int argc, char** argv, Flags* flags);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDNODE_FLAGS_H_
