#include "grid/runtime/access/access_policy.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/base/text_scan.h"
#include "grid/base/wildcard.h"
#include "handlers/internal/subject.h"

namespace grid::internal {

namespace {

// As OpenSSL prints them, in upper case. It prints other types as numbers.
constexpr std::string_view kAttributeTypes =
    " CN O OU C ST L DC UID SN GN STREET TITLE NAME INITIALS PSEUDONYM ROLE MAIL EMAILADDRESS"
    " SERIALNUMBER POSTALCODE POSTALADDRESS POSTOFFICEBOX TELEPHONENUMBER DESCRIPTION DNQUALIFIER"
    " BUSINESSCATEGORY GENERATIONQUALIFIER ORGANIZATIONIDENTIFIER JURISDICTIONC JURISDICTIONST"
    " JURISDICTIONL UNSTRUCTUREDNAME UNSTRUCTUREDADDRESS X500UNIQUEIDENTIFIER HOUSEIDENTIFIER"
    " DMDNAME INN OGRN OGRNIP SNILS ";
// The names that other tools print.
constexpr std::pair<std::string_view, std::string_view> kTypeSynonyms[] = {
    {"COMMONNAME", "CN"},  {"ORGANIZATIONNAME", "O"},     {"ORGANIZATIONALUNITNAME", "OU"},
    {"COUNTRYNAME", "C"},  {"STATEORPROVINCENAME", "ST"}, {"S", "ST"},
    {"LOCALITYNAME", "L"}, {"DOMAINCOMPONENT", "DC"},     {"USERID", "UID"},
    {"E", "EMAILADDRESS"}, {"EMAIL", "EMAILADDRESS"}};

bool IsAttributeType(const std::string& type) {
  if (type.empty() || type.contains(' ')) return false;
  return kAttributeTypes.contains(" " + type + " ") ||
         type.find_first_not_of("0123456789.") == std::string::npos;
}

// Keeps a space that is escaped.
std::string_view WithoutSpaces(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ') && !text.ends_with("\\ ")) text.remove_suffix(1);
  return text;
}

std::string WithoutEscapes(std::string_view value) {
  std::string plain;
  for (size_t i = 0; i < value.size(); ++i) {
    if (value[i] != '\\' || i + 1 == value.size()) {
      plain += value[i];
    } else if (const std::optional<char> byte = HexByte(value.substr(i + 1))) {
      plain += *byte;
      i += 2;
    } else {
      plain += value[++i];
    }
  }
  return plain;
}

// As in "Ann Lee O=Shop" or "Ann Lee/O=Shop". A value may end with "=", as base64 does.
bool HasSecondAttribute(std::string_view value) {
  const size_t equals = value.find('=');
  if (equals == std::string_view::npos || value.find_first_not_of('=', equals) == value.npos) {
    return false;
  }
  const std::string_view before = WithoutSpaces(value.substr(0, equals));
  return !before.empty() && absl::ascii_isupper(static_cast<unsigned char>(before.back()));
}

// The length of the first attribute of `text`. Quotes count only around a whole value.
size_t AttributeSize(std::string_view text, std::string_view separators) {
  bool in_value = false;
  for (size_t i = 0; i < text.size(); ++i) {
    if (separators.contains(text[i])) return i;
    if (text[i] == '\\') {
      ++i;
    } else if (text[i] == '=' && !std::exchange(in_value, true)) {
      const size_t begin = text.find_first_not_of(' ', i + 1);
      if (begin == std::string_view::npos || text[begin] != '"') continue;
      if (const size_t end = text.find('"', begin + 1); end != std::string_view::npos) i = end;
    }
  }
  return text.size();
}

// `text` without one pair of quotes around it.
std::string_view Unquoted(std::string_view text) {
  const bool quoted =
      text.size() >= 2 && text.front() == text.back() && (text[0] == '"' || text[0] == '\'');
  return quoted ? text.substr(1, text.size() - 2) : text;
}

}  // namespace

LooseSubject::LooseSubject(std::string_view text) {
  constexpr std::string_view kPrinted = "subject=";
  text = WithoutSpaces(text);
  if (absl::StartsWithIgnoreCase(Piece(text), Piece(kPrinted))) {
    text = WithoutSpaces(text.substr(kPrinted.size()));
    plain_ = false;
  }
  const bool slashes = text.starts_with('/');
  const bool spaced = text.contains(" = ");
  if (slashes) text.remove_prefix(1);
  for (;;) {
    const size_t size = AttributeSize(text, slashes ? "/+" : ",+");
    AddAttribute(WithoutSpaces(text.substr(0, size)));
    if (size == text.size()) break;
    text.remove_prefix(size + 1);
  }
  plain_ = plain_ && !slashes;
  reversed_ = attributes_.size() > 1 && (slashes || (spaced && attributes_.back().first == "CN"));
}

void LooseSubject::AddAttribute(std::string_view text) {
  if (text == "*") {
    open_ = true;
    return;
  }
  const size_t equals = text.find('=');
  if (equals == std::string_view::npos) {
    fault_ = absl::StrCat("\"", Piece(text), "\" is not TYPE=VALUE");
    return;
  }
  std::string type = absl::AsciiStrToUpper(Piece(WithoutSpaces(text.substr(0, equals))));
  for (const auto& [synonym, name] : kTypeSynonyms) {
    if (type != synonym) continue;
    type = name;
    plain_ = false;
  }
  const std::string_view written = WithoutSpaces(text.substr(equals + 1));
  const std::string_view value = Unquoted(written);
  plain_ = plain_ && value.size() == written.size();
  if (!IsAttributeType(type)) {
    fault_ = absl::StrCat("subjects have no attribute \"", type, "\"");
  } else if (value.empty()) {
    fault_ = absl::StrCat(type, " has no value");
  } else if ((value.front() == '"' || value.front() == '\'' || value.back() == '\'' ||
              (value.back() == '"' && !value.ends_with("\\\"")))) {
    fault_ = absl::StrCat("the value of ", type, " has a single quotation mark at one end");
  } else if (type == "C" && value.size() != 2 && !value.contains('*')) {
    fault_ = "C is a country, which has two letters";
  } else if (HasSecondAttribute(value)) {
    fault_ = absl::StrCat("a comma is missing in the value of ", type);
  }
  attributes_.emplace_back(std::move(type), WithoutEscapes(value));
}

bool LooseSubject::has_wildcard() const {
  return open_ || std::any_of(attributes_.begin(), attributes_.end(),
                              [](const auto& attribute) { return attribute.second.contains('*'); });
}

std::string LooseSubject::Key() const {
  auto sorted = attributes_;
  std::sort(sorted.begin(), sorted.end());
  std::string key;
  for (const auto& [type, value] : sorted)
    absl::StrAppend(&key, type, "=", value.size(), ":", value);
  return key;
}

bool LooseSubject::Covers(const LooseSubject& other) const {
  if (attributes_.empty()) return open_;
  return std::all_of(attributes_.begin(), attributes_.end(), [&](const auto& wanted) {
    return std::any_of(other.attributes_.begin(), other.attributes_.end(), [&](const auto& has) {
      return wanted.first == has.first && MatchesWildcard(wanted.second, has.second);
    });
  });
}

std::string LooseSubject::RequiredValue() const {
  std::string required;
  for (const auto& [type, value] : attributes_) {
    if (!value.contains('*') && (required.empty() || type == "CN")) required = value;
  }
  return required;
}

std::string LooseSubject::Text() const {
  std::vector<std::string> parts;
  parts.reserve(attributes_.size());
  for (const auto& [type, value] : attributes_) {
    parts.push_back(type + "=" +
                    absl::StrReplaceAll(value, {{",", "\\,"}, {"+", "\\+"}, {"\\", "\\\\"}}));
  }
  if (reversed_) std::reverse(parts.begin(), parts.end());
  return absl::StrJoin(parts, ",");
}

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

bool IsHandlerId(absl::string_view segment) {
  return segment.find_first_not_of("0123456789") == segment.npos && segment[0] != '0';
}

// Needs a dot, so that a path under the wrong action stays an error.
bool IsHandlerName(absl::string_view segment) {
  if (!absl::ConsumeSuffix(&segment, ".*") &&
      (!absl::StrContains(segment, '.') || segment.back() == '.'))
    return false;
  return !segment.empty() && segment != "*" && segment[0] != '.' && CanMatchAName(segment) &&
         !absl::ascii_isdigit(static_cast<unsigned char>(segment[0]));
}

// A rule that can never match is a mistake, and a dangerous one if it denies.
absl::Status CheckTarget(const std::vector<CallAction>& actions, const Segments& target) {
  if (target.empty()) return absl::OkStatus();
  const bool named = IsHandlerName(target.front());
  for (const absl::string_view segment : target | std::views::drop(named ? 1 : 0)) {
    if (segment.size() > 1 && segment.find('*') != absl::string_view::npos) {
      return absl::InvalidArgumentError("* must be a whole segment of the target");
    }
  }
  for (const CallAction action : actions) {
    if ((BitOf(action) & kWithPaths) == 0) {
      return absl::InvalidArgumentError(
          absl::StrCat("the action ", Piece(CallActionName(action)), " takes no target"));
    }
    if (action == kCall && target.front() != "*" && !IsHandlerId(target.front()) && !named) {
      return absl::InvalidArgumentError(
          "the target of call must begin with a handler's id or *, or with a name such as "
          "Class.Function or Class.*");
    }
    if (action != kCall && !std::all_of(target.begin(), target.end(), CanMatchAName)) {
      return absl::InvalidArgumentError(
          "the target is no path: a segment is *, or has only A-Z a-z 0-9 . _ -");
    }
  }
  return absl::OkStatus();
}

// Why a target that CheckTarget accepts can never match; empty if it can.
std::string FaultOfTarget(const std::vector<CallAction>& actions, const Segments& target) {
  if (target.empty()) return "";
  const absl::string_view id = target.front();
  const bool too_large = id.size() > 5 || (id.size() == 5 && id > "65535");
  if (actions == std::vector{kCall} && IsHandlerId(id) && too_large)
    return "the largest handler id is 65535";
  if (target.back().back() == '"' || target.back().back() == '\'') {
    return "its target ends with a quotation mark";
  }
  if (!actions.empty() || CheckTarget({kCall}, target).ok() || CheckTarget({kSend}, target).ok()) {
    return "";
  }
  return "its target is neither a path nor a handler; write one rule for each target, without "
         "quotes";
}

// Such a subroute is valid, but its last character was more likely meant to end the rule.
bool SubrouteEndsInSeparator(std::string_view text) {
  const Segments target = SegmentsOf(text);
  return target.size() > 1 && CheckTarget({kCall}, target).ok() &&
         (text.ends_with(';') || text.ends_with(','));
}

// The targets of a deny rule, which may list several.
std::vector<std::string_view> DeniedTargets(const AccessRule& rule) {
  const std::string_view written = Unquoted(rule.target);
  std::vector<std::string_view> listed;
  for (const absl::string_view part : absl::StrSplit(Piece(written), ',', absl::SkipWhitespace())) {
    const absl::string_view target = absl::StripAsciiWhitespace(part);
    listed.push_back(Unquoted({target.data(), target.size()}));
  }
  const auto is_handler = [](std::string_view target) {
    return CheckTarget({kCall}, SegmentsOf(target)).ok();
  };
  // A subroute may contain commas.
  const bool calls = rule.actions.empty() || rule.actions == std::vector{kCall};
  const bool subroute = calls && is_handler(written) && !SegmentsOf(written).empty() &&
                        (IsHandlerId(SegmentsOf(written).front()) ||
                         (!rule.actions.empty() && IsHandlerName(SegmentsOf(written).front())));
  if (listed.empty() || (subroute && !std::all_of(listed.begin(), listed.end(), is_handler))) {
    return {written};
  }
  if (listed.size() > 1 && calls && is_handler(written)) listed.push_back(written);
  return listed;
}

// "uri:X" for "URI=X", which looks like a subject.
std::optional<std::string> NameWrittenAsSubject(std::string_view caller) {
  const size_t equals = caller.find('=');
  if (equals == std::string_view::npos) return std::nullopt;
  const absl::string_view type = absl::StripAsciiWhitespace(Piece(caller.substr(0, equals)));
  const absl::string_view value = absl::StripAsciiWhitespace(Piece(caller.substr(equals + 1)));
  if (type.find(':') != type.npos) return std::nullopt;
  return NormalAlternativeName(
      absl::StrCat(type, ":", Piece(Unquoted({value.data(), value.size()}))));
}

std::string NeverMatches(absl::string_view why) {
  return absl::StrCat("this rule can never match: ", why);
}

}  // namespace

