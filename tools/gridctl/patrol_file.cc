#include "tools/gridctl/patrol_file.h"

#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/actor/internal/supervise/patrol_plan.h"
#include "grid/admin/settings/suggestion.h"
#include "grid/admin/settings/yaml_text.h"

namespace grid::tools {
namespace {

// Reads one file; the first error ends it.
class Reader {
 public:
  explicit Reader(admin::YamlFile& file) : file_(file) {}

  absl::StatusOr<std::vector<PatrolEntry>> ReadAll() {
    absl::StatusOr<std::vector<YAML::Node>> documents = file_.Parse();
    if (!documents.ok()) return documents.status();
    if (documents->empty()) documents->emplace_back();
    for (const YAML::Node& root : *documents) {
      if (!root.IsSequence()) {
        absl::Status wrong =
            file_.Tolerate(root, Wrong(root, "", "not a list of kinds"), "this document");
        if (!wrong.ok()) return wrong;
        continue;
      }
      for (const YAML::Node& node : root) {
        if (absl::Status added = file_.Tolerate(root, Add(node), "this entry"); !added.ok())
          return added;
      }
    }
    return std::move(entries_);
  }

 private:
  absl::Status Wrong(const YAML::Node& node, const std::string& field,
                     absl::string_view why) const {
    return file_.Wrong(node, absl::StrCat(field, field.empty() ? "" : ": ", why));
  }

  // yaml-cpp keeps both of two equal keys.
  void WarnOfRepeatedKeys(const YAML::Node& map) {
    std::set<std::string> keys;
    for (const auto& item : map) {
      if (!item.first.IsScalar() || keys.insert(item.first.Scalar()).second) continue;
      file_.Warn(item.first, item.first.Scalar() + " is listed twice; the last value counts");
    }
  }

  absl::Status Add(const YAML::Node& node) {
    if (entries_.size() == kMaxPatrols) {
      return Wrong(node, "", absl::StrCat("more than ", kMaxPatrols, " kinds"));
    }
    absl::StatusOr<PatrolEntry> entry = ReadEntry(node);
    if (!entry.ok()) return entry.status();
    if (!kinds_.insert(entry->kind).second) {
      return Wrong(node, "kind", absl::StrCat(entry->kind.text(), " is listed twice"));
    }
    entries_.push_back(*std::move(entry));
    return absl::OkStatus();
  }

  absl::StatusOr<PatrolEntry> ReadEntry(const YAML::Node& node) {
    if (!node.IsMap()) return Wrong(node, "", "not a map with kind and count");
    WarnOfRepeatedKeys(node);
    std::optional<Path> kind;
    std::optional<size_t> count;
    bool each_member = false;
    std::optional<Placement> placement;
    StartParameters parameters;
    for (const auto& item : node) {
      const YAML::Node& value = item.second;
      const std::string field = item.first.IsScalar() ? item.first.Scalar() : "";
      absl::Status status;
      if (field == "kind") {
        status = ReadKind(item.first, value, &kind);
      } else if (field == "count") {
        each_member = IsEachMember(value);
        count.reset();
        status = each_member ? absl::OkStatus() : ReadCount(item.first, value, &count);
      } else if (field == "placement") {
        status = ReadPlacement(item.first, value, &placement);
      } else if (field == "parameters") {
        status = ReadParameters(item.first, value, &parameters);
      } else {
        const std::string meant =
            admin::NearestTo(field, {"kind", "count", "placement", "parameters"});
        status = Wrong(item.first, field,
                       "unknown key; expected kind, count, placement or parameters" +
                           admin::DidYouMean(meant));
      }
      if (!status.ok()) return status;
    }
    if (!kind.has_value()) return Wrong(node, "kind", "missing");
    if (!count.has_value() && !each_member) return Wrong(node, "count", "missing");
    if (count.value_or(0) > 0) {
      const absl::Status named = PatrolledName(*kind, *count - 1).status();
      if (!named.ok()) return Wrong(node, "kind", named.message());
    }
    return PatrolEntry{.kind = *std::move(kind),
                       .count = count.value_or(0),
                       .each_member = each_member,
                       .placement = std::move(placement),
                       .parameters = std::move(parameters)};
  }

  // An error is at the key: a value that is missing has no place.
  absl::Status ReadKind(const YAML::Node& key, const YAML::Node& node, std::optional<Path>* kind) {
    if (!node.IsScalar()) return Wrong(key, "kind", "not the path of a kind");
    absl::StatusOr<Path> path = Path::Parse(node.Scalar());
    if (!path.ok()) return Wrong(key, "kind", path.status().message());
    if (path->size() < 2) return Wrong(key, "kind", "must be a path of two segments or more");
    *kind = *std::move(path);
    return absl::OkStatus();
  }

  // As people write it: "each member", "Each-Member", "each_member".
  static bool IsEachMember(const YAML::Node& node) {
    if (!node.IsScalar()) return false;
    const std::vector<std::string> words = absl::StrSplit(
        absl::AsciiStrToLower(node.Scalar()), absl::ByAnyChar(" \t-_"), absl::SkipEmpty());
    return words == std::vector<std::string>{"each", "member"};
  }

  absl::Status ReadCount(const YAML::Node& key, const YAML::Node& node,
                         std::optional<size_t>* count) {
    uint64_t number = 0;
    if (!node.IsScalar() || !absl::SimpleAtoi(node.Scalar(), &number) || number > kMaxPatrolCount) {
      return Wrong(
          key, "count",
          absl::StrCat("not a number from 0 to ", kMaxPatrolCount, ", nor \"each member\""));
    }
    *count = number;
    return absl::OkStatus();
  }

  absl::Status ReadPlacement(const YAML::Node& key, const YAML::Node& node,
                             std::optional<Placement>* placement) {
    if (!node.IsScalar()) return Wrong(key, "placement", "not a string");
    absl::StatusOr<Placement> parsed = Placement::Parse(node.Scalar());
    if (!parsed.ok()) return Wrong(key, "placement", parsed.status().message());
    *placement = *std::move(parsed);
    return absl::OkStatus();
  }

  absl::Status ReadParameters(const YAML::Node& key, const YAML::Node& node,
                              StartParameters* parameters) {
    if (!node.IsMap()) return Wrong(key, "parameters", "not a map");
    WarnOfRepeatedKeys(node);
    for (const auto& item : node) {
      if (!item.first.IsScalar() || !item.second.IsScalar()) {
        return Wrong(item.first, "parameters", "not a map of strings to strings");
      }
      parameters->insert_or_assign(item.first.Scalar(), item.second.Scalar());
    }
    const absl::Status status = CheckStartParameters(*parameters);
    return status.ok() ? status : Wrong(key, "parameters", status.message());
  }

  admin::YamlFile& file_;
  std::vector<PatrolEntry> entries_;
  std::set<Path> kinds_;
};

}  // namespace

absl::StatusOr<std::vector<PatrolEntry>> ParsePatrolFile(const std::string& file,
                                                         const std::string& text,
                                                         std::vector<std::string>* warnings) {
  admin::YamlFile yaml(file, text);
  absl::StatusOr<std::vector<PatrolEntry>> entries = Reader(yaml).ReadAll();
  if (warnings != nullptr) *warnings = yaml.warnings();
  return entries;
}

}  // namespace grid::tools
