#include "grid/admin/settings/yaml_config.h"

#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <array>
#include <map>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/suggestion.h"
#include "grid/admin/settings/yaml_scan.h"
#include "grid/admin/settings/yaml_text.h"

namespace grid::admin {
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

// In lower case, with - for _, and without quotes and comments.
std::string Simplified(const std::string& text) {
  std::string plain;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    plain +=
        absl::StrReplaceAll(line.substr(0, line.find('#')), {{"_", "-"}, {"\"", ""}, {"'", ""}});
    plain += '\n';
  }
  return absl::AsciiStrToLower(plain);
}

// Finds misspelled security settings, and those among a program's own flags.
bool ResemblesSecurity(const std::string& text) {
  return std::ranges::any_of(
      std::array{"token", "tls", "mutual", "insecure:", "access-", "-rules", "jwt-", "client-tok",
                 "operator-tok", "minio-cred", "plugins", "http-calls"},
      [plain = Simplified(text)](const char* stem) { return plain.contains(stem); });
}

// Whether an entry of `text` sets a security setting, or `text` names a protection at all. Faults after the
// first document are otherwise tolerated, for the sake of files of version 1.
bool SetsSecurity(const std::string& text, const char* separators = "\n") {
  const std::string plain = Simplified(text);
  for (const absl::string_view entry : absl::StrSplit(plain, absl::ByAnyChar(separators))) {
    const size_t end = entry.find_first_of(":=");
    const std::string key(absl::StripAsciiWhitespace(entry.substr(0, end)));
    const bool sets = end != entry.npos || key.starts_with("--") || key == "insecure";
    if (sets && HasTrait(NormalKey(key), Setting::kSecurity)) return true;
  }
  return std::ranges::any_of(DefaultSettings(), [&](const Setting& setting) {
    return setting.Has(Setting::kNotEmpty) && plain.contains(setting.flag + 2);
  });
}

// Whether `root` has a security setting at any depth, such as below a heading.
bool HidesSecurity(const YAML::Node& root) {
  std::vector<YAML::Node> keys;
  const std::vector<YAML::Node> scalars = ScalarsOf(root, &keys);
  return std::ranges::any_of(scalars,
                             [](const auto& node) { return SetsSecurity(node.Scalar()); }) ||
         std::ranges::any_of(keys,
                             [](const auto& key) { return SetsSecurity(key.Scalar() + ":"); });
}

// Whether the wrong one of two values for `key` could open the node to strangers, or join it to them.
bool MustBeUnambiguous(const std::string& key) {
  return HasTrait(key, Setting::kSecurity | Setting::kOnce) || ResemblesSecurity(key) ||
         key.starts_with("allow-") || key.ends_with("-ca") || key.ends_with("-cert");
}

// Whether `later` omits a value of `earlier`. Repeated lists are merged, so that value would still apply.
bool Withdraws(const std::vector<std::string>& later, const std::vector<std::string>& earlier) {
  return !std::ranges::all_of(
      earlier, [&](const std::string& value) { return std::ranges::contains(later, value); });
}

// Why `option` would refuse `value`; empty if it would not.
std::string ProblemWith(const CLI::Option& option, std::string value) {
  // CLI11 hands out validators only from a mutable option, and ends the list with an exception.
  auto& checked = const_cast<CLI::Option&>(option);
  try {
    for (int i = 0;; ++i) {
      if (std::string problem = (*checked.get_validator(i))(value); !problem.empty())
        return problem;
    }
  } catch (const CLI::OptionNotFound&) {
    return "";
  } catch (const CLI::ValidationError& error) {
    return error.what();
  }
}

// Finds quotes that an editor has replaced. YAML takes them for a part of the value, so a setting of free
// text would accept them.
bool BeginsWithTypographicQuote(std::string_view text) {
  return std::ranges::any_of(std::array{"“", "”", "„", "‘", "’", "‚", "«", "»"},
                             [&](const char* quote) { return text.starts_with(quote); });
}

// Reads one file; the first error ends it.
class Reader {
 public:
  Reader(YamlFile& file, Flags flags) : file_(file), flags_(std::move(flags)) {}

  absl::StatusOr<std::vector<CLI::ConfigItem>> Read() {
    const absl::StatusOr<std::vector<YAML::Node>> documents = file_.Parse();
    if (!documents.ok()) return documents.status();
    if (ResemblesSecurity(file_.skipped()) || SetsSecurity(file_.skipped(), "\n,{[")) {
      return absl::InvalidArgumentError(
          absl::StrCat(file_.warnings().back(), ", but it has a security setting"));
    }
    for (const YAML::Node& root : *documents) {
      if (absl::Status read = ReadDocument(root); !read.ok()) return read;
      later_ = true;
    }
    return std::move(items_);
  }

