// A payload that is typed into gridctl arrives as that value, or not at all.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "grid/node.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/tools_fixture.h"
#include "tests/temp_dir.h"

namespace grid::live::payloads_test {

using ::testing::HasSubstr;

constexpr SingleHandler<int64_t, int64_t> kSame{HandlerId{11}}, kSecret{HandlerId{12}};
constexpr SingleHandler<NoPayload, int64_t> kFive{HandlerId{14}};
constexpr SingleHandler<std::map<std::string, int64_t>, int64_t> kCount{HandlerId{15}};
constexpr StreamHandler<NoPayload, int64_t, int64_t> kEach{HandlerId{13}};

class PayloadsTest : public ::testing::Test {
 protected:
  static absl::Status Offer(Manager& manager) {
    const auto same = [](const int64_t& number) { return number; };
    absl::Status status = kSame.Register(manager, same);
    status.Update(kSecret.Register(manager, same));
    status.Update(kEach.Register(manager, [](decltype(kEach)::HandlerStream& stream,
                                             RequestContext&) {
      return stream.ResultsBlocking([&](int64_t number) { return stream.WriteBlocking(number); });
    }));
    return status;
  }
  // The output, or the error.
  std::string Run(const Arguments& arguments, const std::string& input = "") const {
    const Result result =
        RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node}, input);
    return result.status == 0 ? result.out : result.err;
  }

  const Names names_;
};

TEST_F(PayloadsTest, CallerGetsTheSchemaOfAHandlerThatItMayCall) {
  const test::TempDir dir;
  WriteFile(dir.File("rules"), "allow client call 11\n");
  Node node({.local = names_.node, .directory = "none", .access_rules = dir.File("rules")});
  ASSERT_EQ(Offer(node.manager()), absl::OkStatus());
  ASSERT_EQ(node.Start(), absl::OkStatus());
  EXPECT_EQ(Run({"call", "11", "--payload", "4711"}), "4711\n");
  EXPECT_EQ(Run({"call", "11", "--payload-file", "-"}, "7"), "7\n");
  EXPECT_THAT(Run({"call", "12", "--schema"}), HasSubstr("there is no schema"));
  EXPECT_THAT(Run({"handlers", "--offered"}), HasSubstr("status"));

  const std::string encoded = "\xcd\x12\x67";
  EXPECT_THAT(Run({"call", "11", "--payload-file", "-"}, encoded), HasSubstr("use --raw"));
  EXPECT_EQ(Run({"call", "11", "--payload-file", "-", "--raw"}, encoded), encoded);
  EXPECT_EQ(Run({"call", "11", "--payload", "4711", "--typed", "--raw"}), encoded);
}

TEST_F(PayloadsTest, EmptyPayloadsAreAccepted) {
  Node node({.local = names_.node, .directory = "none"});
  ASSERT_EQ(kFive.Register(node.manager(), [](const NoPayload&) { return int64_t{5}; }),
            absl::OkStatus());
  const auto count = [](const std::map<std::string, int64_t>& of) { return std::ssize(of); };
  ASSERT_EQ(kCount.Register(node.manager(), count), absl::OkStatus());
  ASSERT_EQ(node.Start(), absl::OkStatus());
  EXPECT_EQ(Run({"call", "14", "--payload", "{}"}), "5\n");
  EXPECT_EQ(Run({"call", "15", "--payload", ""}), Run({"call", "15"}));
}

TEST_F(PayloadsTest, InspectingAPlainManagerNamesTheMissingAdmin) {
  Manager server({.local = names_.node});
  ASSERT_TRUE(server.StartListening().ok());
  for (const Arguments& command : std::vector<Arguments>{{"handlers"},
                                                         {"handlers", "--offered"},
                                                         {"call", "11", "--schema"},
                                                         {"trace"},
                                                         {"status"},
                                                         {"connections"},
                                                         {"log-level"}}) {
    const std::string error = Run(command);
    EXPECT_THAT(error, HasSubstr("grid::Admin")) << command[0];
    EXPECT_THAT(error, ::testing::Not(HasSubstr("older"))) << command[0];
  }
  ASSERT_EQ(server.AddPeer(names_.dialler), absl::OkStatus());
  Node peer({.local = names_.dialler, .members = {names_.node}, .directory = "none"});
  ASSERT_EQ(peer.Start(), absl::OkStatus());
  ASSERT_TRUE(WaitUntil([&] {
    return peer.manager().Connection(names_.node).state() == ConnectionState::kConnected;
  }));
  EXPECT_THAT(RunProgram({kGridctl, "handlers", "--all", "--json", "--remote", names_.dialler}).out,
              HasSubstr("without grid::Admin"));
}

TEST_F(PayloadsTest, WithoutASchemaNoNumberBecomesAnother) {
  Manager server({.local = names_.node});
  ASSERT_EQ(Offer(server), absl::OkStatus());
  ASSERT_TRUE(server.StartListening().ok());
  EXPECT_THAT(Run({"call", "11", "--payload", "4711"}), HasSubstr("followed by 3 more bytes"));
  EXPECT_THAT(Run({"call", "11", "--payload", "7"}), HasSubstr("use --typed"));
  EXPECT_THAT(Run({"stream", "13"}, "7\n"), HasSubstr("use --typed"));
  EXPECT_THAT(Run({"bench", "--handler", "11", "--payload", "7"}), HasSubstr("ambiguous"));
  EXPECT_EQ(Run({"call", "11", "--payload", "7", "--typed"}), "7\n");
  EXPECT_EQ(Run({"call", "11", "--payload", "7", "--raw"}), "7");
  EXPECT_EQ(Run({"stream", "13", "--raw"}, "7\n"), "7\n");
  EXPECT_EQ(Run({"call", "011", "--payload", "7", "--typed"}), "7\n");
}

}  // namespace grid::live::payloads_test
