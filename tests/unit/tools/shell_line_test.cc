#include "tools/gridctl/shell/shell_line.h"

#include <gmock/gmock.h>

#include <CLI/CLI.hpp>

#include "tools/gridctl/program.h"

namespace grid::tools {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(ShellLine, SplitsAsShDoes_WithoutExpanding) {
  EXPECT_THAT(
      *SplitWords(R"( call 9  --payload '{"a": "b c"}' "x\"y\n" a\ b $HOME ''  # why)"),
      ElementsAre("call", "9", "--payload", R"({"a": "b c"})", R"(x"y\n)", "a b", "$HOME", ""));
  EXPECT_THAT(*SplitWords("a#b\r"), ElementsAre("a#b"));
  EXPECT_THAT(*SplitWords(" \t"), IsEmpty());
  EXPECT_EQ(SplitWords("call 'a").status(),
            absl::InvalidArgumentError("the quote ' is not closed"));
}

TEST(ShellLine, ACommandGetsTheFlagsThatItTakesAndLacks) {
  Command unused;
  const auto parser = MakeParser(&unused);
  const std::vector<std::string> flags = {"--remote=a:1", "--dictionary=x", "--dictionary=y"};
  EXPECT_THAT(WithFlags(*parser, {"call", "9", "--remote", "b:2"}, flags),
              ElementsAre("call", "9", "--remote", "b:2", "--dictionary=x", "--dictionary=y"));
  EXPECT_THAT(WithFlags(*parser, {"names", "--directory=etcd://e:1"}, {"--remote=a:1"}),
              ElementsAre("names", "--directory=etcd://e:1"));
  EXPECT_THAT(WithFlags(*parser, {"completion"}, flags), ElementsAre("completion"));
  EXPECT_THAT(WithFlags(*parser, {"context", "set", "a"}, flags),
              ElementsAre("context", "set", "a"));
}

TEST(ShellLine, CompletesCommandsAndTheirFlags) {
  Command unused;
  const auto parser = MakeParser(&unused);
  EXPECT_THAT(Completions(*parser, "sta"), ElementsAre("start", "state", "status"));
  EXPECT_THAT(Completions(*parser, "help tra"), ElementsAre("trace", "train-dictionary"));
  EXPECT_THAT(Completions(*parser, "call 9 --pay"), ElementsAre("--payload", "--payload-file"));
  EXPECT_THAT(Completions(*parser, "call "), IsEmpty());
}

}  // namespace
}  // namespace grid::tools
