// LogSink: where the library's log lines go. One per manager; called from any thread.
//
// The default log writes to standard error. A host program with its own log implements one function:
//
//   class HostLog final : public grid::LogSink {
//     void Log(grid::LogLevel level, std::string_view message) override { ... }
//   };
#ifndef GRID_GRID_BASE_LOG_H_
#define GRID_GRID_BASE_LOG_H_

#include <memory>
#include <string>
#include <string_view>

namespace grid {

enum class LogLevel { kDebug, kInfo, kWarning, kError };

class LogSink {
 public:
  virtual ~LogSink() = default;
  // `message` is valid during the call. The library's messages are one line of UTF-8, in which
  // control characters are escaped. Must not block for long, and must not call back into the
  // library.
  virtual void Log(LogLevel level, std::string_view message) = 0;
};

// Writes messages of level `least` and above to standard error, each with date, time, `name` and
// level. It needs no spdlog. It never waits for a reader: up to 1 MiB of lines are buffered, and
// further ones are dropped and counted.
std::shared_ptr<LogSink> SpdlogLog(const std::string& name, LogLevel least);
// The default: SpdlogLog for warnings and errors, named "grid".
std::shared_ptr<LogSink> DefaultLog();
// Drops everything.
std::shared_ptr<LogSink> NullLog();

namespace internal {
// The sink through which the library logs to `log`; null means DefaultLog. It escapes each message,
// and drops exceptions, which must not interrupt the library's work.
std::shared_ptr<LogSink> GuardedLog(std::shared_ptr<LogSink> log);
}  // namespace internal

}  // namespace grid

#endif  // GRID_GRID_BASE_LOG_H_
