// gridctl access: says which rule of a file decides a call.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/admin/settings/command_line.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/runtime/access/access_rules.h"
#include "handlers/internal/subject.h"
#include "tools/gridctl/authority.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct AccessFlags {
  std::string rules, caller, action, target, role;
};

std::optional<CallerRole> RoleNamed(const std::string& name) {
  for (const CallerRole role : {CallerRole::kClient, CallerRole::kOperator, CallerRole::kMember}) {
    if (name == CallerRoleName(role)) return role;
  }
  return std::nullopt;
}

absl::StatusOr<Caller> CallerNamed(const std::string& text) {
  using enum IdentitySource;
  const std::string lower = absl::AsciiStrToLower(text);
  if (const auto role = RoleNamed(lower)) return Caller{.identity = {.role = *role}};
  if (lower.starts_with("jwt:"))
    return Caller{.identity = {.source = kJwt, .subject = text.substr(4)}};
  if (const auto name = internal::NormalAlternativeName(text)) {
    return Caller{.identity = {.source = kCertificate, .alternative_names = {*name}}};
  }
  if (internal::IsSubjectForm(text)) {
    return Caller{.identity = {.source = kCertificate, .subject = internal::NormalSubject(text)}};
  }
  if (const absl::StatusOr<HostUrl> member = ParseHostUrl(text); member.ok()) {
    return Caller{.host = member->name, .identity = {.role = CallerRole::kMember}};
  }
  const absl::StatusOr<CallerIdentity> identity = ReadIdentity(text);
  if (identity.ok()) return Caller{.identity = *identity};
  return absl::InvalidArgumentError(absl::StrCat(
      "CALLER is neither a caller as in a rule, nor a certificate: ", identity.status().message()));
}

// The result refers to `flags`.
absl::StatusOr<CallRoute> RouteNamed(const AccessFlags& flags) {
  const std::optional<CallAction> action = ParseCallAction(absl::AsciiStrToLower(flags.action));
  if (!action.has_value()) return absl::InvalidArgumentError("unknown action " + flags.action);
  if (action != CallAction::kCall) return CallRoute{.action = *action, .target = flags.target};
  const std::string_view target = flags.target;
  const size_t slash = std::min(target.find('/'), target.size());
  const std::string_view first = target.substr(0, slash);
  const std::string_view name = first.contains('.') ? first : "";
  int id = internal::DerivedId(name);
  if (name.empty() && !(absl::SimpleAtoi(std::string(first), &id) && HandlerId(id).valid())) {
    return absl::InvalidArgumentError(
        "the TARGET of call is a handler's id or Class.Function, and perhaps /SUBROUTE");
  }
  return CallRoute{.handler = HandlerId(id).Named(name), .subroute = target.substr(slash)};
}

int RunAccess(const AccessFlags& flags) {
  absl::StatusOr<Caller> caller = CallerNamed(flags.caller);
  if (!caller.ok()) return Fail(caller.status());
  caller->identity.role = RoleNamed(flags.role).value_or(caller->identity.role);
  const absl::StatusOr<CallRoute> route = RouteNamed(flags);
  if (!route.ok()) return Fail(route.status());
  const auto file = internal::ReadTextFile(flags.rules, internal::kMaxRuleFileBytes);
  if (!file.ok()) return Fail(absl::InvalidArgumentError(file.status().message()));
  const auto rules = internal::ParseRuleText(flags.rules, file->text);
  if (!rules.ok()) return Fail(rules.status());
  for (const std::string& warning : rules->warnings)
    admin::PrintError("gridctl", "warning: " + warning);

  const auto [allowed, number] = rules->policy.Decide(*caller, *route);
  std::string answer =
      allowed ? "allowed: members may always do that" : "denied: no rule allows it";
  if (number != 0) {
    const std::vector<std::string> lines = absl::StrSplit(
        absl::StrReplaceAll(file->text, {{"\r\n", "\n"}, {"\r", "\n"}, {"\t", " "}}), '\n');
    answer = absl::StrCat(allowed ? "allowed" : "denied", " by ", flags.rules, ":", number, ": ",
                          lines[number - 1]);
  }
  if (!PrintLine(internal::Escaped(answer))) return CantWrite();
  return allowed ? 0 : admin::kExitFailure;
}

}  // namespace

void AddAccess(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("access", "say which access rule decides a call");
  command->footer(
      "Needs no node. The exit status is 0 if the rules allow the call, and 1 if they deny it.\n"
      "An action that is reserved for operators and members stays so, whatever the rules say.");
  auto flags = std::make_shared<AccessFlags>();
  command->add_option("RULES", flags->rules, "the file of --access-rules")->required();
  command
      ->add_option("CALLER", flags->caller,
                   "a caller as in a rule, such as client or CN=alice, or a certificate's file")
      ->required();
  command->add_option("ACTION", flags->action, "such as call, send or drain")->required();
  command->add_option("TARGET", flags->target, "such as 12/disks/a, Disk.Stat or shop/cart/1");
  command
      ->add_option("--role", flags->role,
                   "client, operator or member: the caller's role, if CALLER does not imply it")
      ->check(CLI::IsMember({"client", "operator", "member"}));
  command->callback([=] { *chosen = [flags] { return RunAccess(*flags); }; });
}

}  // namespace grid::tools
