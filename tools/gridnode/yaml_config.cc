#include "tools/gridnode/yaml_config.h"

#include <yaml-cpp/yaml.h>

#include <iterator>
#include <map>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "tools/common/suggestion.h"
#include "tools/common/yaml_text.h"

namespace grid::tools {
namespace {

// Those that may be set here, by their names without dashes.
using Flags = std::map<std::string, const CLI::Option*>;

Flags FlagsOf(const CLI::App& app) {
  Flags flags;
  for (const CLI::Option* option : app.get_options()) {
    if (!option->get_configurable()) continue;
    for (const std::string& name : option->get_lnames()) flags.emplace(name, option);
  }
  return flags;
}

std::vector<std::string> NamesOf(const Flags& flags) {
  std::vector<std::string> names;
  for (const auto& [name, option] : flags) names.push_back(name);
  return names;
}

// Reads one file; the first error ends it.
class Reader {
 public:
  Reader(const YamlFile& file, Flags flags) : file_(file), flags_(std::move(flags)) {}

  std::vector<CLI::ConfigItem> Read() {
    const absl::StatusOr<std::vector<YAML::Node>> documents = file_.Parse();
    if (!documents.ok()) Fail(documents.status());
    std::vector<CLI::ConfigItem> items;
    for (const YAML::Node& root : *documents) {
      if (!root.IsMap()) Fail(file_.Wrong(root, "not a map of flags to values"));
      for (const auto& entry : root) {
        CLI::ConfigItem item;
        item.name = KeyOf(entry.first);
        const YAML::Node& value = entry.second;
        const bool empty = value.IsNull() || (value.IsSequence() && value.size() == 0);
        if (empty && IsList(item.name)) continue;
        AddValues(item.name, entry.first, value, &item.inputs);
        items.push_back(std::move(item));
      }
    }
    return items;
  }

 private:
  [[noreturn]] static void Fail(const absl::Status& why) {
    throw CLI::ConversionError("--config: " + std::string(why.message()));
  }

  bool IsList(const std::string& key) const { return flags_.at(key)->get_items_expected_max() > 1; }

  std::string KeyOf(const YAML::Node& node) {
    if (!node.IsScalar()) Fail(file_.Wrong(node, "not the name of a flag"));
    std::string key =
        absl::AsciiStrToLower(absl::StrReplaceAll(node.Scalar(), {{"_", "-"}, {" ", "-"}}));
    key.erase(0, key.find_first_not_of('-'));
    if (!flags_.contains(key)) {
      Fail(file_.Wrong(node,
                       node.Scalar() + ": unknown" + DidYouMean(NearestTo(key, NamesOf(flags_)))));
    }
    if (!read_.insert(key).second && !IsList(key))
      Fail(file_.Wrong(node, key + " is listed twice"));
    return key;
  }

  // An error is at the key: a value that is missing has no place.
  void AddValues(const std::string& key, const YAML::Node& at, const YAML::Node& value,
                 std::vector<std::string>* values) const {
    if (value.IsSequence()) {
      for (const YAML::Node& entry : value) {
        if (!entry.IsScalar()) Fail(file_.Wrong(at, key + ": not a list of values"));
        AddValue(key, entry, values);
      }
    } else if (value.IsScalar()) {
      AddValue(key, value, values);
    } else {
      Fail(file_.Wrong(at, key + ": neither a value nor a list of values"));
    }
  }

  void AddValue(const std::string& key, const YAML::Node& value,
                std::vector<std::string>* values) const {
    if (BeginsWithOddQuote(value.Scalar())) Fail(file_.Wrong(value, key + ": not in quotes"));
    values->push_back(value.Scalar());
  }

  const YamlFile& file_;
  const Flags flags_;
  std::set<std::string> read_;
};

}  // namespace

std::vector<CLI::ConfigItem> YamlConfig::from_config(std::istream& input) const {
  const std::string text(std::istreambuf_iterator<char>(input), {});
  const YamlFile file(app_.get_config_ptr()->as<std::string>(), text);
  return Reader(file, FlagsOf(app_)).Read();
}

}  // namespace grid::tools
