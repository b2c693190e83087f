// Tries each security setting in each place of a configuration or a command line that would ignore it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/admin/settings/program_flags.h"
#include "tests/temp_dir.h"

namespace grid::admin {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;

// KEY is the setting's key, and ONE and TWO are two of its values.
constexpr const char* kIgnoredPlaces[] = {
    "---\nheading:\n  KEY: ONE\n",
    "---\nheading:\n  deeper:\n    - other: 1\n      KEY: ONE\n",
    "---\nheading: {other: 1, \"KEY\": ONE}\n",
    "---\nheading: [--KEY=ONE]\n",
    "---\nheading: [--zone, \"a#b\", --KEY, ONE]\n",
    "---\nheading: |\n  KEY: ONE\n",
    "---\nzone:\n  KEY: ONE\n",
    "---\n- KEY: ONE\n",
    "---\nKEY=ONE\n",
    "---\nKEY: [[ONE]]\n",
    "---\n{zone: a}, KEY: ONE\n",
};
constexpr const char* kRepetitions[] = {"KEY: ONE\nKEY: TWO\n", "KEY: ONE\n---\nKEY: TWO\n"};

class SecuritySettingsTest : public ::testing::Test {
 protected:
  static std::vector<std::string> KeysWith(Setting::Trait trait) {
    std::vector<std::string> keys;
    for (const Setting& setting : DefaultSettings()) {
      if (setting.Has(trait)) keys.emplace_back(setting.flag + 2);
    }
    return keys;
  }

  // Returns why the program refuses to start; empty if it starts.
  std::string Refusal(const std::string& place, const std::string& key,
                      const std::vector<std::string>& arguments = {}) {
    const bool is_switch = key == "insecure";
    std::ofstream(folder_.File("node.yaml"))
        << "route: /first\n"
        << absl::StrReplaceAll(place, {{"KEY", key},
                                       {"ONE", is_switch ? "true" : "127.0.0.1:1"},
                                       {"TWO", is_switch ? "false" : "127.0.0.1:2"}});
    SettingsSource source{{}, {"", "--config", folder_.File("node.yaml")}};
    source.program.defaults.local = "127.0.0.1:7420";
    source.arguments.append_range(arguments);
    return ParseFlags(source, OwnFlags::kWrite, &source.first).why();
  }

  test::TempDir folder_;
};

TEST_F(SecuritySettingsTest, EachIsRefusedWhereItWouldBeIgnored) {
  for (const std::string& key : KeysWith(Setting::kSecurity)) {
    const std::string shouted = absl::AsciiStrToUpper(absl::StrReplaceAll(key, {{"-", "_"}}));
    for (const char* place : kIgnoredPlaces) {
      EXPECT_THAT(Refusal(place, key), HasSubstr("node.yaml:")) << key << " in " << place;
      EXPECT_THAT(Refusal(place, shouted), HasSubstr("node.yaml:")) << shouted << " in " << place;
    }
    EXPECT_THAT(Refusal("", key, {"--zone", "--" + key + "=true"}), HasSubstr("has taken the flag"))
        << key;
  }
}

TEST_F(SecuritySettingsTest, EachIsRefusedIfRepeatedWithAnotherValue) {
  std::vector<std::string> keys = KeysWith(Setting::kSecurity);
  keys.insert(keys.end(), {"local", "directory", "cluster", "etcd-prefix"});
  for (const std::string& key : keys) {
    for (const char* place : kRepetitions)
      EXPECT_THAT(Refusal(place, key), HasSubstr(key + " is listed twice")) << place;
    EXPECT_EQ(Refusal("KEY: ONE\n---\nKEY: ONE\n", key), "") << key;
  }
}

TEST_F(SecuritySettingsTest, OtherSettingsAreToleratedThere) {
  for (const char* place : kIgnoredPlaces) EXPECT_EQ(Refusal(place, "etcd-prefix"), "") << place;
  for (const char* place : kRepetitions) EXPECT_EQ(Refusal(place, "zone"), "") << place;
  EXPECT_EQ(Refusal("---\nteam:\n  user: admin\n  is-admin: 1\n  # etcd-cert: a\n", ""), "");
  EXPECT_EQ(Refusal("---\nnote: \"ask, admin: bob\"\n---\nx: [\n# admin: a, listen: b\n", ""), "");
  for (const char* heading : {"admin", "Admin", "listen", "LISTEN"})
    EXPECT_EQ(Refusal("---\nKEY:\n  name: bob\n", heading), "") << heading;
}

TEST_F(SecuritySettingsTest, EveryCredentialHasTheTrait) {
  for (const Setting& setting : DefaultSettings()) {
    if (setting.Has(Setting::kSecurity)) continue;
    EXPECT_THAT(setting.flag,
                ::testing::Not(ContainsRegex(
                    "token|tls|jwt|-ca$|-cert|-key|pass|-user|allow|cred|secur|rules")));
  }
}

}  // namespace
}  // namespace grid::admin
