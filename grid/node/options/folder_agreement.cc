#include "grid/node/options/folder_agreement.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/state_folders.h"

namespace grid::internal {
namespace {

constexpr char kFolderNote[] = "folder-";
constexpr char kEmptyFolder[] = "empty", kAwaitsFolder[] = "refused for ";

// What `other` says of the folder that corresponds to ours. Nothing if it has none, or serves other states.
std::optional<FolderReport> ReportOnFolder(const Member& self, const Member& other,
                                           const std::string& path, bool is_own_store) {
  const std::vector<std::string_view> ours = self.Kinds(), theirs = other.Kinds();
  const bool share_a_kind = std::ranges::find_first_of(ours, theirs) != ours.end();
  if (!share_a_kind && !ours.empty() && !theirs.empty()) return std::nullopt;
  ComparedSettings settings = PublishedSettingsOf(other);
  const bool by_store = is_own_store && share_a_kind && settings.contains(kOwnStoreSetting);
  const std::string id = settings[by_store ? kOwnStoreSetting : path];
  if (id.empty() || id == kMissingFolderId) return std::nullopt;
  absl::string_view note = settings[kFolderNote + id];
  return FolderReport{
      .incarnation = other.incarnation,
      .id = id,
      .has_states = note.empty(),
      .awaited = absl::ConsumePrefix(&note, kAwaitsFolder) ? std::string(note) : ""};
}

}  // namespace

std::string JudgeFolder(const FolderReport& own, std::vector<FolderReport> others) {
  std::ranges::sort(others, {}, &FolderReport::incarnation);
  const auto is_older = [&](const FolderReport& other) {
    return other.incarnation < own.incarnation;
  };
  const bool has_states = own.has_states && own.awaited.empty();
  const auto holder = std::ranges::find_if(others, &FolderReport::has_states);
  if (holder != others.end() && (!has_states || is_older(*holder))) return holder->id;
  if (has_states) return own.id;
  const FolderReport& oldest = !others.empty() && is_older(others.front()) ? others.front() : own;
  if (!oldest.awaited.empty()) return oldest.awaited;
  // An older member that has our folder and awaits no other shows that the cluster's was replaced.
  return own.awaited.empty() || oldest.id == own.id ? oldest.id : own.awaited;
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
    if (awaited_.contains(path) && !folder.in_use) {
      settings[kFolderNote + folder.id] = kAwaitsFolder + awaited_.at(path);
    } else if (!folder.has_states) {
      settings[kFolderNote + folder.id] = kEmptyFolder;
    }
  }
}

absl::Status FolderAgreement::Admit(const std::string& path, const StateFolder& folder) {
  const std::lock_guard lock(mutex_);
  if (members_ == nullptr || !IsCompared(path)) return absl::OkStatus();
  const absl::StatusOr<std::vector<Member>> members = members_();
  if (!members.ok()) return members.status();
  const Member& self = members->front();
  std::vector<FolderReport> others;
  for (const Member& other : *members | std::views::drop(1)) {
    if (auto report = ReportOnFolder(self, other, path, path == own_store_))
      others.push_back(*std::move(report));
  }
  std::string& awaited = awaited_[path];
  awaited =
      JudgeFolder({self.incarnation, folder.id, folder.has_states, awaited}, std::move(others));
  if (awaited == folder.id) {
    awaited_.erase(path);
    return absl::OkStatus();
  }
  return absl::UnavailableError(absl::StrCat(
      Quoted(path), " is not the cluster's state folder: its id is ", Quoted(folder.id), ", not ",
      Quoted(awaited), "; mount the shared folder, or set --may-differ ", Quoted(path),
      " (NodeOptions::may_differ) if each member has its own"));
}

}  // namespace grid::internal
