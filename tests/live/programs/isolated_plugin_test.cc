// The isolated actors of relay_plugin.cc call and send, in a cluster of two gridnodes.
#include <signal.h>

#include <filesystem>

#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

class IsolatedPluginTest : public ::testing::Test {
 protected:
  void ExpectRelaysWork(const Names& names, const Arguments& credentials,
                        const Arguments& of_members = {}) {
    std::filesystem::create_directories(dir_.File("plugins/shop"));
    std::filesystem::copy_file(ProgramPath("relay_plugin.so"), dir_.File("plugins/shop/relay.so"));
    for (const char* part : {"plugins", "plugins/shop", "plugins/shop/relay.so"}) {
      std::filesystem::permissions(dir_.File(part), std::filesystem::perms::owner_all);
    }
    const Arguments member = Arguments{kGridnode,   "--peer",    names.node,          "--peer",
                                       names.other, "--plugins", dir_.File("plugins")} +
                             credentials + of_members;
    Process first(member + Arguments{"--local", names.node});
    Process second(member + Arguments{"--local", names.other});
    ASSERT_TRUE(first.WaitForOutput("ready ", kLimit)) << first.err();
    ASSERT_TRUE(second.WaitForOutput("ready ", kLimit)) << second.err();
    const auto add = [&](const std::string& actor) {
      return RunProgram(
          Arguments{kGridctl, "ask", actor, "1", "--type", "add", "--remote", names.node} +
          credentials);
    };
    ASSERT_TRUE(WaitUntil([&] { return add("shop/total/ready").status == 0; }));
    for (int relay = 1; relay <= 4; ++relay) {
      const Result result = add(absl::StrCat("shop/relay/", relay));
      ASSERT_EQ(result.out, absl::StrCat(20 * relay, "\n")) << result.err;
    }
    for (Process* node : {&first, &second}) node->Signal(SIGTERM);
    for (Process* node : {&first, &second}) {
      EXPECT_EQ(node->Wait(kLimit), 0) << node->err();
      EXPECT_EQ(node->err().find("is being killed"), std::string::npos) << node->err();
    }
  }

  TempDir dir_;
};

TEST_F(IsolatedPluginTest, ActorCallsAndSendsInAClusterWithAToken) {
  WriteFile(dir_.File("token"), "the-token-of-the-members\n");
  ExpectRelaysWork(Names(), {"--token-file", dir_.File("token")});
}

TEST_F(IsolatedPluginTest, ActorCallsAndSendsWithMutualTlsAndAccessRules) {
  const std::string certs = dir_.File("certs");
  ASSERT_EQ(RunProgram({kGridctl, "certificates", certs, "--member", "127.0.0.1"}).status, 0);
  ExpectRelaysWork(Names("https"),
                   {"--tls-ca", certs + "/ca.pem", "--tls-cert", certs + "/member-127.0.0.1.pem",
                    "--tls-key", certs + "/member-127.0.0.1.key"},
                   {"--mutual-tls", "on", "--access-rules", certs + "/access.rules"});
}

}  // namespace
}  // namespace grid::live
