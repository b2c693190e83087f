#include "grid/settings.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/check.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/program_flags.h"
#include "grid/admin/settings/reload.h"
#include "grid/runtime/access/access_policy.h"
#include "grid/runtime/manager/manager_core.h"

namespace grid {
namespace {

// For ManagerOptions::audit_log: no level hides an operation, since a caller can set the level.
class UnfilteredLog final : public LogSink {
 public:
  explicit UnfilteredLog(std::shared_ptr<LeveledLog> log) : log_(std::move(log)) {}
  void Log(LogLevel level, std::string_view message) override {
    level == LogLevel::kDebug ? log_->Log(level, message) : log_->Record(level, message);
  }

 private:
  const std::shared_ptr<LeveledLog> log_;
};

// Replaces the names of options by those of their flags.
class FlagNamingLog final : public LogSink {
 public:
  explicit FlagNamingLog(std::shared_ptr<LogSink> log) : log_(std::move(log)) {}
  void Log(LogLevel level, std::string_view message) override {
    if (level < LogLevel::kWarning) return log_->Log(level, message);
    log_->Log(level,
              std::string(admin::NameFlags(absl::UnknownError(std::string(message))).message()));
  }

 private:
  const std::shared_ptr<LogSink> log_;
};

int RunCheck(const std::shared_ptr<const admin::SettingsSource>& source) {
  std::fputs(admin::EffectiveSettingsText(source->first).c_str(), stdout);
  const admin::CheckResult result = admin::CheckSettings(*source);
  for (const std::string& warning : result.warnings) {
    admin::PrintError(source->program.name, "warning: " + warning);
  }
  for (const std::string& slip : source->first.likely_slips)
    admin::PrintError(source->program.name, "warning: " + slip);
  if (!result.error.ok()) {
    return Settings{.source = source}.Finish(absl::InvalidArgumentError(result.error.message()));
  }
  if (!std::all_of(result.warnings.begin(), result.warnings.end(), internal::IsOnlyAdvice))
    return admin::kExitFailure;
  std::puts("the settings are valid");
  return 0;
}

}  // namespace

Settings admin::SettingsOf(const std::shared_ptr<const SettingsSource>& source,
                           std::shared_ptr<LogSink> sink) {
  Settings settings{.node = source->first.node, .admin = source->first.admin, .source = source};
  ManagerOptions& manager = settings.node.manager;
  const auto log = std::make_shared<LeveledLog>(std::move(sink), source->first.log_level);
  manager.log = settings.admin.log = log;
  if (manager.audit_log == nullptr) manager.audit_log = std::make_shared<UnfilteredLog>(log);
  for (const std::string& warning : source->first.warnings) log->Log(LogLevel::kWarning, warning);
  for (const std::string& slip : source->first.likely_slips) log->Log(LogLevel::kWarning, slip);
  return settings;
}

Settings ReadSettings(int argc, char** argv, ProgramOptions program) {
  program.defaults.start_timeout = {};  // as in Serve(Node&): the other members may come later
  std::vector<std::string> arguments(argv, argv + argc);
  if (arguments.empty()) arguments.emplace_back("server");
  if (program.name.empty()) program.name = std::filesystem::path(arguments.front()).filename();
  const auto source = std::make_shared<admin::SettingsSource>(
      admin::SettingsSource{std::move(program), std::move(arguments)});
  const admin::ParseResult parsed = ParseFlags(*source, admin::OwnFlags::kWrite, &source->first);
  if (!parsed.go()) return {.exit_status = parsed.status(), .source = source};
  if (source->first.check) return {.exit_status = RunCheck(source), .source = source};

  const std::shared_ptr<LogSink>& log = source->first.node.manager.log;
  return admin::SettingsOf(source,
                           std::make_shared<FlagNamingLog>(
                               log != nullptr ? internal::GuardedLog(log)
                                              : SpdlogLog(source->program.name, LogLevel::kDebug)));
}

int Settings::Finish(const absl::Status& status) const {
  if (status.ok()) return 0;
  std::string message(admin::NameFlags(status).message());
  if (source != nullptr && source->first.node.start_timeout.count() > 0) {  // set by the flag
    absl::StrReplaceAll({{"NodeOptions::start_timeout", "--start-timeout"}}, &message);
  }
  admin::PrintError(source != nullptr ? source->program.name : "grid", message);
  return absl::IsInvalidArgument(status) ? admin::kExitBadArguments : admin::kExitFailure;
}

absl::Status Serve(Node& node, const Settings& settings) {
  if (settings.source == nullptr || settings.admin.log == nullptr) {
    return absl::InvalidArgumentError("Serve needs the settings of a successful ReadSettings");
  }
  admin::Reloader reloader(settings, node);
  AdminOptions options = settings.admin;
  options.reload = [&reloader](const std::string& cause) { return reloader.Reload(cause); };
  std::unique_ptr<Admin> admin;
  const auto core = internal::CoreAccess::Of(node.manager());
  const auto start = [&] {
    // The port first: a node that is started twice fails before its peers have heard of it.
    auto started = Admin::Start(node, std::move(options));
    if (!started.ok()) return started.status();
    admin = *std::move(started);
    absl::Status status = core->IsRunning() ? absl::OkStatus() : node.Start();
    if (status.ok() && settings.on_ready != nullptr) settings.on_ready();
    return status;
  };
  const auto failed_hooks = [&] {
    return node.Stats().actors.value_or(ActorStats()).stop_hooks_failed;
  };
  const auto stop = [&] {
    const uint64_t failed_before = failed_hooks();
    const absl::Status stopped = node.Stop();
    if (!stopped.ok()) settings.admin.log->Log(LogLevel::kWarning, std::string(stopped.message()));
    admin.reset();
    const uint64_t failed = failed_hooks() - failed_before;
    if (failed == 0) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(
        failed,
        " stop hooks failed or were skipped, so actors may have lost their state: see the log"));
  };
  return core->ServeUntilSignal({.start = start,
                                 .stop = stop,
                                 .reload = [&] { reloader.Reload("SIGHUP").IgnoreError(); },
                                 .interrupted_status = admin::kExitFailure});
}

}  // namespace grid