const std::string& ProvenName(const Caller& caller) {
  const CallerIdentity& identity = caller.identity;
  if (!identity.subject.empty()) return identity.subject;
  return identity.alternative_names.empty() ? caller.host : identity.alternative_names.front();
}

absl::StatusOr<AccessPolicy::Warnings> AccessPolicy::Add(const AccessRule& rule, size_t number) {
  Warnings warnings;
  Rule added{rule.deny, number, rule.actions.empty() ? ~0u : 0u, {}};
  for (const CallAction action : rule.actions) added.actions |= BitOf(action);
  // The sender alone says whether a message is a publication, and an actor handles both alike.
  if (rule.deny && (added.actions & BitOf(kSend)) != 0) added.actions |= BitOf(kPublish);
  bool stray_separator = SubrouteEndsInSeparator(Unquoted(rule.target));
  for (const std::string_view text :
       rule.deny ? DeniedTargets(rule) : std::vector<std::string_view>{rule.target}) {
    const Segments target = text == "*" ? Segments() : SegmentsOf(text);
    if (absl::Status usable = CheckTarget(rule.actions, target); !usable.ok()) return usable;
    const std::string fault = FaultOfTarget(rule.actions, target);
    if (!fault.empty()) warnings.push_back(NeverMatches(fault));
    if (!target.empty()) added.actions &= kWithPaths;
    added.targets.emplace_back(target.begin(), target.end());
    if (!target.empty() && IsHandlerName(target.front())) {
      // Allow a handler by name only under `call` or as Class.*, because the name may be meant as a path.
      const bool of_calls = std::ranges::contains(rule.actions, kCall) ||
                            (rule.actions.empty() && target.front().back() == '*');
      const NamedTarget named{
          rule.deny, std::string(target.front()), {target.begin() + 1, target.end()}};
      const bool of_messages = (added.actions & BitOf(kPublish)) != 0;
      if (of_calls || (rule.deny && of_messages)) added.named.push_back(named);
      if (of_calls) named_.push_back(named);
    }
    stray_separator = stray_separator || SubrouteEndsInSeparator(text);
  }
  if (stray_separator && (added.actions & BitOf(kCall)) != 0) {
    warnings.push_back(absl::StrCat("a subroute in \"", rule.target,
                                    "\" ends in a semicolon or comma; ", kSeparatorAdvice));
  }
  const uint32_t always = BitOf(kDiscover) | BitOf(kRegister);
  if (rule.deny && absl::EqualsIgnoreCase(rule.caller, "member") &&
      (added.actions & ~always) == 0) {
    warnings.push_back(NeverMatches("members may always discover and register"));
  }
  const absl::Status known =
      AddCaller(rule.deny ? Unquoted(rule.caller) : rule.caller, added, warnings);
  if (!known.ok()) return known;
  return warnings;
}

