// EnvFile: the text of a .env file: NAME=VALUE lines, perhaps with `export` in front,
// quotes around the value, and comments. Changing a setting keeps all other lines.
#ifndef GRID_GRID_BASE_ENV_FILE_H_
#define GRID_GRID_BASE_ENV_FILE_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace grid::internal {

class EnvFile {
 public:
  using Settings = std::map<std::string, std::string>;

  // Every name must begin with `prefix`, and may be repeated only with the same value. kInvalidArgument
  // names `file` and the line.
  static absl::StatusOr<EnvFile> Parse(const std::string& file, const std::string& text,
                                       const std::string& prefix);

  Settings settings() const;
  // kInvalidArgument if no line can hold `value`.
  absl::Status Set(const std::string& name, const std::string& value);
  std::string Text() const;

 private:
  struct Line {
    std::string text;
    std::string name = {}, value = {};  // no name: a comment or an empty line
  };

  std::vector<Line> lines_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_ENV_FILE_H_
