// SpdlogLog: the log that writes to standard error.
#include <time.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "grid/base/escape.h"
#include "grid/base/log.h"
#include "handlers/internal/standard_error.h"

namespace grid {
namespace {

class StandardErrorSink final : public LogSink {
 public:
  StandardErrorSink(std::string name, LogLevel least) : name_(std::move(name)), least_(least) {}

  void Log(LogLevel level, std::string_view message) override {
    if (level < least_) return;
    constexpr const char* kLevels[] = {"debug", "info", "warning", "error"};
    const auto now = std::chrono::system_clock::now();
    const time_t seconds = std::chrono::system_clock::to_time_t(now);
    tm local = {};
    char time[32] = {};
    strftime(time, sizeof(time), "%Y-%m-%d %H:%M:%S", localtime_r(&seconds, &local));
    internal::WriteToStandardError(absl::StrFormat(
        "%s.%03d %s %s: %s\n", time, now.time_since_epoch() / std::chrono::milliseconds(1) % 1000,
        name_, kLevels[static_cast<int>(level)], internal::Escaped(message)));
  }

 private:
  const std::string name_;
  const LogLevel least_;
};

}  // namespace

std::shared_ptr<LogSink> SpdlogLog(const std::string& name, LogLevel least) {
  return std::make_shared<StandardErrorSink>(name, least);
}

}  // namespace grid
