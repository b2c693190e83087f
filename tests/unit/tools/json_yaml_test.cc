#include "tools/gridctl/json_yaml.h"

#include <gtest/gtest.h>
#include <yaml-cpp/yaml.h>

#include <boost/json/parse.hpp>

namespace grid::tools {
namespace {

TEST(JsonYaml, ReadsWell) {
  EXPECT_EQ(
      YamlOf(boost::json::parse(
          R"({"members": [{"name": "http://a:1", "up": 12, "load": 1.5, "zone": null}, {"name": "b"}],
                    "problems": [], "attributes": {}, "majority": true})")),
      "members:\n"
      "  - name: http://a:1\n"
      "    up: 12\n"
      "    load: 1.5\n"
      "    zone: ~\n"
      "  - name: b\n"
      "problems: []\n"
      "attributes: {}\n"
      "majority: true\n");
}

TEST(JsonYaml, TextStaysText) {
  for (const char* text : {"", "12", "1e3", "no", "NULL", "~", "- a", "a: b", "a:", "#", " a ",
                           "two\nlines", "\"", "\\", "b\u00e4r", "0x1f", ".inf", "http://a:1"}) {
    const YAML::Node read = YAML::Load(YamlOf(boost::json::value(text)));
    EXPECT_EQ(read.as<std::string>(), text);
    // What is quoted has this tag; what is not would be read as a text all the same.
    EXPECT_TRUE(read.Tag() == "!" || std::string(text) == "http://a:1") << text;
  }
}

}  // namespace
}  // namespace grid::tools