absl::Status AccessPolicy::AddCaller(std::string_view caller, const Rule& rule,
                                     Warnings& warnings) {
  const std::string lower = absl::AsciiStrToLower(Piece(caller));
  if (lower == "*" || lower == "member" || lower == "operator" || lower == "client") {
    by_role_[lower].push_back(rule);
  } else if (lower.starts_with(kJwtPrefix) && caller.size() > kJwtPrefix.size()) {
    if (!provable_.jwts) warnings.push_back(NeverMatches("this node accepts no JWTs"));
    AddName(std::string(kJwtPrefix).append(caller.substr(kJwtPrefix.size())), rule, warnings);
  } else if (const auto name = NormalAlternativeName(caller)) {
    AddName(*name, rule, warnings);
  } else if (IsSubjectForm(caller) ||
             (rule.deny && (caller.starts_with('/') || caller.starts_with("*,")))) {
    AddSubject(caller, rule, warnings);
  } else if (const absl::StatusOr<HostUrl> member = ParseHostUrl(caller); member.ok()) {
    by_member_[member->name].push_back(rule);
  } else {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown caller \"", Piece(caller),
                     "\"; expected *, member, operator, client, CN=NAME, dns:NAME, uri:URI, "
                     "email:ADDRESS, jwt:NAME or a member's URL"));
  }
  const bool certified =
      IsSubjectForm(caller) || caller.starts_with('/') || NormalAlternativeName(caller).has_value();
  if (certified && !provable_.certificates) {
    warnings.push_back(NeverMatches("without mutual TLS, callers present no certificate"));
  }
  return absl::OkStatus();
}

