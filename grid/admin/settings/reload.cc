#include "grid/admin/settings/reload.h"

#include <algorithm>
#include <exception>
#include <filesystem>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/yaml_scan.h"
#include "grid/admin/settings/yaml_text.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/base/text_file.h"
#include "grid/base/watched_setting.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/user_code.h"

namespace grid::admin {
namespace {

// Applied at once. What else has changed waits for the next start.
constexpr std::string_view kAtOnce[] = {"--peer", "--voter", "--log-level", "--config"};

std::set<std::string> PeersOf(const ParsedFlags& flags) {
  std::set<std::string> peers;
  for (const std::string& peer : flags.node.members) peers.insert(NormalName(peer));
  return peers;
}

// Opening a pipe could block for ever, and with it the handling of signals.
absl::Status CheckConfigIsFile(const ParsedFlags& flags) {
  const std::string& path = flags.config;
  std::error_code ignored;
  if (!std::filesystem::is_other(path, ignored)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("--config: ", path, " is not a regular file"));
}

bool ConfigHasSettings(const std::optional<std::string>& text) {
  YamlFile file("", text.value_or(""));
  const absl::StatusOr<std::vector<YAML::Node>> documents = file.Parse();
  return documents.ok() &&
         std::any_of(documents->begin(), documents->end(),
                     [](const YAML::Node& root) { return root.IsMap() && root.size() > 0; });
}

bool DropsPeers(const ParsedFlags& fresh, const std::set<std::string>& before) {
  std::set<std::string> kept = PeersOf(fresh);
  kept.insert(NormalName(fresh.node.local));
  return !std::includes(kept.begin(), kept.end(), before.begin(), before.end());
}

}  // namespace

// Whether the flags and the file of --config are in force. Thread-safe.
//
// Unlike other files, this one is applied only by a reload. The start and the reload log their own
// findings, so this logs only that the file has changed.
class ConfigurationState final : public internal::WatchedSetting {
 public:
  // `path` may be empty. `warnings`: those of the start.
  ConfigurationState(std::string path, std::vector<std::string> warnings,
                     std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log)
      : WatchedSetting(std::move(clock), NullLog()),
        path_(std::move(path)),
        changes_log_(internal::GuardedLog(std::move(log))),
        applied_(Read()),
        warnings_(std::move(warnings)) {}

  // Before a reload reads the file: its text, for the functions below.
  std::optional<std::string> Read() const {
    if (path_.empty()) return std::nullopt;
    absl::StatusOr<internal::TextFile> file = internal::ReadTextFile(path_, kMaxYamlBytes);
    return file.ok() ? std::optional(std::move(file->text)) : std::nullopt;
  }

  // `fault`: why a part of `text` is not in force.
  void OnApplied(std::optional<std::string> text, absl::Status fault,
                 std::vector<std::string> warnings) {
    const std::lock_guard lock(mutex_);
    applied_ = std::move(text);
    partly_applied_ = std::move(fault);
    refusal_ = absl::OkStatus();
    warnings_ = std::move(warnings);
    Refresh(When::kNow);
  }

  void OnRefused(std::optional<std::string> text, absl::Status why) {
    const std::lock_guard lock(mutex_);
    refused_ = std::move(text);
    refusal_ = std::move(why);
    Refresh(When::kNow);
  }

 private:
  void Update(When when, internal::SettingState& state) override
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const absl::StatusOr<internal::FileVersion> version = internal::LookAtFile(path_);
    const bool same_file = std::exchange(version_, version) == version;
    if (same_file && when == When::kIfDue && state.fault.ok()) return;
    state.warnings = warnings_;
    const std::optional<std::string> text = Read();
    if (!refusal_.ok() && text == refused_) {
      state.fault = refusal_;
    } else if (text == applied_) {
      state.fault = partly_applied_;
    } else {
      const absl::Status changed = absl::FailedPreconditionError(
          absl::StrCat(path_, " has changed; reload the node to apply it"));
      if (std::exchange(state.fault, changed) == changed) return;
      changes_log_->Log(LogLevel::kInfo, std::string(changed.message()));
    }
  }

  const std::string path_;
  const std::shared_ptr<LogSink> changes_log_;
  absl::StatusOr<internal::FileVersion> version_ ABSL_GUARDED_BY(mutex_);  // at the last check
  // Nothing if it is no readable file.
  std::optional<std::string> applied_ ABSL_GUARDED_BY(mutex_), refused_ ABSL_GUARDED_BY(mutex_);
  absl::Status partly_applied_ ABSL_GUARDED_BY(mutex_), refusal_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> warnings_ ABSL_GUARDED_BY(mutex_);
};

Reloader::Reloader(const Settings& settings, Node& node)
    : settings_(settings),
      source_(*settings.source),
      node_(node),
      log_(*settings.admin.log),
      configuration_(
          std::make_shared<ConfigurationState>(source_.first.config, source_.first.warnings,
                                               settings.node.manager.clock, settings.admin.log)),
      peers_(PeersOf(source_.first)),
      voters_(source_.first.node.voters) {
  internal::CoreAccess::Of(node.manager())->settings().Add(configuration_);
}

