#include "grid/admin/settings/flag_values.h"

#include <CLI/CLI.hpp>

#include "grid/admin/settings/duration.h"

namespace grid::admin {

using std::chrono::milliseconds;

namespace {

std::string WhatIsWrong(const std::string& text) {
  const auto duration = ParseDuration(text);
  if (!duration.ok()) return std::string(duration.status().message());
  return *duration < milliseconds(1) ? "must be at least 1ms" : "";
}

}  // namespace

CLI::Option* AddDurationOption(CLI::App& command, const char* name, std::string* text,
                               const char* help) {
  return command.add_option(name, *text, help)->check(WhatIsWrong);
}

CLI::Option* AddDurationOption(CLI::App& command, const char* name, milliseconds* duration,
                               const char* help) {
  const auto set = [duration](const std::string& text) { *duration = DurationOr(text, *duration); };
  return command.add_option_function<std::string>(name, set, help)->check(WhatIsWrong);
}

milliseconds DurationOr(const std::string& text, milliseconds otherwise) {
  const auto duration = ParseDuration(text);
  return duration.ok() ? std::chrono::duration_cast<milliseconds>(*duration) : otherwise;
}

}  // namespace grid::admin