void AccessPolicy::AddName(const std::string& name, const Rule& rule, Warnings& warnings) {
  const size_t prefix = name.find(':') + 1;
  const std::string plain =
      name.substr(0, prefix) + std::string(Unquoted(std::string_view(name).substr(prefix)));
  const bool wildcard = plain.contains('*');
  if (plain.find_first_of("\"'", prefix) == prefix || plain.ends_with('"') ||
      plain.ends_with('\'')) {
    warnings.push_back(NeverMatches("its caller has a single quotation mark at one end"));
  }
  if (rule.deny && wildcard) {
    name_patterns_.emplace_back(plain, rule);
    return;
  }
  by_name_[rule.deny ? plain : name].push_back(rule);
  if (rule.deny) return;
  if (plain != name) warnings.push_back(NeverMatches("write " + plain));
  // A certificate may have such a name.
  if (wildcard && !plain.starts_with("dns:*.")) {
    warnings.push_back(NeverMatches("only deny rules have wildcards; name each caller"));
  }
}

void AccessPolicy::AddSubject(std::string_view subject, const Rule& rule, Warnings& warnings) {
  LooseSubject loose(subject);
  const std::optional<std::string> name = NameWrittenAsSubject(subject);
  if (rule.deny) {
    if (name.has_value()) {
      AddName(*name, rule, warnings);
    } else if (!loose.fault().empty()) {
      warnings.push_back("this rule may deny no caller, or too many: " + loose.fault());
    }
    denied_subjects_[loose.RequiredValue()].emplace_back(loose, rule);
    return;
  }
  allowed_subjects_[NormalSubject(subject)].push_back(rule);
  spelled_otherwise_[loose.Key()].push_back(rule);
  if (name.has_value()) {
    warnings.push_back(NeverMatches("write " + *name));
  } else if (!loose.fault().empty()) {
    warnings.push_back(NeverMatches(loose.fault()));
  } else if (loose.has_wildcard() && !loose.Text().contains("CN=*.")) {
    warnings.push_back(NeverMatches("only deny rules have wildcards; name each caller"));
  } else if (!loose.is_plain()) {
    warnings.push_back(NeverMatches(absl::StrCat("write \"", loose.Text(), "\"")));
  } else if (loose.is_reversed()) {
    warnings.push_back(absl::StrCat(
        "this subject seems to be in the order in which openssl prints it; then write \"",
        loose.Text(), "\", and otherwise leave out the spaces around ="));
  }
}

