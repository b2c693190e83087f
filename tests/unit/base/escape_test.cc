#include "grid/base/escape.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/log.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/virtual_clock.h"

namespace grid::internal {
namespace {

TEST(EscapeTest, TextInAnyScriptIsUnchanged) {
  const std::string text = "Gr\u00fc\u00dfe \u65e5\u672c \U0001F600 a\\b \"c\"";
  EXPECT_TRUE(IsUtf8(text));
  EXPECT_EQ(Escaped(text), text);
  EXPECT_EQ(EscapedJson(text), text);
}

TEST(EscapeTest, ControlCharactersAreEscapedOnce) {
  const std::string escaped = Escaped(std::string("a\n\r\t\x1b[2J\x7f\0", 10));
  EXPECT_EQ(escaped, "a\\n\\r\\t\\x1b[2J\\x7f\\x00");
  EXPECT_EQ(Escaped(escaped), escaped);
  EXPECT_EQ(Escaped("\xc2\x9b\xe2\x80\xa8"), "\\xc2\\x9b\\xe2\\x80\\xa8");  // CSI, line separator
  EXPECT_EQ(Escaped("a\n\x1b", "\n"), "a\n\\x1b");
  EXPECT_EQ(EscapedJson("[\"\x7f\xc2\x9b\",\n1]"), "[\"\\u007f\\u009b\",\n1]");
}

TEST(EscapeTest, WhatOnlyLooksLikeUtf8IsNone) {
  // Overlong forms, a surrogate, beyond U+10FFFF, cut short, a lone continuation.
  for (const char* bytes : {"\xc0\x80", "\xe0\x80\x80", "\xf0\x80\x80\x80", "\xed\xa0\x80",
                            "\xf4\x90\x80\x80", "\xe2\x82", "\x80"}) {
    EXPECT_FALSE(IsUtf8(bytes));
    EXPECT_EQ(Escaped(bytes).size(), 4 * std::string(bytes).size());
  }
}

TEST(EscapeTest, ACharacterIsFoundAtEachPlaceOfALongText) {
  const std::pair<std::string, std::string> escapes[] = {
      {"\x7f", "\\u007f"},         {"\xc2\x80", "\\u0080"},     {"\xc2\x9f", "\\u009f"},
      {"\xe2\x80\xa8", "\\u2028"}, {"\xe2\x80\xae", "\\u202e"}, {"\xe2\x81\xa9", "\\u2069"},
      {"\u00a0", "\u00a0"},        {"\u20ac", "\u20ac"},        {"\U0001F600", "\U0001F600"}};
  for (size_t place = 0; place <= 50; ++place) {
    const auto twice = [place](const std::string& part) {
      return absl::StrCat(std::string(place, 'a'), part, std::string(50 - place, 'b'), part);
    };
    for (const auto& [character, escaped] : escapes) {
      EXPECT_TRUE(IsUtf8(twice(character)));
      EXPECT_EQ(EscapedJson(twice(character)), twice(escaped));
    }
    for (const char* bytes : {"\x80", "\xc2", "\xe2\x80", "\xff"}) {
      EXPECT_FALSE(IsUtf8(twice(bytes)));
      EXPECT_FALSE(IsUtf8(std::string(place, 'a') + bytes + std::string(50, 'b')));
      EXPECT_EQ(EscapedJson(twice(bytes)), twice(bytes));
    }
  }
}

TEST(EscapeTest, TheProgramsLogGetsOneLine) {
  const auto log = std::make_shared<testing::CaptureLog>(std::make_shared<testing::VirtualClock>());
  const std::shared_ptr<LogSink> guarded = GuardedLog(log);
  EXPECT_EQ(GuardedLog(guarded), guarded);
  guarded->Log(LogLevel::kInfo, "a\nerror: b");
  EXPECT_EQ(log->lines().at(0).text, "a\\nerror: b");
}

}  // namespace
}  // namespace grid::internal
