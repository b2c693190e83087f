#include "grid/runtime/access_policy.h"

#include <algorithm>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "handlers/internal/subject.h"

namespace grid::internal {
namespace {

using enum CallAction;
using Segments = absl::InlinedVector<absl::string_view, 8>;

constexpr std::string_view kJwtPrefix = "jwt:";

constexpr uint32_t BitOf(CallAction action) { return 1u << static_cast<unsigned>(action); }
constexpr uint32_t kWithPaths = BitOf(kCall) | BitOf(kSend) | BitOf(kPublish) | BitOf(kSubscribe) |
                                BitOf(kActivate) | BitOf(kStart) | BitOf(kStop);

Segments SegmentsOf(std::string_view path) {
  return absl::StrSplit(Piece(path), '/', absl::SkipEmpty());
}

bool IsBelow(const Segments& path, const std::vector<std::string>& pattern) {
  return pattern.size() <= path.size() &&
         std::equal(pattern.begin(), pattern.end(), path.begin(),
                    [](const std::string& wanted, absl::string_view segment) {
                      return wanted == "*" || wanted == segment;
                    });
}

bool CanMatchAName(absl::string_view segment) {
  return segment == "*" || std::all_of(segment.begin(), segment.end(), [](unsigned char c) {
           return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-';
         });
}

// A rule that can never match is a mistake, and a dangerous one if it denies.
absl::Status CheckTarget(const AccessRule& rule, const Segments& target) {
  if (target.empty()) return absl::OkStatus();
  for (const absl::string_view segment : target) {
    if (segment.size() > 1 && segment.find('*') != absl::string_view::npos) {
      return absl::InvalidArgumentError("* must be a whole segment of the target");
    }
  }
  for (const CallAction action : rule.actions) {
    if ((BitOf(action) & kWithPaths) == 0) {
      return absl::InvalidArgumentError(
          absl::StrCat("the action ", Piece(CallActionName(action)), " takes no target"));
    }
    const absl::string_view id = target.front();
    const bool is_number = id.find_first_not_of("0123456789") == id.npos && id[0] != '0';
    if (action == kCall && id != "*" && !is_number) {
      return absl::InvalidArgumentError("the target of call must begin with a handler's id or *");
    }
    if (action != kCall && !std::all_of(target.begin(), target.end(), CanMatchAName)) {
      return absl::InvalidArgumentError(
          "the target is no path: a segment is *, or has only A-Z a-z 0-9 . _ -");
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status AccessPolicy::Add(const AccessRule& rule) {
  const Segments target = rule.target == "*" ? Segments() : SegmentsOf(rule.target);
  if (absl::Status usable = CheckTarget(rule, target); !usable.ok()) return usable;
  Rule added{.deny = rule.deny, .actions = rule.actions.empty() ? ~0u : 0u, .target = {}};
  for (const CallAction action : rule.actions) added.actions |= BitOf(action);
  // The sender alone says whether a message is a publication, and an actor handles both alike.
  if (rule.deny && (added.actions & BitOf(kSend)) != 0) added.actions |= BitOf(kPublish);
  if (!target.empty()) added.actions &= kWithPaths;
  for (const absl::string_view segment : target) added.target.emplace_back(segment);

  const std::string& caller = rule.caller;
  if (caller == "*" || caller == "member" || caller == "operator" || caller == "client") {
    by_role_[caller].push_back(std::move(added));
  } else if (caller.starts_with(kJwtPrefix) && caller.size() > kJwtPrefix.size()) {
    by_jwt_[caller.substr(kJwtPrefix.size())].push_back(std::move(added));
  } else if (IsSubjectForm(caller)) {
    by_certificate_[NormalSubject(caller)].push_back(std::move(added));
  } else if (const absl::StatusOr<HostUrl> member = ParseHostUrl(caller); member.ok()) {
    by_member_[member->name].push_back(std::move(added));
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        "unknown caller \"", caller,
        "\"; expected *, member, operator, client, CN=NAME, jwt:NAME or a member's URL"));
  }
  return absl::OkStatus();
}

absl::Status AccessPolicy::Check(const Caller& caller, const CallRoute& route) const {
  const CallerIdentity& identity = caller.identity;
  const bool member = identity.role == CallerRole::kMember;
  if (member && (route.action == kDiscover || route.action == kRegister)) return absl::OkStatus();
  const absl::AlphaNum id(route.handler.value());
  Segments target = SegmentsOf(route.action == kCall ? route.subroute : route.target);
  if (route.action == kCall) target.insert(target.begin(), id.Piece());

  bool allowed = false, denied = false;
  const auto apply = [&](const Rules& table, std::string_view key) {
    const auto found = table.find(Piece(key));
    if (found == table.end()) return;
    for (const Rule& rule : found->second) {
      if ((rule.actions & BitOf(route.action)) == 0 || !IsBelow(target, rule.target)) continue;
      (rule.deny ? denied : allowed) = true;
    }
  };
  apply(by_role_, "*");
  apply(by_role_, CallerRoleName(identity.role));
  if (member) apply(by_member_, caller.host);
  if (identity.source == IdentitySource::kCertificate && !by_certificate_.empty()) {
    apply(by_certificate_, NormalSubject(identity.subject));
  }
  if (identity.source == IdentitySource::kJwt) apply(by_jwt_, identity.subject);
  if (allowed && !denied) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat(
      denied ? "an access rule denies " : "no access rule allows ",
      Piece(CallActionName(route.action)), " for the ", Piece(CallerRoleName(identity.role)), " ",
      identity.subject.empty() ? caller.host : identity.subject));
}

}  // namespace grid::internal
