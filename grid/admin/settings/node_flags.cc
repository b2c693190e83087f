#include "grid/admin/settings/node_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "grid/admin/operation.h"
#include "grid/admin/settings/duration.h"
#include "grid/admin/settings/flag_values.h"

namespace grid::admin {
namespace {

using std::chrono::milliseconds;

// How one type of value is written.
struct LimitSyntax {
  const char* type;
  const char* description;
  uint64_t largest;  // sums and multiples of it stay far from overflow
  std::optional<uint64_t> (*parse)(absl::string_view text);
  std::string (*print)(uint64_t value);
};

constexpr LimitSyntax kCountSyntax = {"N", "a whole number", 1'000'000'000,
                                      [](absl::string_view text) {
                                        uint64_t count = 0;
                                        return absl::SimpleAtoi(text, &count) ? std::optional(count)
                                                                              : std::nullopt;
                                      },
                                      [](uint64_t count) { return absl::StrCat(count); }};

constexpr std::pair<const char*, uint64_t> kSizeSuffixes[] = {
    {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}};

constexpr LimitSyntax kSizeSyntax = {
    "SIZE", "a whole number of bytes, KiB, MiB or GiB",
    std::min<uint64_t>(uint64_t{1} << 40, SIZE_MAX / 4 + 1),
    [](absl::string_view text) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (!absl::ConsumeSuffix(&text, suffix)) continue;
        uint32_t count = 0;
        return absl::SimpleAtoi(text, &count) ? std::optional(count * unit) : std::nullopt;
      }
      return kCountSyntax.parse(text);
    },
    [](uint64_t bytes) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (bytes % unit == 0) return absl::StrCat(bytes / unit, suffix);
      }
      return absl::StrCat(bytes);
    }};

constexpr LimitSyntax kMillisecondSyntax = {
    "D", "a duration with its unit", 86'400'000,
    [](absl::string_view text) -> std::optional<uint64_t> {
      const auto duration = ParseDuration({text.data(), text.size()});
      if (!duration.ok()) return std::nullopt;
      return std::chrono::ceil<std::chrono::milliseconds>(*duration).count();
    },
    [](uint64_t ms) {
      return ms % 1000 == 0 ? absl::StrCat(ms / 1000, "s") : absl::StrCat(ms, "ms");
    }};

// Adds a flag that checks its range. --help shows `initial` as the default, unless it is negative, because
// such a value means "automatic".
CLI::Option* AddLimitFlag(CLI::App& app, const Setting& setting, LimitSyntax syntax,
                          int64_t initial, const std::function<void(uint64_t)>& set) {
  const uint64_t least = setting.rules.least;
  const uint64_t most = setting.rules.most != 0 ? setting.rules.most : syntax.largest;
  const auto check = [=](const std::string& text) {
    const std::optional<uint64_t> value = syntax.parse(text);
    if (value.has_value() && *value >= least && *value <= most) return std::string();
    return absl::StrCat("must be ", syntax.description, ", from ", syntax.print(least), " to ",
                        syntax.print(most));
  };
  const auto store = [=](const std::string& text) {
    if (const std::optional<uint64_t> value = syntax.parse(text)) set(*value);
  };
  return app.add_option_function<std::string>(setting.flag, store, setting.help)
      ->check(check)
      ->type_name(syntax.type)
      ->default_str(initial < 0 ? "" : syntax.print(static_cast<uint64_t>(initial)))
      ->group("Limits and timeouts");
}

template <typename Number>
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, Number* value) {
  if (setting.group == Setting::kLimit) {
    return AddLimitFlag(app, setting, setting.Has(Setting::kBytes) ? kSizeSyntax : kCountSyntax,
                        static_cast<int64_t>(*value),
                        [value](uint64_t number) { *value = static_cast<Number>(number); });
  }
  CLI::Option* const flag = app.add_option(setting.flag, *value, setting.help);
  if (setting.rules.most != 0 && !setting.Has(Setting::kChecked))
    flag->check(
        CLI::Range(static_cast<int>(setting.rules.least), static_cast<int>(setting.rules.most)));
  const bool shown =
      setting.group != Setting::kAdmin && !std::cmp_equal(*value, NodeOptions::kAsManager);
  return shown ? flag->capture_default_str() : flag;
}
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, milliseconds* value) {
  if (setting.group != Setting::kLimit)
    return AddDurationOption(app, setting.flag, value, setting.help);
  return AddLimitFlag(app, setting, kMillisecondSyntax, value->count(),
                      [value](uint64_t ms) { *value = milliseconds(ms); });
}
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, std::string* value) {
  return app.add_option(setting.flag, *value, setting.help)->capture_default_str();
}
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, std::vector<std::string>* values) {
  return app.add_option(setting.flag, *values, setting.help);
}
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, bool* value) {
  return app.add_flag(setting.flag, *value, setting.help);
}
CLI::Option* AddFlag(CLI::App& app, const Setting& setting, LogLevel* value) {
  return app.add_option(setting.flag, *value, setting.help)->transform(OneOf(LogLevels()));
}

}  // namespace

