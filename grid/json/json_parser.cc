#include "grid/json/json_parser.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"
#include "serialization/internal/read_json.h"

namespace grid::internal {
namespace {

namespace json = boost::json;

constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

std::string PlaceAfter(std::string_view read) {
  const size_t line = 1 + static_cast<size_t>(std::count(read.begin(), read.end(), '\n'));
  const size_t column = read.size() - (line == 1 ? 0 : read.rfind('\n') + 1) + 1;
  return absl::StrCat("line ", line, ", column ", column);
}

}  // namespace

std::string_view TrimJson(std::string_view text) {
  constexpr std::string_view kSpace = " \t\r\n";
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
  return text.substr(0, text.find_last_not_of(kSpace) + 1);
}

std::string InQuotes(std::string_view text) {
  constexpr size_t kMostBytes = 200;
  return absl::StrCat("\"", Escaped(text.substr(0, kMostBytes)),
                      text.size() > kMostBytes ? "...\"" : "\"");
}

absl::StatusOr<json::value> ParseJson(std::string_view text, int max_depth) {
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF")) {
    return absl::InvalidArgumentError("the JSON is in UTF-16: save it as UTF-8");
  }
  JsonDocument document = ReadJson(text, max_depth, /*strict=*/true);
  const boost::system::error_code error = document.error;
  if (!error) return std::move(document.value);

  std::string problem;
  if (document.repeated_key.has_value()) {
    problem = "repeats the key " + InQuotes(*document.repeated_key);
  } else if (error == json::error::exponent_overflow) {
    problem = "has a number that is too large for a double";
  } else if (error == json::error::too_deep) {
    problem = absl::StrCat("is nested deeper than the limit of ", max_depth, " levels");
  } else if (error == json::error::incomplete) {
    problem = "is incomplete";
  } else if (error == json::error::extra_data) {
    problem = "is followed by other text";
  }
  return absl::InvalidArgumentError(
      absl::StrCat(problem.empty() ? "the text is not valid JSON in UTF-8" : "the JSON ", problem,
                   " at ", PlaceAfter(text.substr(0, document.read))));
}

}  // namespace grid::internal
