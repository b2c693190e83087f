// What a member logs when the directory leader refuses its token.
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/node.h"
#include "grid/testing/capture_log.h"
#include "tests/live/tools_fixture.h"

namespace grid::wrong_token_log_test {

TEST(WrongTokenLogTest, TheWarningAboutTheLeaseDoesNotRepeatThatOfTheConnection) {
  const std::string first = absl::StrCat("127.0.0.1:", live::FreePort());
  const std::string second = absl::StrCat("127.0.0.1:", live::FreePort());
  NodeOptions options{
      .local = first, .members = {first, second}, .manager = {.token = "a", .log = NullLog()}};
  options.directory = "hosted:http://" + first;
  options.start_timeout = {};
  Node leader(options);
  ASSERT_EQ(leader.Start(), absl::OkStatus());

  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  options.local = second;
  options.manager.token = "b";
  options.manager.log = log;
  Node refused(options);
  ASSERT_EQ(refused.Start(), absl::OkStatus());
  ASSERT_TRUE(live::WaitUntil([&] {
    return log->Count("can't renew the directory lease") > 0 && log->Count("wrong token") > 0;
  })) << log->Text();
  EXPECT_EQ(log->Count("or etcd: there is no connection to it"), 1u) << log->Text();
}

}  // namespace grid::wrong_token_log_test
