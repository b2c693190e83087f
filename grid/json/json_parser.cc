#include "grid/json/json_parser.h"

#include <algorithm>
#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/value_stack.hpp>
#include <cmath>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/charconv.h"
#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"

namespace grid::internal {
namespace {

namespace json = boost::json;

// The handler of Boost.JSON's parser. It builds the document as boost::json::parser does, but
// converts numbers by itself: before Boost 1.83 that parser reads 18.4 as 18.400000000000002.
class DocumentBuilder {
 public:
  using Error = boost::system::error_code;
  static constexpr size_t max_object_size = json::object::max_size();
  static constexpr size_t max_array_size = json::array::max_size();
  static constexpr size_t max_key_size = json::string::max_size();
  static constexpr size_t max_string_size = json::string::max_size();

  json::value Take() { return stack_.release(); }
  // Why the builder has stopped the parser; empty if it has not.
  const std::string& problem() const { return problem_; }

  bool on_document_begin(Error&) { return stack_.reset(), true; }
  static bool on_document_end(Error&) { return true; }
  bool on_object_begin(Error&) { return keys_.emplace_back(), true; }
  bool on_object_end(size_t size, Error&) {
    keys_.pop_back();
    return stack_.push_object(size), true;
  }
  static bool on_array_begin(Error&) { return true; }
  bool on_array_end(size_t size, Error&) { return stack_.push_array(size), true; }
  bool on_key_part(json::string_view part, size_t, Error&) { return Append(part), true; }
  bool on_key(json::string_view rest, size_t, Error& error) {
    Append(rest);
    if (!keys_.back().insert(text_).second)
      return Stop("repeats the key " + InQuotes(text_), error);
    stack_.push_key(text_);
    return text_.clear(), true;
  }
  bool on_string_part(json::string_view part, size_t, Error&) {
    return stack_.push_chars(part), true;
  }
  bool on_string(json::string_view rest, size_t, Error&) { return stack_.push_string(rest), true; }
  bool on_number_part(json::string_view part, Error&) { return Append(part), true; }
  bool on_int64(int64_t value, json::string_view, Error&) {
    stack_.push_int64(value);
    return text_.clear(), true;
  }
  bool on_uint64(uint64_t value, json::string_view, Error&) {
    stack_.push_uint64(value);
    return text_.clear(), true;
  }
  bool on_double(double /*rounded*/, json::string_view rest, Error& error) {
    Append(rest);
    double value = 0;
    const auto result = absl::from_chars(text_.data(), text_.data() + text_.size(), value);
    if (result.ec != std::errc() && std::abs(value) > 1) {
      return Stop("has a number that is too large for a double", error);
    }
    stack_.push_double(value);
    return text_.clear(), true;
  }
  bool on_bool(bool value, Error&) { return stack_.push_bool(value), true; }
  bool on_null(Error&) { return stack_.push_null(), true; }
  static bool on_comment_part(json::string_view, Error&) { return true; }
  static bool on_comment(json::string_view, Error&) { return true; }

 private:
  void Append(json::string_view part) { text_.append(part.data(), part.size()); }
  bool Stop(std::string problem, Error& error) {
    problem_ = std::move(problem);
    error = json::error::syntax;
    return false;
  }

  json::value_stack stack_;
  std::vector<absl::flat_hash_set<std::string>> keys_;  // of each open object
  std::string text_;                                    // of the key or the number being read
  std::string problem_;
};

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
  json::parse_options options;
  options.max_depth = static_cast<size_t>(max_depth);
  json::basic_parser<DocumentBuilder> parser(options);
  DocumentBuilder::Error error;
  const size_t read = parser.write_some(/*more=*/false, text.data(), text.size(), error);
  if (!error && read == text.size()) return parser.handler().Take();

  std::string problem = parser.handler().problem();
  if (error == json::error::too_deep) {
    problem = absl::StrCat("is nested deeper than the limit of ", max_depth, " levels");
  } else if (error == json::error::incomplete) {
    problem = "is incomplete";
  } else if (!error) {
    problem = "is followed by other text";
  }
  return absl::InvalidArgumentError(
      absl::StrCat(problem.empty() ? "the text is not valid JSON in UTF-8" : "the JSON ", problem,
                   " at ", PlaceAfter(text.substr(0, read))));
}

}  // namespace grid::internal
