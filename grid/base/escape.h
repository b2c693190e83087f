// Makes text from other processes safe for a log, a terminal or a format that requires UTF-8. The
// sinks call these functions, so other code passes text on as it is. Escaping text twice changes
// nothing. Pure functions.
#ifndef GRID_GRID_BASE_ESCAPE_H_
#define GRID_GRID_BASE_ESCAPE_H_

#include <optional>
#include <string>
#include <string_view>

namespace grid::internal {

// By RFC 3629: without overlong forms, surrogates and code points above U+10FFFF.
bool IsUtf8(std::string_view text);

// Writes control characters as \n, \r, \t and \xNN, and bytes that are not UTF-8 as \xNN. Characters
// that break a line or reverse the direction of text count as control characters. The ASCII
// characters in `keep` stay as they are.
std::string Escaped(std::string_view text, std::string_view keep = {});

// For serialised JSON in UTF-8: writes the control characters that JSON allows in strings as \uNNNN.
std::string EscapedJson(std::string_view json);

// Percent-encodes a part of a URL (RFC 3986).
// Leaves only the unreserved characters and those in `keep` as they are.
std::string PercentEncoded(std::string_view text, std::string_view keep = {});

// Nothing if a percent sign is not followed by two hexadecimal digits.
std::optional<std::string> PercentDecoded(std::string_view text);

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_ESCAPE_H_
