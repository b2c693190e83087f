// gridctl shell, with a script and on a terminal.
#include "tests/live/programs/terminal.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class ShellTest : public ToolsTest {
 protected:
  Arguments NodeArguments() override { return {"--local", names_.node, "--kinds", "demo"}; }
};

TEST_F(ShellTest, CommandsShareOneConnection) {
  const Result result = Gridctl({"shell"},
                                "\xEF\xBB\xBF"
                                "connections\r\n# a comment\n\ncall 78 --payload 'two words'\n"
                                "names sys/member\nnames sys/member\nstart demo/counter/1\n"
                                "ask demo/counter/1 40\nsend demo/counter/1 1\npub demo/counter 1\n"
                                "gather demo/counter 100\nstop demo/counter/1\nconnections\n");
  ASSERT_EQ(result.status, 0) << result.err;
  const size_t call = result.out.find("two words\n");
  ASSERT_NE(call, std::string::npos) << result.out;
  // The table has the number of the connection.
  const std::string table = result.out.substr(0, call);
  EXPECT_THAT(table, HasSubstr("gridctl@"));
  EXPECT_THAT(result.out, HasSubstr("  142\n"));
  EXPECT_THAT(result.out.substr(call), ::testing::EndsWith(table));
}

TEST_F(ShellTest, AScriptEndsAtTheFirstFailure) {
  const Result result = Gridctl(
      {"shell"}, "start demo/echo/1\nask demo/echo/1 hi\nnonsense\ncall 78 --payload late\n");
  EXPECT_EQ(result.status, 2);
  EXPECT_THAT(result.out, HasSubstr("hi"));
  EXPECT_THAT(result.out, Not(HasSubstr("late")));
  EXPECT_THAT(result.err, OneLineWith("unknown command nonsense"));
}

TEST_F(ShellTest, AClosedStandardInputIsAnEmptyScript) {
  const Result result =
      RunProgram({"sh", "-c", R"(exec "$0" shell --remote "$1" <&-)", kGridctl, names_.node});
  EXPECT_EQ(result.status, 0);
  EXPECT_EQ(result.out + result.err, "");
}

TEST_F(ShellTest, NoCommandChangesTheNextOne) {
  const Result result =
      Gridctl({"shell"}, "connections --output yaml\nconnections --json\ncontext other\n");
  EXPECT_THAT(result.out, HasSubstr("\n{\"connections\":"));
  EXPECT_THAT(result.err, OneLineWith("leave the shell to change contexts"));
}

TEST_F(ShellTest, OnATerminal_CompletesRemembersAndSurvivesCtrlC) {
  const Arguments shell = {"env",        "XDG_CONFIG_HOME=" + dir_.File("config"),
                           "TERM=xterm", kGridctl,
                           "shell",      "--remote",
                           names_.node};
  const std::string prompt = names_.node + "> ";
  {
    Terminal terminal(shell);
    // The editor has the terminal once that no longer echoes.
    const auto types = [&](const std::string& keys, const std::string& shown) {
      if (!WaitUntil([&] { return !terminal.Echoes(); })) return false;
      terminal.Press(keys);
      return terminal.Shows(shown, kLimit);
    };
    ASSERT_TRUE(terminal.Shows(prompt, kLimit));
    ASSERT_TRUE(types("help call\n", prompt));
    EXPECT_THAT(terminal.shown(), HasSubstr("--payload-file"));
    ASSERT_TRUE(types("half a line", "half a line"));
    // Wait for the editor's next read, because libedit notices only a signal that interrupts it.
    ASSERT_TRUE(WaitUntil([&] { return terminal.Sleeps(); }));
    ASSERT_TRUE(types("\x03", prompt));
    ASSERT_TRUE(types("watch sys/member\n", "sys/member/"));
    terminal.Press("\x03");
    ASSERT_TRUE(terminal.Shows(prompt, kLimit));
    ASSERT_TRUE(types("cal\t 78 --js\t--payload é\n", prompt));
    EXPECT_THAT(terminal.shown(), HasSubstr(R"("payload_hex":"c3a9")"));
    ASSERT_TRUE(WaitUntil([&] { return !terminal.Echoes(); }));
    terminal.Press("\x04");
    EXPECT_EQ(terminal.Wait(kLimit), 0) << terminal.shown();
  }
  Terminal again(shell);
  ASSERT_TRUE(again.Shows(prompt, kLimit));
  ASSERT_TRUE(WaitUntil([&] { return !again.Echoes(); }));
  again.Press("\x1b[A\n");
  EXPECT_TRUE(again.Shows("c3a9", kLimit));
}

}  // namespace
}  // namespace grid::live
