// LeveledLog: gridnode's log, whose level can change while the node runs. Any thread.
#ifndef GRID_GRID_ADMIN_LEVELED_LOG_H_
#define GRID_GRID_ADMIN_LEVELED_LOG_H_

#include <atomic>
#include <memory>
#include <string_view>
#include <utility>

#include "grid/base/log.h"
#include "tools/gridnode/flags.h"

namespace grid::tools {

class LeveledLog final : public LogSink {
 public:
  explicit LeveledLog(LogLevel least) : least_(least) {}
  void Log(LogLevel level, std::string_view message) override {
    if (level >= least_) log_->Log(level, message);
  }
  // What an operator has changed is logged at every level.
  void Record(LogLevel level, std::string_view change) { log_->Log(level, change); }

  // For ManagerOptions::audit_log: no level hides an operation, since a caller can set the level.
  class Audit final : public LogSink {
   public:
    explicit Audit(std::shared_ptr<LeveledLog> log) : log_(std::move(log)) {}
    void Log(LogLevel level, std::string_view message) override {
      level == LogLevel::kDebug ? log_->Log(level, message) : log_->Record(level, message);
    }

   private:
    const std::shared_ptr<LeveledLog> log_;
  };

  LogLevel level() const { return least_; }
  void SetLevel(LogLevel least) { least_ = least; }

 private:
  const std::shared_ptr<LogSink> log_ = SpdlogLog(kProgram, LogLevel::kDebug);
  std::atomic<LogLevel> least_;
};

}  // namespace grid::tools

#endif  // GRID_GRID_ADMIN_LEVELED_LOG_H_
