// Lets a CLI11 program read its flags from a YAML file, by the same names:
//
//   local: http://10.0.0.1:9000
//   peer: [http://10.0.0.2:9000, http://10.0.0.3:9000]
//   io-threads: 2
//
// What the command line says wins.
#ifndef GRID_GRID_ADMIN_SETTINGS_YAML_CONFIG_H_
#define GRID_GRID_ADMIN_SETTINGS_YAML_CONFIG_H_

#include <CLI/CLI.hpp>
#include <istream>
#include <string>
#include <vector>

namespace grid::admin {

// "io-threads" for "IO_threads" or "--io-threads".
std::string NormalKey(const std::string& written);

class YamlConfig final : public CLI::Config {
 public:
  // `app` has the flags. It and `warnings` must outlive this.
  YamlConfig(const CLI::App& app, std::vector<std::string>* warnings)
      : app_(app), warnings_(warnings) {}

  // Not offered: gives nothing.
  std::string to_config(const CLI::App*, bool, bool, std::string) const override { return {}; }
  // Throws CLI::ConversionError, naming file, line and key, for what is no flag, or neither a value
  // nor a list of values. Keys may have _ for -, and capitals. A repeated key gives a warning: a list
  // keeps all its values, and any other flag its first one.
  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override;

 private:
  const CLI::App& app_;
  std::vector<std::string>* const warnings_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_YAML_CONFIG_H_
