#include "tools/common/yaml_text.h"

#include <gtest/gtest.h>

namespace grid::tools {
namespace {

std::string Why(const std::string& text, const std::string& what = "wrong") {
  const YamlFile file("f.yaml", text);
  const auto documents = file.Parse();
  return std::string(
      (documents.ok() ? file.Wrong(documents->at(0), what) : documents.status()).message());
}

TEST(YamlText, ErrorsNameFileAndLine) {
  EXPECT_EQ(Why("\n\na: 1\n"), "f.yaml:3: wrong");
  EXPECT_TRUE(Why("a: 1\nb: [\n").starts_with("f.yaml:3: ")) << Why("a: 1\nb: [\n");
}

TEST(YamlText, WhatEditorsSaveIsTheSame) {
  for (const char* text : {"a: 1\nb: 2\n",
                           "\xEF\xBB\xBF"
                           "a: 1\nb: 2\n",
                           "a: 1\r\nb: 2\r\n", "a: 1\r# and\rb: 2\r", "---\na: 1\nb: 2\n---\n"}) {
    const auto documents = YamlFile("f.yaml", text).Parse();
    ASSERT_TRUE(documents.ok()) << documents.status();
    ASSERT_EQ(documents->size(), 1u);
    const YAML::Node& root = documents->front();
    EXPECT_EQ(root["a"].as<int>(), 1);
    EXPECT_EQ(root["b"].as<int>(), 2);
  }
}

TEST(YamlText, WhatWordProcessorsPutInIsNamed) {
  EXPECT_EQ(Why("“a”"), "f.yaml:1: wrong; it has a typographic quotation mark: write \" or '");
  EXPECT_EQ(Why("– a"), "f.yaml:1: wrong; it has a typographic dash: write -");
  EXPECT_EQ(Why("a:\u00A0"
                "1"),
            "f.yaml:1: wrong; it has a no-break space: write a plain one");
  EXPECT_EQ(Why("a: 1\nb: – c\n"), "f.yaml:1: wrong; line 2 has a typographic dash: write -");
  EXPECT_EQ(Why("a: 1  # “one”\n# – two\n"), "f.yaml:1: wrong");
  EXPECT_TRUE(BeginsWithOddQuote("“a”"));
  EXPECT_FALSE(BeginsWithOddQuote("a “b”"));
}

}  // namespace
}  // namespace grid::tools
