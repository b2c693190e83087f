#include "grid/node/options/folder_agreement.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/state_folders.h"

namespace grid::internal {
namespace {

constexpr char kFolderNote[] = "folder-";
constexpr char kAwaitsFolder[] = "refused for ";

// What `other` says of the folder that corresponds to ours. Nothing if it has none, or serves other states.
std::optional<FolderReport> ReportOnFolder(const Member& self, const Member& other,
                                           const std::string& path, bool is_own_store) {
  const std::vector<std::string_view> ours = self.Kinds(), theirs = other.Kinds();
  const bool share_a_kind = std::ranges::find_first_of(ours, theirs) != ours.end();
  // Compare two members without kinds too, because their program may start its actors itself.
  if (!share_a_kind && !(ours.empty() && theirs.empty())) return std::nullopt;
  ComparedSettings settings = PublishedSettingsOf(other);
  const bool by_store = is_own_store && share_a_kind && settings.contains(kOwnStoreSetting);
  FolderReport report{other.incarnation, settings[by_store ? kOwnStoreSetting : path]};
  if (report.id.empty() || report.id == kMissingFolderId) return std::nullopt;
  absl::string_view note = settings[kFolderNote + report.id];
  if (absl::ConsumePrefix(&note, kAwaitsFolder)) {
    report.awaited = std::string(note);
  } else if (!absl::SimpleAtoi(note, &report.states)) {
    // Let it outrank only an empty folder, because release c5254ebc publishes no count.
    report.states = 1;
  }
  return report;
}

}  // namespace

std::string JudgeFolder(const FolderReport& own, std::vector<FolderReport> others) {
  others.push_back(own);
  std::ranges::sort(others, {}, &FolderReport::incarnation);
  const auto states = [](const FolderReport& one) { return one.awaited.empty() ? one.states : 0; };
  const FolderReport& best = *std::ranges::max_element(others, {}, states);  // the first of equals
  if (!best.awaited.empty()) return best.awaited;
  // An older member that has our folder and awaits no other shows that the cluster's was replaced.
  return states(best) > 0 || own.awaited.empty() || best.id == own.id ? best.id : own.awaited;
}

bool RefusesFolder(const ComparedSettings& settings) {
  return std::ranges::any_of(settings, [](const auto& setting) {
    return setting.first.starts_with(kFolderNote) && setting.second.starts_with(kAwaitsFolder);
  });
}

FolderAgreement::FolderAgreement(const NodeOptions& options, std::string cluster,
                                 const std::string& own_store)
    : cluster_(std::move(cluster)),
      own_store_(own_store.empty() ? "" : NormalFolderPath(own_store)) {
  for (const std::string& key : options.may_differ) {
    if (key.starts_with('/')) exempt_.push_back(NormalFolderPath(key));
    if (key == kOwnStoreSetting) exempt_.push_back(own_store_);
  }
}

void FolderAgreement::SetMembers(Members members) {
  const std::lock_guard lock(mutex_);
  members_ = std::move(members);
}

bool FolderAgreement::IsCompared(const std::string& path) const {
  return !std::ranges::contains(exempt_, path);
}

bool FolderAgreement::Review() {
  bool refused = false;
  for (const auto& [path, folder] : StateFolders()) {
    if (!folder.in_use && !folder.id.empty()) refused |= !Admit(path, folder).ok();
    if (!folder.in_use || !folder.began_empty) continue;
    // Leave the verdict to the next use, because our count of the states may be old.
    const std::lock_guard lock(mutex_);
    if (Expected(path, folder).value_or(folder.id) != folder.id) DoubtStateFolder(path);
  }
  return refused;
}

void FolderAgreement::AddTo(ComparedSettings& settings) const {
  const std::map<std::string, StateFolder> folders = StateFolders();
  const std::lock_guard lock(mutex_);
  for (const auto& [path, folder] : folders) {
    if (!IsCompared(path)) settings.erase(path);
    if (!settings.contains(path)) continue;
    if (path == own_store_) settings[kOwnStoreSetting] = folder.id;
    const std::string awaited = Awaited(path, folder);
    settings[kFolderNote + folder.id] =
        awaited.empty() ? std::to_string(folder.states) : kAwaitsFolder + awaited;
  }
}

std::string FolderAgreement::Awaited(const std::string& path, const StateFolder& folder) const {
  const auto refusal = refusals_.find(path);
  if (folder.in_use || refusal == refusals_.end()) return "";
  // Judge a newly mounted folder by its own states, because the awaited one may be bare too.
  return folder.id != refusal->second.id && folder.states > 0 ? "" : refusal->second.awaited;
}

absl::StatusOr<std::string> FolderAgreement::Expected(const std::string& path,
                                                      const StateFolder& folder) {
  if (members_ == nullptr || !IsCompared(path)) return folder.id;
  const absl::StatusOr<std::vector<Member>> members = members_();
  if (!members.ok()) return members.status();
  const Member& self = members->front();
  std::vector<FolderReport> others;
  for (const Member& other : *members | std::views::drop(1)) {
    if (auto report = ReportOnFolder(self, other, path, path == own_store_))
      others.push_back(*std::move(report));
  }
  if (std::ranges::contains(others, folder.id, &FolderReport::id)) shared_.insert(path);
  // Keep a folder that serves several members, or one member with stale states would displace it.
  if (folder.in_use && shared_.contains(path)) return folder.id;
  // Count a user of its folder as the oldest member, because a lost lease gives it a new incarnation.
  const FolderReport own{folder.in_use ? 0 : self.incarnation, folder.id, folder.states,
                         Awaited(path, folder)};
  return JudgeFolder(own, std::move(others));
}

absl::Status FolderAgreement::Admit(const std::string& path, const StateFolder& folder) {
  const std::lock_guard lock(mutex_);
  const absl::StatusOr<std::string> expected = Expected(path, folder);
  if (!expected.ok()) return expected.status();
  refusals_.erase(path);
  if (*expected == folder.id) return absl::OkStatus();
  refusals_[path] = {.id = folder.id, .awaited = *expected};
  return absl::UnavailableError(absl::StrCat(
      Quoted(path), " is not the cluster's state folder: its id is ", Quoted(folder.id), ", not ",
      Quoted(*expected),
      "; mount the shared folder, restart this member if that is mounted, or set --may-differ ",
      Quoted(path), " (NodeOptions::may_differ) if each member has its own"));
}

}  // namespace grid::internal
