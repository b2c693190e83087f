#include "grid/authorization.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/base/text.h"
#include "grid/base/watched_file.h"
#include "grid/runtime/access_policy.h"

namespace grid {
namespace {

using internal::AccessPolicy;

constexpr size_t kMaxFileBytes = size_t{1} << 20;
constexpr size_t kMaxRules = 10'000;

bool IsAscii(absl::string_view text) {
  return std::all_of(text.begin(), text.end(),
                     [](unsigned char c) { return absl::ascii_isprint(c) || c == '\t'; });
}

absl::StatusOr<std::vector<std::string>> FieldsOf(absl::string_view line) {
  std::vector<std::string> fields;
  for (;;) {
    line = absl::StripLeadingAsciiWhitespace(line);
    if (line.empty() || line[0] == '#') return fields;
    const bool quoted = line[0] == '"';
    if (quoted) line.remove_prefix(1);
    const size_t end = quoted ? line.find('"') : line.find_first_of(" \t");
    if (quoted && end == line.npos) return absl::InvalidArgumentError("a quote is not closed");
    // A typographic quote or a no-break space would make a rule that silently never matches.
    if (!quoted && !IsAscii(line.substr(0, end))) {
      return absl::InvalidArgumentError(absl::StrCat(
          line.substr(0, end), " has a character that is not printable ASCII, perhaps a ",
          "typographic quote or a no-break space; replace it, or put the field in plain quotes"));
    }
    fields.emplace_back(line.substr(0, end));
    line.remove_prefix(std::min(end, line.size() - 1) + 1);
  }
}

absl::StatusOr<std::vector<CallAction>> ActionsOf(const std::string& field) {
  std::vector<CallAction> actions;
  if (field == "*") return actions;
  for (const absl::string_view name : absl::StrSplit(field, ',')) {
    const std::optional<CallAction> action = ParseCallAction(absl::AsciiStrToLower(name));
    if (action.has_value()) {
      actions.push_back(*action);
      continue;
    }
    std::string known;
    for (int i = 0; i <= static_cast<int>(CallAction::kDisconnect); ++i) {
      absl::StrAppend(&known, i == 0 ? "" : ",",
                      internal::Piece(CallActionName(static_cast<CallAction>(i))));
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "unknown action \"", name, "\"; expected *, or a list without spaces from ", known));
  }
  return actions;
}

absl::StatusOr<AccessRule> RuleOf(const std::vector<std::string>& fields) {
  const bool deny = absl::EqualsIgnoreCase(fields[0], "deny");
  if ((!deny && !absl::EqualsIgnoreCase(fields[0], "allow")) || fields.size() < 3) {
    return absl::InvalidArgumentError(
        "expected allow or deny, a caller, actions, and perhaps a target");
  }
  absl::StatusOr<std::vector<CallAction>> actions = ActionsOf(fields[2]);
  if (!actions.ok()) return actions.status();
  if (fields.size() > 4) return absl::InvalidArgumentError("a rule has at most one target");
  AccessRule rule{deny, fields[1], *std::move(actions), fields.size() == 4 ? fields[3] : ""};
  if (absl::Status usable = AccessPolicy().Add(rule); !usable.ok()) return usable;
  return rule;
}

absl::StatusOr<AccessPolicy> PolicyOf(const std::vector<AccessRule>& rules) {
  AccessPolicy policy;
  for (size_t i = 0; i < rules.size(); ++i) {
    if (const absl::Status added = policy.Add(rules[i]); !added.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("access rule ", i + 1, ": ", added.message()));
    }
  }
  return policy;
}

}  // namespace

absl::StatusOr<std::vector<AccessRule>> ParseAccessRules(const std::string& file,
                                                         std::string_view text) {
  const std::string lines =
      absl::StrReplaceAll(internal::Piece(text), {{"\r\n", "\n"}, {"\r", "\n"}});
  std::vector<AccessRule> rules;
  size_t number = 0;
  for (const absl::string_view line : absl::StrSplit(lines, '\n')) {
    ++number;
    const absl::StatusOr<std::vector<std::string>> fields = FieldsOf(line);
    if (fields.ok() && fields->empty()) continue;
    absl::StatusOr<AccessRule> rule = fields.ok() ? RuleOf(*fields) : fields.status();
    if (rules.size() == kMaxRules) {
      rule = absl::InvalidArgumentError(absl::StrCat("too many rules: the limit is ", kMaxRules));
    }
    if (!rule.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(file, ":", number, ": ", rule.status().message()));
    }
    rules.push_back(*std::move(rule));
  }
  // An editor that saves the file may leave it empty for a moment.
  if (rules.empty()) return absl::InvalidArgumentError(absl::StrCat(file, ":1: there is no rule"));
  return rules;
}

absl::StatusOr<Interceptor> MakeAuthorizer(const std::vector<AccessRule>& rules) {
  absl::StatusOr<AccessPolicy> policy = PolicyOf(rules);
  if (!policy.ok()) return policy.status();
  return [policy = std::make_shared<const AccessPolicy>(*std::move(policy))](
             InterceptedCall& call) { return policy->Check(call.peer(), call.route()); };
}

absl::StatusOr<Interceptor> MakeFileAuthorizer(AccessFileOptions options) {
  using File = internal::WatchedFile<AccessPolicy>;
  auto file = File::Open(
      {options.file, kMaxFileBytes, std::move(options.clock), std::move(options.log)},
      [path = options.file](const std::string& text) -> absl::StatusOr<AccessPolicy> {
        const absl::StatusOr<std::vector<AccessRule>> rules = ParseAccessRules(path, text);
        return rules.ok() ? PolicyOf(*rules) : rules.status();
      });
  if (!file.ok()) return file.status();
  return [file = std::shared_ptr<File>(*std::move(file))](InterceptedCall& call) {
    return file->Content()->Check(call.peer(), call.route());
  };
}

}  // namespace grid
