#include "handlers/internal/subject.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace grid::internal {

bool IsSubjectForm(std::string_view text) {
  const size_t equals = text.find('=');
  if (equals == 0 || equals == std::string_view::npos) return false;
  return std::all_of(text.begin(), text.begin() + equals, [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == ' ';
  });
}

std::string NormalSubject(std::string_view subject) {
  std::string normal;
  size_t spaces = 0;      // that were read, but not yet written
  bool in_value = false;  // behind the "=" of an attribute
  bool separated = true;  // the last character written was a separator
  for (size_t i = 0; i < subject.size(); ++i) {
    const char c = subject[i];
    if (c == ' ') {
      ++spaces;
      continue;
    }
    const bool separates = in_value ? c == ',' || c == '+' : c == '=';
    if (!separates && !separated) normal.append(spaces, ' ');
    if (!absl::ascii_isascii(static_cast<unsigned char>(c))) {
      absl::StrAppendFormat(&normal, "\\%02X", static_cast<unsigned char>(c));
    } else {
      normal += in_value ? c : absl::ascii_toupper(static_cast<unsigned char>(c));
    }
    if (c == '\\' && i + 1 < subject.size()) {
      // Either two hexadecimal digits or a character that would otherwise separate.
      const size_t size = absl::ascii_isxdigit(static_cast<unsigned char>(subject[i + 1])) ? 2 : 1;
      const std::string escaped(subject.substr(i + 1, size));
      normal += absl::AsciiStrToUpper(escaped);
      i += escaped.size();
    }
    if (separates) in_value = !in_value;
    separated = separates;
    spaces = 0;
  }
  return normal;
}

std::optional<std::string> NormalAlternativeName(std::string_view text) {
  const size_t colon = text.find(':');
  if (colon == std::string_view::npos || colon + 1 == text.size()) return std::nullopt;
  const std::string type = absl::AsciiStrToLower(std::string(text.substr(0, colon)));
  std::string name(text.substr(colon + 1));
  if (type == "spiffe") return "uri:spiffe:" + name;
  if (type == "uri") return "uri:" + name;
  if (type != "dns" && type != "email") return std::nullopt;
  // Only the host is not case-sensitive.
  const size_t at = name.rfind('@');
  const size_t host = at == std::string::npos ? 0 : at;
  if (name.ends_with('.')) name.pop_back();
  return type + ":" + name.substr(0, host) + absl::AsciiStrToLower(name.substr(host));
}

}  // namespace grid::internal
