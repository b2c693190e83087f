// Operation: a change that an operator asks of a running node, by gridctl or by the console.
//
//   kOperate.CallBlocking(connection, {.what = "log-level", .argument = "debug"});
//
// | what        | argument                     | allowed for                                  |
// |-------------|------------------------------|----------------------------------------------|
// | log-level   | the level; empty: only asks  | see ManagerCore::CheckMayAdminister          |
// | drain       |                              | members, operators, and with the admin token |
// | stop        | an actor of that node        | the same                                     |
// | add, remove | a member                     | the same                                     |
// | disconnect  | the number of a connection   | the same                                     |
// | calls       | none, but `question`         | the same                                     |
//
// Access rules can restrict each of them further.
#ifndef GRID_GRID_ADMIN_OPERATION_H_
#define GRID_GRID_ADMIN_OPERATION_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "grid/base/log.h"
#include "grid/node/reports/member_report.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::admin {

struct Operation {
  std::string what = {};
  std::string argument = {};
  std::string token = {};  // of --admin-token-file
  internal::ReportsQuestion question = {};
  MSGPACK_DEFINE_MAP(what, argument, token, question);
};
struct Operated {
  std::vector<std::string> said = {};    // what was done, in words
  uint64_t actors = 0;                   // that drain with their member
  internal::MemberReports reports = {};  // the calls in flight
  MSGPACK_DEFINE_MAP(said, actors, reports);
};

inline constexpr SingleHandler<Operation, Operated> kOperate{internal::reserved::kOperate};
// Does what SIGHUP does, for the same callers as log-level. Not an Operation, as it blocks.
inline constexpr SingleHandler<NoPayload, Operated> kReload{internal::reserved::kReload};

inline std::map<std::string, LogLevel> LogLevels() {
  return {{"debug", LogLevel::kDebug},
          {"info", LogLevel::kInfo},
          {"warning", LogLevel::kWarning},
          {"error", LogLevel::kError}};
}

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_OPERATION_H_
