#include "grid/admin/settings/check.h"

#include <memory>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/admin/admin_request.h"
#include "grid/admin/report/text_table.h"
#include "grid/admin/subject.h"
#include "grid/authenticator.h"
#include "grid/base/host_url.h"
#include "grid/node/options/manager_options.h"
#include "grid/transport/listener.h"
#include "handlers/internal/user_code.h"

namespace grid::admin {
namespace {

class WarningCollector final : public LogSink {
 public:
  void Log(LogLevel level, std::string_view message) override {
    const std::lock_guard lock(mutex_);
    if (level >= LogLevel::kWarning) warnings_.emplace_back(message);
  }
  std::vector<std::string> warnings() {
    const std::lock_guard lock(mutex_);
    return warnings_;
  }

 private:
  std::mutex mutex_;
  std::vector<std::string> warnings_;
};

absl::Status CheckNode(NodeOptions options, const AdminOptions& admin, LogSink& log) {
  Node node(std::move(options));
  absl::Status status = node.Check();
  if (status.ok() && !admin.address.empty() && admin.token_file.empty() &&
      !IsOpenOnPurpose(node.manager()) &&
      IsExposed(internal::IsLocalAddress(admin.address),
                {.hosts = admin.hosts, .origins = admin.origins})) {
    log.Log(LogLevel::kWarning,
            "other machines may reach the admin port, so its console and status need "
            "--admin-token-file");
  }
  return status;
}

absl::Status CheckAdmin(const AdminOptions& admin, std::shared_ptr<LogSink> log) {
  const auto in = [](const char* option, const absl::Status& status) {
    if (status.ok()) return status;
    return absl::InvalidArgumentError(
        absl::StrCat("AdminOptions::", option, ": ", status.message()));
  };
  absl::Status status;
  if (!admin.address.empty()) status = in("address", ParseListenAddress(admin.address).status());
  if (admin.token_file.empty()) return status;
  const auto tokens = MakeFileAuthenticator(
      {.file = admin.token_file, .log = std::move(log), .may_be_empty = true});
  status.Update(in("token_file", tokens.status()));
  return status;
}

}  // namespace

CheckResult CheckSettings(const SettingsSource& source) {
  const auto log = std::make_shared<WarningCollector>();
  for (const std::string& warning : source.first.warnings) log->Log(LogLevel::kWarning, warning);
  NodeOptions options = source.first.node;
  options.manager.log = options.manager.audit_log = log;
  // A check binds no port.
  if (internal::WantsFreePort(options)) internal::SetOwnPort(&options, 1);
  const AdminOptions& admin = source.first.admin;
  absl::Status error = CheckNode(std::move(options), admin, *log);
  error.Update(CheckAdmin(admin, log));
  if (error.ok() && source.program.check != nullptr) {
    error = internal::RunHandler([&] { return source.program.check(*log); });
  }
  return {std::move(error), log->warnings()};
}

std::string EffectiveSettingsText(const ParsedFlags& flags) {
  std::vector<TextRow> rows = {{"setting", "value", "source"}};
  for (const EffectiveFlag& flag : flags.effective) {
    rows.push_back(
        {flag.name, flag.hidden ? "(hidden)" : WithoutUserInfo(flag.value), flag.source});
  }
  return TextTable(rows);
}

}  // namespace grid::admin
