// A server keeps its files when it changes its working directory, as daemons do.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/admin/settings/reload.h"
#include "grid/authenticator.h"
#include "grid/authorization.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/settings.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"
#include "tests/live/wait_until.h"
#include "tests/temp_dir.h"

namespace grid::live::working_directory_test {

namespace fs = std::filesystem;

class WorkingDirectoryTest : public ::testing::Test {
 protected:
  WorkingDirectoryTest() { fs::current_path(dir_.File("")); }
  ~WorkingDirectoryTest() override { fs::current_path(former_); }

  static Settings Read(std::vector<std::string> arguments, ProgramOptions program = {}) {
    std::vector<char*> argv;
    argv.reserve(arguments.size());
    for (std::string& argument : arguments) argv.push_back(argument.data());
    return ReadSettings(static_cast<int>(argv.size()), argv.data(), std::move(program));
  }

  const fs::path former_ = fs::current_path();
  const test::TempDir dir_;
  const Names names_;
};

TEST_F(WorkingDirectoryTest, ManagerFollowsItsTokensRulesAndCertificates) {
  TestCertificates authority("authority");
  const CertificateFiles issued = authority.Issue("server", "IP:127.0.0.1");
  fs::copy(issued.certificate, "certificate");
  fs::copy(issued.key, "key");
  WriteFile("token", "the-old-token");
  WriteFile("rules", "allow client call\n");
  const std::string name = "https://" + AddressOf(names_.node);
  ManagerOptions options{.local = name, .authenticator = *MakeFileAuthenticator({.file = "token"})};
  options.tls = {.certificate_file = "certificate", .key_file = "key"};
  options.server_interceptors = {*MakeFileAuthorizer({.file = "rules"})};
  Manager server(options);
  ASSERT_TRUE(server.StartListening().ok());
  fs::current_path("/");

  WriteFile(dir_.File("token"), "the-new-token-0");
  const auto files =
      internal::CoreAccess::Of(server)->settings().Check(internal::WatchedSetting::When::kNow);
  EXPECT_THAT(files.faults, ::testing::IsEmpty());
  Manager client(
      {.client = true, .token = "the-new-token-0", .tls = {.ca_file = authority.ca_file()}});
  ASSERT_TRUE(client.AddPeer(name).ok() && client.Start().ok());
  EXPECT_TRUE(
      WaitUntil([&] { return client.Connection(name).state() == ConnectionState::kConnected; }));
}

TEST_F(WorkingDirectoryTest, NodeReloadsItsConfiguration) {
  WriteFile("passphrase", "unused");
  const std::string fixed =
      "local: " + names_.node + "\ndirectory: none\ntls-key-passphrase-file: passphrase\n";
  WriteFile("node.yaml", fixed);
  const Settings settings = Read({"server", "--config", "node.yaml"});
  ASSERT_EQ(settings.exit_status, std::nullopt);
  Node node(settings.node);
  ASSERT_EQ(node.Start(), absl::OkStatus());
  admin::Reloader reloader(settings, node);
  fs::current_path("/");

  WriteFile(dir_.File("node.yaml"), fixed + "peer: [" + names_.other + "]\n");
  EXPECT_EQ(reloader.Reload("test").status(), absl::OkStatus());
  EXPECT_THAT(node.manager().Peers(), ::testing::ElementsAre(names_.other));
}

TEST_F(WorkingDirectoryTest, LeadingZerosChangeNoInteger) {
  WriteFile("node.yaml", "workers: 012\ngossip-fan-out: 0x10\n");
  int offset = 0;
  std::string code;
  const Settings settings = Read({"server", "--local", names_.node, "--config", "node.yaml",
                                  "--io-threads", "010", "--offset=-0090", "--code", "007"},
                                 {.flags = {{"--offset", &offset}, {"--code", &code}}});
  ASSERT_EQ(settings.exit_status, std::nullopt);
  EXPECT_EQ(settings.node.io_threads, 10);
  EXPECT_EQ(settings.node.workers, 12);
  EXPECT_EQ(settings.node.gossip_fan_out, 16);
  EXPECT_EQ(offset, -90);
  EXPECT_EQ(code, "007");
}

}  // namespace grid::live::working_directory_test
