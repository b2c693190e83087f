// What operators change in nodes that run: log level, settings, members; and who may.
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// One node that keeps the names, with an admin token and a file of settings.
class OperationsTest : public ToolsTest {
 protected:
  Arguments NodeArguments() override {
    WriteFile(token_, "\xef\xbb\xbfsesame\r\n");
    WriteFile(config_, "workers: 2\n");
    return {"--local",  names_.node, "--directory",        "hosted:" + names_.node,
            "--config", config_,     "--admin-token-file", token_};
  }
  Result AsAdmin(const Arguments& arguments) {
    return Gridctl(arguments + Arguments{"--admin-token-file", token_});
  }
  bool MembersShow(const std::string& text) {
    return WaitUntil([&] { return Gridctl({"members"}).out.find(text) != std::string::npos; });
  }
  // It has no admin token.
  void AddSecond() {
    ASSERT_TRUE(MembersShow(names_.node + "  up"));
    const Result added = AsAdmin({"member", "add", names_.other, "--json"});
    ASSERT_EQ(added.status, 0) << added.err;
    EXPECT_EQ(added.out, R"({"member":")" + names_.other + R"(","outcome":"added"})" + "\n");
    second_ = StartNode(
        {"--local", names_.other, "--peer", names_.node, "--directory", "hosted:" + names_.node});
    ASSERT_TRUE(MembersShow(names_.other + "  up"));
  }

  const std::string token_ = dir_.File("token"), config_ = dir_.File("node.yaml");
  std::unique_ptr<Process> second_;
};

TEST_F(OperationsTest, LogLevel_IsShown_Changed_AndTheChangeLogged) {
  EXPECT_EQ(Gridctl({"log-level"}).out, names_.node + "  log level info\n");
  EXPECT_EQ(Gridctl({"log-level", "ERROR"}).out, names_.node + "  log level error\n");
  EXPECT_EQ(Gridctl({"log-level", "loud"}).status, 2);
  EXPECT_THAT(Gridctl({"log-level", "--json"}).out, HasSubstr(R"("said":["log level error"])"));
  node_->Signal(SIGTERM);
  EXPECT_EQ(node_->Wait(kLimit), 0);
  EXPECT_THAT(node_->err(),
              ::testing::ContainsRegex(
                  "log-level error, requested by gridctl@[^ ]* .client, 127.0.0.1:[0-9]+.: done"));
}

TEST_F(OperationsTest, Reload_SaysWhatChanged_WhatWaits_AndWhatIsWrong) {
  WriteFile(config_, "workers: 3\nlog-level: debug\npeer: [" + names_.other + "]\n");
  const Result done = Gridctl({"reload"});
  EXPECT_EQ(done.status, 0) << done.err;
  EXPECT_THAT(done.out, HasSubstr(names_.other + " is a peer now"));
  EXPECT_THAT(done.out, HasSubstr("--workers has changed; restart the node to apply it"));
  WriteFile(config_, "log-level: error\nwrokers: 3\n");
  const Result wrong = Gridctl({"reload"});
  EXPECT_EQ(wrong.status, 1);
  EXPECT_THAT(wrong.err, OneLineWith("wrokers"));
  EXPECT_THAT(Gridctl({"log-level"}).out, HasSubstr("debug"));
}

TEST_F(OperationsTest, Reload_OfAll_KeepsAMemberThatWasTakenIn) {
  ASSERT_NO_FATAL_FAILURE(AddSecond());
  EXPECT_THAT(Lines(Gridctl({"reload", "--all"}).out),
              ::testing::UnorderedElementsAre(names_.node + "  settings reloaded",
                                              names_.other + "  settings reloaded"));
}

TEST_F(OperationsTest, Members_ChangeOnlyWithTheAdminToken) {
  ASSERT_NO_FATAL_FAILURE(AddSecond());
  WriteFile(dir_.File("wrong"), "sesamo");
  for (const Arguments& command :
       {Arguments{"drain", names_.node}, Arguments{"member", "remove", names_.other}}) {
    EXPECT_THAT(Gridctl(command).err, OneLineWith("--admin-token-file"));
    EXPECT_THAT(Gridctl(command + Arguments{"--admin-token-file", dir_.File("wrong")}).err,
                OneLineWith("wrong admin token"));
  }
  EXPECT_THAT(AsAdmin({"drain", names_.other}).err, OneLineWith("has no --admin-token-file"));
  EXPECT_THAT(Gridctl({"members"}).out, Not(HasSubstr("draining")));
  EXPECT_EQ(AsAdmin({"drain", names_.node}).status, 0);
  EXPECT_TRUE(MembersShow("draining"));
}

}  // namespace
}  // namespace grid::live
