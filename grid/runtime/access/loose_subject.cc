#include "grid/runtime/access/loose_subject.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "grid/base/hex_byte.h"
#include "grid/base/text.h"
#include "grid/base/wildcard.h"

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
  if (type.empty() || type.find(' ') != std::string::npos) return false;
  return kAttributeTypes.find(" " + type + " ") != std::string_view::npos ||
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
    if (separators.find(text[i]) != std::string_view::npos) return i;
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

}  // namespace

std::string_view Unquoted(std::string_view text) {
  const bool quoted =
      text.size() >= 2 && text.front() == text.back() && (text[0] == '"' || text[0] == '\'');
  return quoted ? text.substr(1, text.size() - 2) : text;
}

LooseSubject::LooseSubject(std::string_view text) {
  constexpr std::string_view kPrinted = "subject=";
  text = WithoutSpaces(text);
  if (absl::StartsWithIgnoreCase(Piece(text), Piece(kPrinted))) {
    text = WithoutSpaces(text.substr(kPrinted.size()));
    plain_ = false;
  }
  const bool slashes = text.starts_with('/');
  const bool spaced = text.find(" = ") != std::string_view::npos;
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
  } else if (type == "C" && value.size() != 2 && value.find('*') == std::string_view::npos) {
    fault_ = "C is a country, which has two letters";
  } else if (HasSecondAttribute(value)) {
    fault_ = absl::StrCat("a comma is missing in the value of ", type);
  }
  attributes_.emplace_back(std::move(type), WithoutEscapes(value));
}

bool LooseSubject::has_wildcard() const {
  return open_ || std::any_of(attributes_.begin(), attributes_.end(), [](const auto& attribute) {
           return attribute.second.find('*') != std::string::npos;
         });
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
    if (!absl::StrContains(value, '*') && (required.empty() || type == "CN")) required = value;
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

}  // namespace grid::internal
