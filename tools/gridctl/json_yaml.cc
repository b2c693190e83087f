#include "tools/gridctl/json_yaml.h"

#include <yaml-cpp/emitter.h>
#include <yaml-cpp/emittermanip.h>

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <string_view>

#include "absl/strings/ascii.h"

namespace grid::tools {
namespace {

namespace json = boost::json;

// Nothing but a name, a path or a URL can be taken for.
bool IsSafe(std::string_view text) {
  static constexpr std::string_view kWords[] = {"y",   "n",    "yes",   "no",  "on",
                                                "off", "true", "false", "null"};
  const auto is_part = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("/._-:@").contains(c);
  };
  if (text.empty() || !absl::ascii_isalpha(static_cast<unsigned char>(text[0])) ||
      text.back() == ':' || !std::all_of(text.begin(), text.end(), is_part)) {
    return false;
  }
  const std::string lower = absl::AsciiStrToLower({text.data(), text.size()});
  return !std::ranges::contains(kWords, lower);
}

void EmitText(YAML::Emitter& out, json::string_view text) {
  if (!IsSafe({text.data(), text.size()})) out << YAML::DoubleQuoted;
  out << std::string(text);
}

void Emit(YAML::Emitter& out, const json::value& value) {
  if (value.is_object()) {
    const json::object& object = value.get_object();
    out << (object.empty() ? YAML::Flow : YAML::Block) << YAML::BeginMap;
    for (const auto& item : object) {
      out << YAML::Key;
      EmitText(out, item.key());
      out << YAML::Value;
      Emit(out, item.value());
    }
    out << YAML::EndMap;
  } else if (value.is_array()) {
    const json::array& array = value.get_array();
    out << (array.empty() ? YAML::Flow : YAML::Block) << YAML::BeginSeq;
    for (const json::value& item : array) Emit(out, item);
    out << YAML::EndSeq;
  } else if (value.is_string()) {
    EmitText(out, value.get_string());
  } else if (value.is_null()) {
    out << YAML::Null;
  } else if (value.is_double()) {
    out << value.get_double();  // Boost.JSON writes every fraction with an exponent
  } else {
    out << json::serialize(value);
  }
}

}  // namespace

std::string YamlOf(const json::value& value) {
  YAML::Emitter out;
  Emit(out, value);
  return std::string(out.c_str()) + "\n";
}

}  // namespace grid::tools
