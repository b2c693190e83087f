// The options of a Client or a Node. They are those of gridnode, and its parser reads the file of `config`.
#include "grid/python/native/services.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/program_flags.h"

namespace grid::python {
namespace {

using admin::Setting;
using Setter = std::function<void(NodeOptions&)>;

template <typename Value, typename Owner>
Setter SetterOf(Value Owner::*field, const std::string& name, PyObject* given) {
  Value value{};
  Read(given, name, value);
  if constexpr (std::is_same_v<Owner, ManagerOptions>) {
    return [=](NodeOptions& options) { options.manager.*field = value; };
  } else {
    return [=](NodeOptions& options) { options.*field = value; };
  }
}

// Null if NodeOptions has no such field in its table.
Setter FindSetter(const std::string& name, PyObject* value) {
  const auto setter = [&](auto field) { return SetterOf(field, name, value); };
  if (name == "token") return setter(&ManagerOptions::token);
  if (name == "insecure") return setter(&ManagerOptions::insecure);
  if (name == "client") return setter(&NodeOptions::client);
  for (const NodeOption& option : NodeOptionTable()) {
    if (name == option.name) return std::visit(setter, option.field);
  }
  return nullptr;
}

template <typename... Value>
bool HasType(const Setting& setting) {
  return (std::holds_alternative<Value*>(setting.field) || ...);
}

// The value as a command line has it.
std::vector<std::string> WordsOf(const Setting& setting, PyObject* value) {
  const std::string& name = setting.name;
  if (HasType<std::chrono::milliseconds>(setting)) {
    Period time{};
    Read(value, name, time);
    return {absl::StrCat(time.count(), "ms")};
  }
  if (HasType<int, uint32_t, uint64_t>(setting) &&
      !(setting.Has(Setting::kBytes) && PyUnicode_Check(value))) {
    Expect(PyLong_Check(value) && !PyBool_Check(value), value, name, "an int");
    const int64_t number = PyLong_AsLongLong(value);
    Expect(number >= 0, value, name, "0 to 2**63 - 1", PyExc_ValueError);
    return {absl::StrCat(number)};
  }
  std::vector<std::string> words;
  HasType<std::vector<std::string>>(setting) ? Read(value, name, words)
                                             : Read(value, name, words.emplace_back());
  return words;
}

void CheckServices(const NodeSettings& settings) {
  const AdminOptions& admin = settings.admin;
  if (settings.node.client && !(admin.address.empty() && settings.plugins.empty()))
    Check(absl::InvalidArgumentError("admin and plugins need a member: pass the option local"));
  if (admin.address.empty() && !(admin.token_file.empty() && admin.otlp.empty()))
    Check(absl::InvalidArgumentError("admin_token_file and otlp need the option admin"));
}

}  // namespace

NodeSettings ReadOptions(PyObject* given, std::shared_ptr<LogSink> log) {
  std::string state, plugins;  // only this parsing writes them
  std::vector<Setting> rows = admin::DefaultSettings();
  rows.push_back({Setting::kAdmin, "--config", Setting::Field(), "", {Setting::kNotEmpty}});
  rows.push_back({Setting::kAdmin, "--state", &state, ""});
  rows.push_back({Setting::kAdmin, "--plugins", &plugins, ""});
  // Without a name, the parser prints nothing.
  const auto source = std::make_shared<admin::SettingsSource>();
  source->arguments = {""};
  std::vector<Setter> setters;
  TextPairs names;  // of the flags
  PyObject *key = nullptr, *value = nullptr;
  for (Py_ssize_t position = 0; PyDict_Next(given, &position, &key, &value) != 0;) {
    std::string name;
    Read(key, "option", name);
    const auto row =
        std::ranges::find(rows, absl::StrReplaceAll(name, {{"-", "_"}}), &Setting::name);
    const bool protects = name == "token" || (row != rows.end() && row->Has(Setting::kNotEmpty));
    if (protects && PyUnicode_Check(value) && PyUnicode_GetLength(value) == 0)
      Raise(PyExc_ValueError, name + " " + admin::kEmptyProtection);
    if (Setter setter = FindSetter(name, value)) {
      setters.push_back(std::move(setter));
      continue;
    }
    if (row == rows.end()) Raise(PyExc_TypeError, "there is no option " + name);
    names.emplace_back(row->flag, name);
    for (const std::string& word : WordsOf(*row, value))
      source->arguments.insert(source->arguments.end(), {row->flag, word});
  }
  const Setter set_all = [setters](NodeOptions& options) {
    for (const Setter& set : setters) set(options);
  };
  set_all(source->program.defaults);
  source->program.flags = {{"--state", &state}, {"--plugins", &plugins}};
  std::optional<NodeOptions> unchecked;
  source->overrides = [&](NodeOptions& options) {
    set_all(options);
    unchecked = options;
  };
  const admin::ParseResult parsed = ParseFlags(*source, admin::OwnFlags::kWrite, &source->first);
  source->overrides = set_all;
  if (!unchecked.has_value())
    Check(absl::InvalidArgumentError(absl::StrReplaceAll(parsed.why(), names)));
  if (!parsed.go()) source->first.node = *std::move(unchecked);  // the start reports that error
  if (source->first.config.empty()) source->first.likely_slips.clear();
  NodeSettings settings{admin::SettingsOf(source, std::move(log)), state, plugins};
  settings.admin.program = "python";
  settings.node.isolated_actors = !settings.node.client;
  CheckServices(settings);
  return settings;
}

}  // namespace grid::python
