#include "grid/base/escape.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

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

TEST(EscapeTest, TheProgramsLogGetsOneLine) {
  const auto log = std::make_shared<testing::CaptureLog>(std::make_shared<testing::VirtualClock>());
  const std::shared_ptr<LogSink> guarded = GuardedLog(log);
  EXPECT_EQ(GuardedLog(guarded), guarded);
  guarded->Log(LogLevel::kInfo, "a\nerror: b");
  EXPECT_EQ(log->lines().at(0).text, "a\\nerror: b");
}

}  // namespace
}  // namespace grid::internal