 private:
  absl::Status ReadDocument(const YAML::Node& root) {
    if (!root.IsMap()) {
      const absl::Status error = file_.Wrong(root, "not a map of flags to values");
      return HidesSecurity(root) ? error : file_.Tolerate(root, error, "this document");
    }
    for (const auto& entry : root) {
      absl::Status added = Add(entry.first, entry.second);
      if (added.ok()) continue;
      const std::string key = entry.first.Scalar() + ":";
      // Other programs' documents use these words as headings.
      const std::string word = NormalKey(entry.first.Scalar());
      const bool is_heading = entry.second.IsMap() && (word == "admin" || word == "listen");
      if (absl::IsAlreadyExists(added) || ResemblesSecurity(key) ||
          (!is_heading && SetsSecurity(key)))
        return added;
      if (HidesSecurity(entry.first) || HidesSecurity(entry.second)) {
        return absl::InvalidArgumentError(
            absl::StrCat(added.message(), "; it has a security setting below it"));
      }
      added = file_.Tolerate(root, added, "this key");
      if (!added.ok()) return added;
    }
    return absl::OkStatus();
  }

  absl::Status Add(const YAML::Node& at, const YAML::Node& value) {
    const absl::StatusOr<std::string> key = KeyOf(at);
    if (!key.ok()) return key.status();
    const bool is_list = flags_.at(*key)->get_items_expected_max() > 1;
    const bool is_empty = is_list && (value.IsNull() || (value.IsSequence() && value.size() == 0));
    const absl::StatusOr<std::vector<std::string>> values =
        is_empty ? std::vector<std::string>() : ValuesOf(*key, at, value);
    if (!values.ok()) return values.status();
    auto item = std::find_if(items_.begin(), items_.end(),
                             [&](const CLI::ConfigItem& one) { return one.name == *key; });
    if (is_empty && item == items_.end()) return absl::OkStatus();
    if (later_ && (is_list || item == items_.end())) {
      for (const std::string& text : *values) {
        const std::string problem = ProblemWith(*flags_.at(*key), text);
        if (!problem.empty()) return file_.Wrong(at, absl::StrCat(*key, ": ", problem));
      }
    }
    if (item == items_.end()) {
      item = items_.insert(item, CLI::ConfigItem());
      item->name = *key;
    } else if (MustBeUnambiguous(*key) && Withdraws(*values, item->inputs)) {
      return absl::AlreadyExistsError(
          file_.Wrong(at, *key + " is listed twice, with different values").message());
    } else {
      file_.Warn(at, absl::StrCat(*key, " is listed twice; ",
                                  is_list ? "all its values count" : "the first value counts"));
      if (!is_list) return absl::OkStatus();
    }
    item->inputs.insert(item->inputs.end(), values->begin(), values->end());
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> KeyOf(const YAML::Node& node) const {
    if (!node.IsScalar()) return file_.Wrong(node, "not the name of a flag");
    std::string key = NormalKey(node.Scalar());
    if (flags_.contains(key)) return key;
    return file_.Wrong(node, node.Scalar() + ": unknown" + HintFor(key, NamesOf(flags_)));
  }

  // An error is at the key: a value that is missing has no place.
  absl::StatusOr<std::vector<std::string>> ValuesOf(const std::string& key, const YAML::Node& at,
                                                    const YAML::Node& value) {
    if (!value.IsSequence() && !value.IsScalar()) {
      return file_.Wrong(at, key + ": neither a value nor a list of values");
    }
    std::vector<std::string> values;
    for (size_t i = 0; i < (value.IsScalar() ? 1 : value.size()); ++i) {
      const YAML::Node entry = value.IsScalar() ? value : value[i];
      if (!entry.IsScalar()) return file_.Wrong(at, key + ": not a list of values");
      values.push_back(entry.Scalar());
      // Refuse an empty value, because the parser would read it as true.
      if (key == "insecure" && values.back().empty()) return file_.Wrong(at, key + ": is empty");
      if (!BeginsWithTypographicQuote(values.back())) continue;
      // Any text is valid for these, so a file of version 1 may have started with such a one.
      const std::string why = key + ": typographic quotes are part of the value; write \" or '";
      if (key != "zone" && key != "etcd-prefix") return file_.Wrong(entry, why);
      file_.Warn(entry, why);
    }
    return values;
  }

  YamlFile& file_;
  const Flags flags_;
  std::vector<CLI::ConfigItem> items_;
  bool later_ = false;  // behind the first document, whose values the command line parser checks
};

}  // namespace

std::string NormalKey(const std::string& written) {
  std::string key = absl::AsciiStrToLower(absl::StrReplaceAll(written, {{"_", "-"}, {" ", "-"}}));
  key.erase(0, key.find_first_not_of('-'));
  return key;
}

std::vector<CLI::ConfigItem> YamlConfig::from_config(std::istream& input) const {
  std::string text(kMaxYamlBytes + 1, '\0');
  input.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(input.gcount()));
  const auto path = app_.get_config_ptr()->as<std::string>();
  if (text.size() > kMaxYamlBytes) {
    throw CLI::ConversionError(
        absl::StrCat("--config: ", path, " has more than ", kMaxYamlBytes, " bytes"));
  }
  YamlFile file(path, text);
  absl::StatusOr<std::vector<CLI::ConfigItem>> items = Reader(file, FlagsOf(app_)).Read();
  *warnings_ = file.warnings();
  if (!items.ok()) throw CLI::ConversionError("--config: " + std::string(items.status().message()));
  return *std::move(items);
}

}  // namespace grid::admin
