// SpdlogLog, in a build that has spdlog.
#include <spdlog/logger.h>
#include <spdlog/sinks/base_sink.h>

#include <memory>
#include <mutex>
#include <string>

#include "grid/base/escape.h"
#include "grid/base/log.h"
#include "handlers/internal/standard_error.h"

namespace grid {
namespace {

spdlog::level::level_enum LevelOf(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return spdlog::level::debug;
    case LogLevel::kInfo:
      return spdlog::level::info;
    case LogLevel::kWarning:
      return spdlog::level::warn;
    case LogLevel::kError:
      return spdlog::level::err;
  }
  return spdlog::level::err;
}

// spdlog's own sink for standard error waits for the reader.
class NonBlockingSink final : public spdlog::sinks::base_sink<std::mutex> {
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    formatter_->format(message, line);
    internal::WriteToStandardError({line.data(), line.size()});
  }
  void flush_() override {}
};

class SpdlogSink final : public LogSink {
 public:
  SpdlogSink(const std::string& name, LogLevel least)
      : logger_(name, std::make_shared<NonBlockingSink>()) {
    logger_.set_level(LevelOf(least));
    logger_.set_pattern("%Y-%m-%d %H:%M:%S.%e %n %l: %v");
  }

  void Log(LogLevel level, std::string_view message) override {
    if (!logger_.should_log(LevelOf(level))) return;
    logger_.log(LevelOf(level), internal::Escaped(message));
  }

 private:
  spdlog::logger logger_;
};

}  // namespace

std::shared_ptr<LogSink> SpdlogLog(const std::string& name, LogLevel least) {
  return std::make_shared<SpdlogSink>(name, least);
}

}  // namespace grid
