#include "serialization/internal/read_json.h"

#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/value_stack.hpp>
#include <cmath>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/charconv.h"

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

  DocumentBuilder(JsonDocument& document, bool strict) : document_(document), strict_(strict) {}

  bool on_document_begin(Error&) { return stack_.reset(), true; }
  bool on_document_end(Error&) { return document_.value = stack_.release(), true; }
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
    if (strict_ && !keys_.back().insert(text_).second) {
      document_.repeated_key = text_;
      return error = json::error::syntax, false;
    }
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
      if (strict_) return error = json::error::exponent_overflow, false;
      value *= HUGE_VAL;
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

  JsonDocument& document_;
  const bool strict_;
  json::value_stack stack_;
  std::vector<absl::flat_hash_set<std::string>> keys_;  // of each open object
  std::string text_;                                    // of the key or the number being read
};

}  // namespace

JsonDocument ReadJson(std::string_view text, int max_depth, bool strict) {
  JsonDocument document;
  json::parse_options options;
  options.max_depth = static_cast<size_t>(max_depth);
  json::basic_parser<DocumentBuilder> parser(options, document, strict);
  document.read = parser.write_some(/*more=*/false, text.data(), text.size(), document.error);
  if (!document.error && document.read < text.size()) document.error = json::error::extra_data;
  return document;
}

}  // namespace grid::internal
