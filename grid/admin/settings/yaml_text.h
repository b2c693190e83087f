// YamlFile: YAML that people have written, and errors that name the file and the line.
//
//   const YamlFile file("node.yaml", text);
//   absl::StatusOr<std::vector<YAML::Node>> documents = file.Parse();
//   if (!root.IsMap()) return file.Wrong(root, "not a map");
#ifndef GRID_GRID_ADMIN_SETTINGS_YAML_TEXT_H_
#define GRID_GRID_ADMIN_SETTINGS_YAML_TEXT_H_

#include <yaml-cpp/yaml.h>

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grid::admin {

// Errors are kInvalidArgument: "FILE:LINE: what is wrong".
class YamlFile {
 public:
  YamlFile(std::string name, const std::string& text);

  // Its documents, which "---" separates, without the empty ones. yaml_scan.h has the limits.
  //
  // Version 1 of these files was read only to the end of the first document, and all of them must
  // stay readable. So later text that is no YAML, such as a comma behind the closing brace, is
  // skipped up to the next "---", with a warning.
  absl::StatusOr<std::vector<YAML::Node>> Parse();
  // For the same reason: returns `error` if `document` is the first one, and otherwise OK, after a
  // warning that `what` is ignored.
  absl::Status Tolerate(const YAML::Node& document, const absl::Status& error, const char* what);
  // The error for what a program finds wrong at `node`.
  absl::Status Wrong(const YAML::Node& node, const std::string& why) const;
  void Warn(const YAML::Node& node, const std::string& why);
  // The text that Parse has skipped.
  const std::string& skipped() const { return skipped_; }
  // In the form of the errors; at most 100.
  const std::vector<std::string>& warnings() const { return warnings_; }

 private:
  absl::Status CheckQuotes(const YAML::Node& document, const std::string& text);
  void Warn(absl::string_view warning);
  absl::Status WrongAt(const YAML::Mark& mark, const std::string& why) const;

  const std::string name_;
  const std::string text_;
  int first_document_ = 0;  // its offset
  std::vector<std::string> warnings_;
  std::string skipped_;
};

// All keys and values in `root`, at any depth, each once. `keys`, unless it is null, also gets the keys
// that are no headings of maps.
std::vector<YAML::Node> ScalarsOf(const YAML::Node& root, std::vector<YAML::Node>* keys = nullptr);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_YAML_TEXT_H_