std::vector<Setting> ServerSettings(NodeOptions& node, AdminOptions& admin, LogLevel& log_level) {
  using enum Setting::Group;
  using enum Setting::Trait;
  std::vector<Setting> settings = {
      Setting(kAdmin, "--admin", &admin.address,
              "HOST:PORT that serves /healthz /readyz /metrics /status.json /console",
              {.traits = kSecurity, .inner = "AdminOptions::address"}),
      Setting(kAdmin, "--admin-token-file", &admin.token_file,
              "file with the token that lets the console and gridctl drain, add and remove "
              "members, stop "
              "actors and close connections",
              {.traits = kSecurity | kFile, .inner = "AdminOptions::token_file"}),
      Setting(
          kAdmin, "--admin-host", &admin.hosts,
          "name under which --admin may be reached, besides addresses and localhost; repeatable",
          {kSecurity}),
      Setting(kAdmin, "--max-metric-subroutes", &admin.max_metric_subroutes,
              "/metrics sums the series of a handler that has more subroutes than this; default: "
              "no limit"),
      Setting(kAdmin, "--otlp", &admin.otlp,
              "export calls as OpenTelemetry spans to http://HOST:PORT, or to this file",
              {.inner = "AdminOptions::otlp"}),
      Setting(kAdmin, "--otlp-one-of", &admin.otlp_one_of,
              "export one call in this many; default: 1", {.most = 1'000'000'000}),
      Setting(kAdmin, "--log-level", &log_level, "debug, info, warning or error; default: info"),
  };
  settings.append_range(internal::SettingsOf(node));
  settings.append_range(internal::SettingsOf(node.manager.limits));
  return settings;
}

const std::vector<Setting>& DefaultSettings() {
  static const auto& settings =
      *new auto(ServerSettings(*new NodeOptions, *new AdminOptions, *new auto(LogLevel::kInfo)));
  return settings;
}

bool HasTrait(std::string_view key, unsigned any_of) {
  return std::ranges::any_of(DefaultSettings(), [&](const Setting& setting) {
    return (setting.rules.traits & any_of) != 0 && key == setting.flag + 2;
  });
}

void AddFlags(CLI::App& app, const std::vector<Setting>& settings, Setting::Group group) {
  for (const Setting& setting : settings) {
    if (setting.group != group) continue;
    CLI::Option* const flag =
        std::visit([&](auto* field) { return AddFlag(app, setting, field); }, setting.field);
    if (setting.Has(Setting::kNotEmpty))
      flag->check([](const std::string& value) { return value.empty() ? kEmptyProtection : ""; });
    if (setting.name == "otlp_one_of") flag->needs("--otlp");
    if (setting.name == "names") flag->allow_extra_args(false);
    if (setting.name != "without") continue;
    std::vector<std::string> names = ExtensionNames();
    names.emplace_back("all");
    flag->allow_extra_args(false)->delimiter(',')->check(CLI::IsMember(std::move(names)));
  }
}

void AddNodeFlags(CLI::App& app, NodeOption::Subject subject, NodeOptions* options) {
  AddFlags(app, internal::SettingsOf(*options), static_cast<Setting::Group>(subject));
}

absl::Status NameFlags(const absl::Status& status) {
  static const auto& names = *new auto([] {
    std::vector<std::pair<std::string, std::string>> all = {
        {"(AddPeer, members), or set client = true", "(--peer)"},
        {"; SegmentOf encodes other text", ""},
        {"NodeOptions::manager.insecure", "--insecure"},
        {"ManagerOptions::local", "--local"}};
    for (const Setting& setting : DefaultSettings()) {
      if (setting.group < Setting::kAdmin) {
        all.emplace_back("NodeOptions::" + setting.name, setting.flag);
      } else if (setting.group == Setting::kAdmin && setting.rules.inner != nullptr) {
        all.emplace_back(setting.rules.inner, setting.flag);
      }
    }
    return all;
  }());
  return {status.code(), absl::StrReplaceAll(status.message(), names)};
}

}  // namespace grid::admin