bool AccessPolicy::NamedTarget::Names(std::string_view handler) const {
  std::string_view wanted = name;
  if (wanted.ends_with('*')) {
    wanted.remove_suffix(1);
    // Let Class.* allow no function of Class.Inner, because that is another class.
    if (!deny && handler.rfind('.') + 1 != wanted.size()) return false;
    handler = handler.substr(0, wanted.size());
  }
  return deny ? absl::EqualsIgnoreCase(Piece(handler), Piece(wanted)) : handler == wanted;
}

// A denial also covers a handler that has only the derived id, and an actor's message of that name.
bool AccessPolicy::NamedTarget::Matches(const CallRoute& route) const {
  if (route.action == kCall) {
    return (Names(route.handler.name()) ||
            (deny && route.handler.name().empty() && route.handler.value() == DerivedId(name))) &&
           IsBelow(SegmentsOf(route.subroute), below);
  }
  return deny && (route.action == kSend || route.action == kPublish) && Names(route.message_type) &&
         IsBelow(SegmentsOf(route.target), below);
}

AccessPolicy::Warnings AccessPolicy::UnknownNames(const HandlerTable& handlers) const {
  if (named_.empty()) return {};
  const std::vector<std::string> names = handlers.Names();
  Warnings warnings;
  for (const NamedTarget& target : named_) {
    if (std::ranges::any_of(names, [&](const auto& name) { return target.Names(name); })) continue;
    std::string warning = absl::StrCat(
        "an access rule names ", target.name,
        ", which is no handler of this node (it may be an actor's message); ", kNameAdvice);
    if (!std::ranges::contains(warnings, warning)) warnings.push_back(std::move(warning));
  }
  return warnings;
}

