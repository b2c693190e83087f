#include "grid/admin/settings/node_flags.h"

#include <CLI/CLI.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/node/options/manager_options.h"

namespace grid::admin {
namespace {

using std::chrono::milliseconds;

void AddFlag(CLI::App& app, const NodeOption& option, std::string* value) {
  CLI::Option* const flag = app.add_option(option.flag, *value, option.help);
  if (!value->empty()) flag->capture_default_str();
}
void AddFlag(CLI::App& app, const NodeOption& option, int* value) {
  CLI::Option* const flag = app.add_option(option.flag, *value, option.help);
  if (*value != NodeOptions::kAsManager) flag->capture_default_str();
}
void AddFlag(CLI::App& app, const NodeOption& option, milliseconds* value) {
  AddDurationOption(app, option.flag, value, option.help);
}
void AddFlag(CLI::App& app, const NodeOption& option, std::vector<std::string>* values) {
  app.add_option(option.flag, *values, option.help);
}

std::string CheckProtection(const std::string& value) {
  return value.empty() ? internal::kEmptyProtection : "";
}

}  // namespace

void AddNodeFlags(CLI::App& app, NodeOption::Subject subject, NodeOptions* options) {
  for (const NodeOption& option : NodeOptionTable()) {
    if (option.subject != subject) continue;
    std::visit([&](auto field) { AddFlag(app, option, &(options->*field)); }, option.field);
    if (internal::IsProtection(option.name)) app.get_option(option.flag)->check(CheckProtection);
  }
  if (subject == NodeOption::Subject::kConnections) {
    app.add_flag("--insecure", options->manager.insecure,
                 "allow serving other machines without credentials, and dialing in plaintext "
                 "despite TLS");
    std::vector<std::string> names = ExtensionNames();
    names.emplace_back("all");
    app.get_option("--without")
        ->allow_extra_args(false)
        ->delimiter(',')
        ->check(CLI::IsMember(std::move(names)));
  }
  if (subject == NodeOption::Subject::kMember) {
    app.get_option("--io-threads")->check(CLI::Range(0, 256));
    app.get_option("--workers")->check(CLI::Range(1, 4096));
    app.get_option("--register")->allow_extra_args(false);
  }
}

absl::Status NameFlags(const absl::Status& status) {
  std::vector<std::pair<std::string, std::string>> names = {
      {"(AddPeer, members), or set client = true", "(--peer)"},
      {"; SegmentOf encodes other text", ""},
      {"NodeOptions::manager.insecure", "--insecure"},
      {"ManagerOptions::local", "--local"}};
  for (const NodeOption& option : NodeOptionTable()) {
    names.emplace_back(absl::StrCat("NodeOptions::", option.name), option.flag);
  }
  return {status.code(), absl::StrReplaceAll(status.message(), names)};
}

}  // namespace grid::admin
