#include "grid/admin/subject.h"

#include <exception>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "grid/admin/operation.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/error_kind.h"
#include "grid/base/escape.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/user_code.h"

namespace grid::admin {

const Node* Subject::member() const {
  return node_ != nullptr && node_->HasDirectory() ? node_ : nullptr;
}

bool Subject::IsRunning() const { return internal::CoreAccess::Of(manager_)->IsRunning(); }

absl::Status Subject::Ready() const {
  const absl::Status ready = node_ != nullptr ? node_->Ready() : ManagerReady();
  if (!ready.ok()) return {ready.code(), internal::PublicReason(ready)};
  if (program_ready_ == nullptr) return absl::OkStatus();
  try {
    return program_ready_();
  } catch (...) {
    return absl::InternalError(internal::ExceptionText(std::current_exception()));
  }
}

internal::ProgramReport Subject::ReportProgram() const {
  constexpr size_t kMaxProgramSeries = 32;
  const auto bounded = [](absl::string_view text) {
    return Shortened(internal::Escaped(std::string(text)), /*width=*/200);
  };
  internal::ProgramReport report{.name = bounded(program_), .version = bounded(version_)};
  for (const auto& [name, level] : LogLevels()) {
    if (log_ != nullptr && log_->level() == level) report.log_level = name;
  }
  if (program_ready_ != nullptr) {
    const absl::Status ready = Ready();
    report.ready = ready.ok();
    if (!ready.ok()) report.problems.push_back("is not ready: " + bounded(ready.message()));
  }
  const absl::StatusOr<std::string> page = ProgramMetricsToPrometheus(program_metrics_);
  if (!page.ok()) {
    report.problems.push_back("can't export its metrics: " + bounded(page.status().message()));
    return report;
  }
  for (const absl::string_view line : absl::StrSplit(*page, '\n', absl::SkipEmpty())) {
    if (line[0] == '#' || absl::StrContains(line, "{le=\"") || absl::StrContains(line, ",le=\""))
      continue;
    const size_t gap = line.rfind(' ');
    const bool added =
        report.metrics.size() < kMaxProgramSeries &&
        report.metrics.emplace(bounded(line.substr(0, gap)), std::string(line.substr(gap + 1)))
            .second;
    if (!added) ++report.more_metrics;
  }
  return report;
}

absl::Status Subject::ManagerReady() const {
  const ManagerStats stats = manager_.Stats();
  if (stats.draining > 0 || internal::CoreAccess::Of(manager_)->leaving())
    return absl::UnavailableError("leaving");
  if (!IsRunning()) return absl::UnavailableError("not running");
  return internal::ReadinessOf(stats);
}

NodeStats Subject::Stats() const {
  return node_ != nullptr ? node_->Stats() : NodeStats{.manager = manager_.Stats()};
}

bool IsOpenOnPurpose(const Manager& manager) {
  const auto core = internal::CoreAccess::Of(manager);
  const ManagerOptions& options = core->context().options;
  // Count a client's certificate as credentials too, because its servers require it.
  const bool has_credentials = core->context().credentials.AreRequired() ||
                               (options.client && !options.tls.certificate_file.empty());
  return options.insecure && !has_credentials;
}

}  // namespace grid::admin