AccessPolicy::Decision AccessPolicy::Decide(const Caller& caller, const CallRoute& route) const {
  const CallerIdentity& identity = caller.identity;
  const bool member = identity.role == CallerRole::kMember;
  if (member && (route.action == kDiscover || route.action == kRegister)) return {.allowed = true};
  const absl::AlphaNum id(route.handler.value());
  Segments target = SegmentsOf(route.action == kCall ? route.subroute : route.target);
  if (route.action == kCall) target.insert(target.begin(), id.Piece());

  size_t allowing = 0, denying = 0;  // the first rule of each kind
  const auto apply = [&](const Rule& rule) {
    const auto covers = [&](const auto& pattern) { return IsBelow(target, pattern); };
    const auto names = [&](const NamedTarget& named) { return named.Matches(route); };
    if (!((rule.actions & BitOf(route.action)) != 0 && std::ranges::any_of(rule.targets, covers)) &&
        std::ranges::none_of(rule.named, names)) {
      return;
    }
    size_t& first = rule.deny ? denying : allowing;
    if (first == 0 || rule.number < first) first = rule.number;
  };
  const auto look_up = [&](const Rules& table, std::string_view key, bool only_deny = false) {
    const auto found = table.find(Piece(key));
    if (found == table.end()) return;
    for (const Rule& rule : found->second) {
      if (rule.deny || !only_deny) apply(rule);
    }
  };
  const auto look_up_name = [&](const std::string& name, bool only_deny = false) {
    look_up(by_name_, name, only_deny);
    for (const auto& [pattern, rule] : name_patterns_) {
      if (MatchesWildcard(pattern, name)) apply(rule);
    }
  };
  look_up(by_role_, "*");
  look_up(by_role_, CallerRoleName(identity.role));
  if (member) look_up(by_member_, caller.host);
  if (identity.source == IdentitySource::kJwt) {
    look_up_name(absl::StrCat(Piece(kJwtPrefix), identity.subject));
  } else if (identity.source == IdentitySource::kCertificate) {
    if (!identity.jwt_subject.empty())
      look_up_name(absl::StrCat(Piece(kJwtPrefix), identity.jwt_subject), /*only_deny=*/true);
    for (const std::string& name : identity.alternative_names) look_up_name(name);
    if (!allowed_subjects_.empty()) look_up(allowed_subjects_, NormalSubject(identity.subject));
    if (!identity.subject.empty() && !denied_subjects_.empty()) {
      const LooseSubject subject(identity.subject);
      const auto look_up_denied = [&](const std::string& value) {
        const auto found = denied_subjects_.find(value);
        if (found == denied_subjects_.end()) return;
        for (const auto& [denied, rule] : found->second) {
          if (denied.Covers(subject)) apply(rule);
        }
      };
      look_up_denied("");
      for (const auto& [type, value] : subject.attributes()) look_up_denied(value);
    }
  }
  return {allowing != 0 && denying == 0, denying != 0 ? denying : allowing};
}

absl::Status AccessPolicy::Check(const Caller& caller, const CallRoute& route) const {
  const Decision decision = Decide(caller, route);
  if (decision.allowed) return absl::OkStatus();
  const CallerIdentity& identity = caller.identity;
  const bool misspelled = decision.rule == 0 && identity.source == IdentitySource::kCertificate &&
                          !allowed_subjects_.contains(NormalSubject(identity.subject)) &&
                          spelled_otherwise_.contains(LooseSubject(identity.subject).Key());
  return absl::PermissionDeniedError(absl::StrCat(
      decision.rule != 0 ? "an access rule denies " : "no access rule allows ",
      Piece(CallActionName(route.action)), " for the ", Piece(CallerRoleName(identity.role)), " ",
      ProvenName(caller), misspelled ? "; an allow rule must spell the subject like this" : ""));
}

}  // namespace grid::internal