absl::StatusOr<std::vector<std::string>> Reloader::Reload(const std::string& cause) {
  std::lock_guard lock(mutex_);
  std::vector<Remark> remarks;
  const absl::Status flags = ApplyFlags(&remarks);
  const internal::SettingsWatch::Summary files = internal::CoreAccess::Of(node_.manager())
                                                     ->settings()
                                                     .Check(internal::WatchedSetting::When::kNow);
  if (!flags.ok()) {
    log_.Log(LogLevel::kWarning,
             absl::StrCat(cause, ": the new settings are invalid, so nothing has changed: ",
                          internal::Escaped(std::string(flags.message()))));
    return absl::FailedPreconditionError(absl::StrJoin(files.faults, "; "));
  }
  for (const std::string& warning : files.warnings)
    remarks.push_back({LogLevel::kWarning, warning});
  const absl::Status own = ReloadProgram(cause, &remarks);
  std::vector<std::string> faults = files.faults;
  if (!own.ok()) faults.push_back(absl::StrCat("the program's own reload failed: ", own.message()));
  remarks.push_back(faults.empty() ? Remark{LogLevel::kInfo, "settings reloaded"}
                                   : Remark{LogLevel::kWarning, absl::StrJoin(faults, "; ")});
  std::vector<std::string> said;
  for (Remark& remark : remarks) {
    log_.Record(remark.level, internal::Escaped(absl::StrCat(cause, ": ", remark.text)));
    said.push_back(std::move(remark.text));
  }
  if (faults.empty()) return said;
  return absl::Status(own.ok() ? absl::StatusCode::kFailedPrecondition : own.code(), said.back());
}

absl::Status Reloader::ApplyFlags(std::vector<Remark>* remarks) {
  std::optional<std::string> text = configuration_->Read();
  ParsedFlags fresh;
  const absl::Status readable = CheckConfigIsFile(source_.first);
  ParseResult parsed =
      readable.ok() ? ParseFlags(source_, OwnFlags::kCheckOnly, &fresh)
                    : ParseResult::Refuse(source_.program.name, std::string(readable.message()));
  // A failed export leaves an empty file, and a replica without peers would be its own quorum. The
  // file is read again, because it may have been truncated just before ParseFlags read it.
  if (parsed.go() && !fresh.config.empty() && DropsPeers(fresh, peers_) &&
      (!ConfigHasSettings(text) || !ConfigHasSettings(configuration_->Read()))) {
    parsed =
        ParseResult::Refuse(source_.program.name,
                            absl::StrCat("--config: ", fresh.config,
                                         " has no settings; to remove all peers, write peer: []"));
  }
  if (!parsed.go()) {
    configuration_->OnRefused(
        std::move(text), absl::FailedPreconditionError("nothing has changed: " + parsed.why()));
    return absl::InvalidArgumentError(parsed.why());
  }
  log_.SetLevel(fresh.log_level);
  std::vector<std::string> warnings = fresh.warnings;
  for (std::string& flag : WhatNeedsARestart(fresh)) warnings.push_back(std::move(flag));
  configuration_->OnApplied(std::move(text), ApplyPeers(fresh, remarks), std::move(warnings));
  return absl::OkStatus();
}

absl::Status Reloader::ReloadProgram(const std::string& cause, std::vector<Remark>* remarks) const {
  if (settings_.admin.reload == nullptr) return absl::OkStatus();
  try {
    absl::StatusOr<std::vector<std::string>> said = settings_.admin.reload(cause);
    if (!said.ok()) return said.status();
    for (std::string& line : *said) remarks->push_back({LogLevel::kInfo, std::move(line)});
    return absl::OkStatus();
  } catch (...) {
    return absl::InternalError(internal::ExceptionText(std::current_exception()));
  }
}

absl::Status Reloader::ApplyPeers(const ParsedFlags& fresh, std::vector<Remark>* remarks) {
  const std::set<std::string> peers = PeersOf(fresh);
  if (peers == peers_ && fresh.node.voters == voters_) return absl::OkStatus();
  const absl::Status set = NameFlags(node_.SetMembers(fresh.node.members, fresh.node.voters));
  if (!set.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the peers and voters have not changed: ", set.message()));
  }
  for (const std::string& peer : peers_) {
    if (!peers.contains(peer)) remarks->push_back({LogLevel::kInfo, peer + " is no longer a peer"});
  }
  for (const std::string& peer : peers) {
    if (!peers_.contains(peer)) remarks->push_back({LogLevel::kInfo, peer + " is a peer now"});
  }
  if (fresh.node.voters != voters_)
    remarks->push_back({LogLevel::kInfo, "the voters have changed"});
  peers_ = peers;
  voters_ = fresh.node.voters;
  return absl::OkStatus();
}

std::vector<std::string> Reloader::WhatNeedsARestart(const ParsedFlags& fresh) const {
  // Pairs of name and values that only one of them has.
  std::vector<std::pair<std::string, std::vector<std::string>>> differing;
  std::set_symmetric_difference(source_.first.given.begin(), source_.first.given.end(),
                                fresh.given.begin(), fresh.given.end(),
                                std::back_inserter(differing));
  std::set<std::string> changed;
  for (const auto& [name, values] : differing) changed.insert(name);
  for (const std::string_view name : kAtOnce) changed.erase(std::string(name));
  std::vector<std::string> warnings;
  warnings.reserve(changed.size());
  for (const std::string& name : changed) {
    warnings.push_back(name + " has changed; restart the node to apply it");
  }
  return warnings;
}

}  // namespace grid::admin
