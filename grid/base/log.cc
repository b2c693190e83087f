#include "grid/base/log.h"

#include <utility>

#include "grid/base/escape.h"

namespace grid {
namespace {

class NullSink final : public LogSink {
 public:
  void Log(LogLevel, std::string_view) override {}
};

class GuardedSink final : public LogSink {
 public:
  explicit GuardedSink(std::shared_ptr<LogSink> log) : log_(std::move(log)) {}
  void Log(LogLevel level, std::string_view message) override {
    try {
      log_->Log(level, internal::Escaped(message));
    } catch (...) {
      // There is no log to report it to.
    }
  }

 private:
  const std::shared_ptr<LogSink> log_;
};

}  // namespace

std::shared_ptr<LogSink> DefaultLog() { return SpdlogLog("grid", LogLevel::kWarning); }
std::shared_ptr<LogSink> NullLog() { return std::make_shared<NullSink>(); }

std::shared_ptr<LogSink> internal::GuardedLog(std::shared_ptr<LogSink> log) {
  if (log == nullptr) return DefaultLog();
  if (dynamic_cast<GuardedSink*>(log.get()) != nullptr) return log;
  return std::make_shared<GuardedSink>(std::move(log));
}

}  // namespace grid
