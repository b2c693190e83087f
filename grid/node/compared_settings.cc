#include "grid/node/compared_settings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/state_folders.h"
#include "grid/node/directory_choice.h"
#include "grid/runtime/manager/manager_core.h"

namespace grid::internal {
namespace {

// A comparison reads all members, so a large cluster makes it less often.
constexpr std::chrono::milliseconds kComparisonPeriod{2'000}, kComparisonPeriodPerMember{50};
constexpr size_t kMaxNamedMembers = 3;

std::string SomeOf(const std::vector<std::string>& members) {
  const size_t named = std::min(members.size(), kMaxNamedMembers);
  return absl::StrJoin(members.begin(), members.begin() + static_cast<std::ptrdiff_t>(named),
                       ", ") +
         (named < members.size() ? absl::StrCat(" and ", members.size() - named, " more") : "");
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
  if (key == "directory" || key == "etcd") {
    return text(
        key == "etcd" ? "the id of their etcd cluster" : "their directory",
        "exclusive actors can run twice, so give all the same --directory and --etcd-prefix",
        "directory");
  }
  return text("the id of the state folder " + Quoted(key),
              "an actor that moves loses its state, so mount one shared folder on all machines",
              Quoted(key));
}

}  // namespace

ComparedSettings ComparedSettingsOf(const NodeOptions& options, const Manager& manager,
                                    const std::string& etcd_id) {
  const ManagerOptions& used = CoreAccess::Of(manager)->context().options;
  // A simulation must not depend on the files of its process.
  ComparedSettings settings = used.clock == RealClock() ? StateFolderIds() : ComparedSettings();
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

std::map<std::string, std::string> DescribeDifferences(
    const std::map<std::string, ComparedSettings>& by_member, bool is_public) {
  std::map<std::string, std::map<std::string, std::vector<std::string>>> members_by_value;
  for (const auto& [member, settings] : by_member) {
    for (const auto& [key, value] : settings)
      members_by_value[key][value].push_back(Quoted(member));
  }
  std::map<std::string, std::string> differences;
  for (const auto& [key, values] : members_by_value) {
    if (values.size() < 2) continue;
    std::vector<std::string> groups;
    for (const auto& [value, members] : values)
      groups.push_back(absl::StrCat(Quoted(value), " at ", SomeOf(members)));
    const bool hidden = is_public && (key == "token" || key == "certificate");
    differences[key] =
        DescribeDifference(key, hidden ? "gridctl status names them" : SomeOf(groups));
  }
  return differences;
}

SettingsComparison::SettingsComparison(boost::asio::io_context& io, const Manager& manager,
                                       Membership& members, std::function<ComparedSettings()> own,
                                       std::function<std::string()> problem)
    : members_(members),
      clock_(CoreAccess::Of(manager)->context().options.clock),
      log_(CoreAccess::Of(manager)->context().options.log),
      own_(std::move(own)),
      problem_(std::move(problem)),
      timer_(io, *clock_, [this] { Compare(); }) {
  timer_.Set(clock_->Now() + kComparisonPeriod);
}

void SettingsComparison::Compare() {
  const std::shared_ptr<const MembershipView> view = members_.View();
  const TimePoint now = clock_->Now();
  timer_.Set(now +
             std::max(kComparisonPeriod, std::ssize(view->members) * kComparisonPeriodPerMember));
  if (const Member* const self = view->Find(members_.self()); self != nullptr) {
    const AttributeChanges own = {{kSettingsAttribute, AttributesText(own_())}};
    // Leave the attribute out if the others fill the limit.
    if (WithChanges(self->attributes, own).value_or(self->attributes) != self->attributes)
      members_.Change(own, [](const absl::Status&) {});
  }
  std::map<std::string, ComparedSettings> by_member;
  for (const Member& member : view->members) {
    const auto found = member.attributes.find(kSettingsAttribute);
    if (found == member.attributes.end() || member.state == MemberState::kDown) continue;
    const std::string text = found->second + ")";
    TextCursor cursor("settings", text);
    by_member[member.name] = ReadAttributes(cursor).value_or(ComparedSettings());
  }
  const auto previous = std::exchange(differences_, DescribeDifferences(by_member));
  if (std::string problem = problem_(); !problem.empty()) differences_[""] = std::move(problem);
  // Log only a difference that lasts, because gossip spreads a change of all members one by one.
  for (const auto& [key, text] : differences_) {
    if (previous.contains(key) && warnings_.Due(key, now)) log_->Log(LogLevel::kWarning, text);
  }
}

}  // namespace grid::internal
