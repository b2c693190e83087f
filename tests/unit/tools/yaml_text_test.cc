#include "grid/admin/settings/yaml_text.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "grid/admin/settings/yaml_scan.h"

namespace grid::admin {
namespace {

std::string Why(const std::string& text, const std::string& what = "wrong") {
  YamlFile file("f.yaml", text);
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

TEST(YamlText, WhatFollowsTheFirstDocumentAndIsNoYaml_IsSkippedWithAWarning) {
  const std::string utf16(
      "\xFF\xFE{\0a\0:\0 \0"
      "1\0}\0\n\0,\0",
      18);
  for (const auto& [text, documents] : {std::pair<std::string, size_t>("{a: 1}\n,", 1),
                                        {"\xEF\xBB\xBF{a: 1, \u00e4: 2}\n,\n{a: 2},\n", 1},
                                        {utf16, 1},
                                        {"{a: 1}\n, x\n---\nb: 2\n", 2},
                                        {"{a: 1}\n--- [\n", 1},
                                        {"a: 1\n--- b: c: d\n---\nb: 2\n", 2}}) {
    YamlFile file("f.yaml", text);
    const auto read = file.Parse();
    ASSERT_TRUE(read.ok()) << text << read.status();
    EXPECT_EQ(read->size(), documents) << text;
    EXPECT_EQ(read->front()["a"].as<int>(), 1);
    ASSERT_EQ(file.warnings().size(), 1u) << text;
    EXPECT_TRUE(file.warnings()[0].starts_with(text.ends_with("[\n") ? "f.yaml:3: " : "f.yaml:2: "))
        << file.warnings()[0];
  }
}

TEST(YamlText, SizeDepthAndAliasesHaveLimits) {
  EXPECT_EQ(Why(std::string(kMaxYamlBytes + 1, '#')),
            "f.yaml:1: the file has more than 1048576 bytes");
  EXPECT_EQ(Why(std::string(33, '[') + std::string(33, ']')),
            "f.yaml:1: nested too deeply: the limit is 32");
  EXPECT_EQ(Why(std::string(kMaxYamlBytes, '[')), "f.yaml:1: too many values: the limit is 50000");
  std::string doubling = "- &0 [x, x]\n";
  for (int i = 1; i < 30; ++i)
    doubling += absl::StrCat("- &", i, " [*", i - 1, ", *", i - 1, "]\n");
  EXPECT_EQ(Why(doubling), "f.yaml:14: too many values: the limit is 50000");
}

TEST(YamlText, ANoBreakSpaceOrATypographicDashIsNamed) {
  EXPECT_EQ(Why("a: 1\nb: – c\n"), "f.yaml:1: wrong; line 2 has a typographic dash");
  EXPECT_EQ(Why("a: 1\nb: \u00A0c\n"), "f.yaml:1: wrong; line 2 has a no-break space");
}

TEST(YamlText, AnOpenQuoteThatSwallowsKeysIsAnError) {
  for (const char* text : {"a: 1\nb: \"x\nc: 2\n", "a: 1\nb: 'x''\nc: 2\n", "a: 1\nb: \"x\nc: \"\n",
                           "a:\n- \"x\n- y\n", "a: 1\nb: &name \"x\\\"\nc:\n"}) {
    const auto parsed = YamlFile("f", text).Parse();
    ASSERT_FALSE(parsed.ok()) << text;
    EXPECT_EQ(parsed.status().message(),
              "f:2: a quote is not closed, so the lines behind it would be ignored");
  }
  for (const char* text :
       {"a: '{\n  b: 1\n  }'\nc: 2\n", "a: |\n  \"x\nb: 2\n", "a: it's\nb: 2\n"}) {
    YamlFile file("f", text);
    EXPECT_TRUE(file.Parse().ok() && file.warnings().empty()) << text;
  }
  YamlFile last("f", "a: 1\nb: \"x\n# c: 2\n");
  EXPECT_TRUE(last.Parse().ok());
  EXPECT_EQ(last.warnings(), std::vector<std::string>{"f:2: a quote is not closed"});
}

}  // namespace
}  // namespace grid::admin
