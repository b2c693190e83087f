#include "grid/node/options/compared_settings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/state_folders.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/options/folder_agreement.h"
#include "grid/runtime/manager/manager_core.h"

namespace grid::internal {
namespace {

// A comparison reads all members, so a large cluster makes it less often.
constexpr std::chrono::milliseconds kComparisonPeriod{2'000}, kComparisonPeriodPerMember{50};
constexpr size_t kMaxNamedMembers = 3;
// A difference is logged once so many comparisons in a row have found it. Members notice a change of
// all of them one by one, and gossip takes its time.
constexpr int kLastingDifference = 3;
constexpr char kRulesSetting[] = "rules";
// Version 1 of the attribute has this before `rules`.
constexpr char kNewerSettingsMark[] = ") ";

// A simulation must not depend on the files of its process.
std::map<std::string, std::string> StateFoldersOf(const Manager& manager) {
  if (CoreAccess::Of(manager)->context().options.clock != RealClock()) return {};
  std::map<std::string, std::string> ids;
  for (const auto& [path, folder] : StateFolders()) ids[path] = folder.id;
  return ids;
}

std::string SomeOf(const std::vector<std::string>& members) {
  const size_t named = std::min(members.size(), kMaxNamedMembers);
  return absl::StrJoin(members.begin(), members.begin() + static_cast<std::ptrdiff_t>(named),
                       ", ") +
         (named < members.size() ? absl::StrCat(" and ", members.size() - named, " more") : "");
}

std::vector<std::string> OddMembersOf(
    const std::map<std::string, std::vector<std::string>>& groups) {
  std::vector<std::string> odd;
  for (const auto& group : groups) {
    const auto is_rival = [&](const auto& other) {
      return other.first != group.first && other.second.size() >= group.second.size();
    };
    if (std::ranges::any_of(groups, is_rival))
      odd.insert(odd.end(), group.second.begin(), group.second.end());
  }
  return odd;
}

// `values`: which members have which value; empty if that must not be shown.
std::string DescribeDifference(const std::string& key, const std::string& values) {
  const auto text = [&](const std::string& subject, const char* remedy, const std::string& flag) {
    return absl::StrCat("members differ in ", subject, " (", values, "); ", remedy,
                        ", or set --may-differ ", flag, " if this is intended");
  };
  if (key == "token" || key == "certificate") {
    return text(
        "whether callers need " + std::string(key == "token" ? "an auth token" : "a certificate"),
        key == "token" ? "give all of them --token-file" : "give all of them --mutual-tls", key);
  }
  if (key == kRulesSetting)
    return text("whether they have access rules", "give all of them --access-rules", key);
  if (key == "directory" || key == "etcd") {
    return text(
        key == "etcd" ? "the id of their etcd cluster" : "their directory",
        "exclusive actors can run twice, so give all the same --directory and --etcd-prefix",
        "directory");
  }
  return text("the id of the state folder " + Quoted(key),
              "only one of these folders has the cluster's states, so mount it on all machines",
              Quoted(key));
}

}  // namespace

ComparedSettings ComparedSettingsOf(const NodeOptions& options, const Manager& manager,
                                    const std::string& etcd_id) {
  const auto core = CoreAccess::Of(manager);
  const ManagerOptions& used = core->context().options;
  ComparedSettings settings;
  for (const auto& [path, id] : StateFoldersOf(manager)) {
    if (!id.empty()) settings[path] = id;
  }
  settings[kRulesSetting] = core->context().has_rules ? "yes" : "no";
  settings["token"] = used.authenticator != nullptr || !used.token.empty() ? "yes" : "no";
  settings["certificate"] = used.tls.require_client_certificate ? "yes" : "no";
  const std::string kind = options.directory.substr(0, options.directory.find(':'));
  const std::string prefix =
      options.etcd_prefix.empty() ? EtcdOptions().prefix : options.etcd_prefix;
  settings["directory"] = IsEtcd(options) ? "etcd with the prefix " + prefix
                          : kind.empty()  ? "none"
                                          : kind;
  for (const std::string& key : options.may_differ)
    settings.erase(key.starts_with('/') ? NormalFolderPath(key) : key);
  if (!etcd_id.empty() && settings.contains("directory")) settings["etcd"] = etcd_id;
  return settings;
}

std::string SettingsText(const ComparedSettings& settings) { return AttributesText(settings); }

ComparedSettings PublishedSettingsOf(const Member& member) {
  const std::string text = std::string(member.Attribute(kSettingsAttribute)) + ")";
  TextCursor cursor("settings", text);
  ComparedSettings settings = ReadAttributes(cursor).value_or(ComparedSettings());
  if (cursor.Skip(settings.empty() ? kNewerSettingsMark : " "))
    settings.merge(ReadAttributes(cursor).value_or(ComparedSettings()));
  return settings;
}

std::map<std::string, SettingDifference> DescribeDifferences(
    const std::map<std::string, ComparedSettings>& by_member, bool is_public) {
  std::map<std::string, std::map<std::string, std::vector<std::string>>> members_by_value;
  for (const auto& [member, settings] : by_member) {
    for (const auto& [key, value] : settings) members_by_value[key][value].push_back(member);
  }
  std::map<std::string, SettingDifference> differences;
  for (const auto& [key, values] : members_by_value) {
    const bool protects = key == "token" || key == "certificate" || key == kRulesSetting;
    // Any other key is that of a later release.
    const bool known = protects || key == "directory" || key == "etcd" || key.starts_with('/');
    if (values.size() < 2 || !known) continue;
    std::vector<std::string> groups;
    for (const auto& [value, members] : values) {
      std::vector<std::string> quoted(members.size());
      std::ranges::transform(members, quoted.begin(), Quoted);
      groups.push_back(absl::StrCat(Quoted(value), " at ", SomeOf(quoted)));
    }
    const bool hidden = is_public && protects;
    differences[key] = {
        .text = DescribeDifference(key, hidden ? "gridctl status names them" : SomeOf(groups)),
        .is_warning = key == kRulesSetting,
        .odd_members = hidden ? std::vector<std::string>() : OddMembersOf(values)};
  }
  // A refusal shows as no difference if the paths differ, or if the member with the states has gone.
  std::vector<std::string> refusing;
  for (const auto& [member, settings] : by_member) {
    if (RefusesFolder(settings)) refusing.push_back(member);
  }
  const auto is_folder = [](const auto& difference) { return difference.first.starts_with('/'); };
  if (!refusing.empty() && std::ranges::none_of(differences, is_folder)) {
    differences[kOwnStoreSetting] = {
        .text = absl::StrCat("the state folder of ", Quoted(SomeOf(refusing)),
                             " is not the cluster's, so loads and saves fail there; mount the "
                             "shared folder, or set --may-differ if each member has its own"),
        .odd_members = refusing};
  }
  return differences;
}

SettingsComparison::SettingsComparison(const Manager& manager, Membership& members,
                                       std::function<ComparedSettings()> own)
    : manager_(manager),
      members_(members),
      clock_(CoreAccess::Of(manager)->context().options.clock),
      log_(CoreAccess::Of(manager)->context().options.log),
      own_(std::move(own)),
      folder_ids_(StateFoldersOf(manager)) {}

Duration SettingsComparison::pause() const {
  return std::max(kComparisonPeriod,
                  std::ssize(members_.View()->members) * kComparisonPeriodPerMember);
}

// A comparison misses a change that a sole member sees, or that all members see alike.
void SettingsComparison::LogStateFolders(TimePoint now) {
  for (const auto& [path, id] : StateFoldersOf(manager_)) {
    const std::string before = std::exchange(folder_ids_[path], id);
    if (before.empty() || id.empty() || before == id) continue;
    if (!warnings_.Due("id of " + path, now)) continue;
    log_->Log(LogLevel::kWarning,
              absl::StrCat("the id of the state folder ", Quoted(path), " has changed from ",
                           Quoted(before), " to ", Quoted(id),
                           "; check its mount, unless you have just mounted or restored it"));
  }
}

void SettingsComparison::Publish() {
  const std::shared_ptr<const MembershipView> view = members_.View();
  if (const Member* const self = view->Find(members_.self()); self != nullptr) {
    const AttributeChanges own = {{kSettingsAttribute, SettingsText(own_())}};
    // Leave the attribute out if the others fill the limit.
    if (WithChanges(self->attributes, own).value_or(self->attributes) != self->attributes)
      members_.Change(own, [](const absl::Status&) {});
  }
}

void SettingsComparison::Compare() {
  Publish();
  const std::shared_ptr<const MembershipView> view = members_.View();
  const TimePoint now = clock_->Now();
  std::map<std::string, ComparedSettings> by_member;
  for (const Member& member : view->members) {
    if (member.state != MemberState::kDown) by_member[member.name] = PublishedSettingsOf(member);
  }
  std::map<std::string, SettingDifference> differences = DescribeDifferences(by_member);
  std::erase_if(streaks_, [&](const auto& streak) { return !differences.contains(streak.first); });
  uint64_t differing = 0;
  for (const auto& [key, difference] : differences) {
    streaks_[key] = std::min(streaks_[key] + 1, kLastingDifference);
    if (streaks_[key] < kLastingDifference) continue;
    ++differing;
    if (warnings_.Due(key, now)) log_->Log(LogLevel::kWarning, difference.text);
  }
  differing_ = differing;
  LogStateFolders(now);
}

}  // namespace grid::internal
