#include "grid/runtime/access/access_rules.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/base/text.h"
#include "grid/base/text_file.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/internal/reserved_ids.h"

namespace grid::internal {
namespace {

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
      absl::StrAppend(&known, i == 0 ? "" : ",", Piece(CallActionName(static_cast<CallAction>(i))));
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
  return AccessRule{deny, fields[1], *std::move(actions), fields.size() == 4 ? fields[3] : ""};
}

absl::Status AddLine(const std::string& file, size_t number, absl::string_view line,
                     ParsedRules& parsed) {
  const absl::StatusOr<std::vector<std::string>> fields = FieldsOf(line);
  if (!fields.ok() || fields->empty()) return fields.status();
  if (parsed.rules.size() == kMaxRules) {
    return absl::InvalidArgumentError(absl::StrCat("too many rules: the limit is ", kMaxRules));
  }
  absl::StatusOr<AccessRule> rule = RuleOf(*fields);
  if (!rule.ok()) return rule.status();
  const absl::StatusOr<AccessPolicy::Warnings> warnings = parsed.policy.Add(*rule, number);
  if (!warnings.ok()) return warnings.status();
  for (const std::string& warning : *warnings) {
    parsed.warnings.push_back(absl::StrCat(file, ":", number, ": ", warning));
  }
  parsed.rules.push_back(*std::move(rule));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ParsedRules> ParseRuleText(const std::string& file, std::string_view text,
                                          AccessPolicy::Provable provable) {
  const std::string lines = absl::StrReplaceAll(Piece(text), {{"\r\n", "\n"}, {"\r", "\n"}});
  ParsedRules parsed{{}, AccessPolicy(provable), {}};
  size_t number = 0;
  for (const absl::string_view line : absl::StrSplit(lines, '\n')) {
    if (const absl::Status added = AddLine(file, ++number, line, parsed); !added.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(file, ":", number, ": ", added.message()));
    }
  }
  // An editor that saves the file may leave it empty for a moment.
  if (parsed.rules.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(file, ":1: there is no rule"));
  }
  return parsed;
}

absl::Status Authorizer::operator()(InterceptedCall& call) const {
  const CallRoute& route = call.route();
  absl::Status allowed = Check(call.peer(), route);
  if (allowed.ok() || route.handler != reserved::kListHandlers) return allowed;
  // Check the handler in the target "ID/SUBROUTE", because its callers may read its schema.
  const size_t slash = route.target.find('/');
  int id = 0;
  if (slash == std::string_view::npos ||
      !absl::SimpleAtoi(Piece(route.target.substr(0, slash)), &id))
    return allowed;
  const CallRoute described =
      RouteOf(route.kind, HandlerId(id).Named(route.message_type), route.target.substr(slash + 1));
  return Check(call.peer(), described).ok() ? absl::OkStatus() : allowed;
}

absl::StatusOr<Authorizer> OpenRuleFile(AccessFileOptions options,
                                        AccessPolicy::Provable provable) {
  options.file = AbsolutePath(options.file);
  const auto load = [path = options.file, provable](
                        const AccessPolicy*,
                        std::vector<std::string>& warnings) -> absl::StatusOr<AccessPolicy> {
    const absl::StatusOr<TextFile> file = ReadTextFile(path, kMaxRuleFileBytes);
    if (!file.ok()) return file.status();
    absl::StatusOr<ParsedRules> parsed = ParseRuleText(path, file->text, provable);
    if (!parsed.ok()) return parsed.status();
    warnings = std::move(parsed->warnings);
    return std::move(parsed->policy);
  };
  auto file = WatchedFile<AccessPolicy>::Open(
      {{options.file}, std::move(options.clock), std::move(options.log)}, load);
  if (!file.ok()) return file.status();
  return Authorizer{.file = *std::move(file)};
}

}  // namespace grid::internal
