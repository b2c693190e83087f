// What the programs have in common at their edges: reading arguments, and saying what went wrong.
#ifndef GRID_GRID_ADMIN_SETTINGS_COMMAND_LINE_H_
#define GRID_GRID_ADMIN_SETTINGS_COMMAND_LINE_H_

#include <string>
#include <string_view>
#include <utility>

namespace CLI {
class App;
}

namespace grid::admin {

inline constexpr int kExitFailure = 1;
inline constexpr int kExitBadArguments = 2;

// Whether the program may go on, and its exit status where not.
class ParseResult {
 public:
  static ParseResult Go() { return {-1, ""}; }
  static ParseResult Exit(int status) { return {status, ""}; }
  // Bad arguments: prints `why` as PrintError does.
  static ParseResult Refuse(std::string_view program, std::string why);
  bool go() const { return status_ < 0; }
  int status() const { return status_; }
  const std::string& why() const { return why_; }

 private:
  ParseResult(int status, std::string why) : status_(status), why_(std::move(why)) {}
  int status_;
  std::string why_;
};

// Runs the parser: exit status 0 after --help and the like, kExitBadArguments after bad arguments,
// which are explained in one line on standard error.
ParseResult ParseArguments(CLI::App& app, int argc, const char* const* argv);

// For an integer that CLI11 converts, which would take a leading zero for octal. 0x10 stays.
std::string WithoutLeadingZeros(std::string text);

// Prints "PROGRAM: MESSAGE" as one line on standard error, whatever the message holds. An empty
// `program` is a library, which prints nothing.
void PrintError(std::string_view program, std::string_view message);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_COMMAND_LINE_H_
