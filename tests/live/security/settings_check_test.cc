// --check, flags that a program defines itself, and who may let a node join.
#include <filesystem>
#include <tuple>

#include "grid/node/members/discovery_protocol.h"
#include "grid/settings.h"
#include "grid/testing/capture_log.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;

Settings ReadFrom(std::vector<std::string> arguments, ProgramOptions program) {
  std::vector<char*> argv;
  argv.reserve(arguments.size());
  for (std::string& argument : arguments) argv.push_back(argument.data());
  return ReadSettings(static_cast<int>(argv.size()), argv.data(), std::move(program));
}

TEST(SettingsCheck, PrintsTheSources_AndFailsForAnyErrorOrWarning_BesideARunningNode) {
  const TempDir dir;
  const Names names;
  const std::string config = dir.File("node.yaml");
  WriteFile(dir.File("token"), "hunter2\n");
  WriteFile(config, "local: " + names.node + "\ntoken-file: " + dir.File("token") + "\nzone: a\n");
  const std::unique_ptr<Process> node = StartNode({"--config", config});
  const auto check = [&](const Arguments& more) {
    return RunProgram(Arguments{kGridnode, "--check", "--config", config} + more);
  };
  const Result valid = check({"--zone", "b", "--otlp", dir.File("spans")});
  EXPECT_EQ(valid.status, 0) << valid.err;
  EXPECT_THAT(valid.out, ContainsRegex("--local +" + names.node + " +" + config));
  EXPECT_THAT(valid.out, ContainsRegex("--zone +b +command line"));
  EXPECT_THAT(valid.out, ContainsRegex("--directory +hosted +default"));
  EXPECT_THAT(valid.out, ::testing::Not(HasSubstr("hunter2")));
  EXPECT_FALSE(std::filesystem::exists(dir.File("spans")));

  for (const auto& [flags, status, why] : std::vector<std::tuple<Arguments, int, std::string>>{
           {{"--token-file", ""}, 2, "--token-file: is empty"},
           {{"--client-token-file", dir.File("token")}, 1, "also a members' token"},
           {{"--access-rules", dir.File("token")}, 2, "--access-rules: "},
           {{"--admin-token-file", dir.File("none")}, 2, "--admin-token-file: "},
           {{"--tls-ca", dir.File("token")}, 2, "--tls-ca"},
           {{"--directory", "etcd://nowhere"}, 2, "--directory"},
           {{"--plugins", dir.File("none")}, 2, "--plugins: "}}) {
    const Result result = check(flags);
    EXPECT_EQ(result.status, status) << why;
    EXPECT_THAT(result.err, OneLineWith(why));
  }
}

TEST(SettingsCheck, ASeparatorAfterASubrouteIsReportedButFailsNothing) {
  const TempDir dir;
  const Names names;
  WriteFile(dir.File("token"), "hunter2\n");
  WriteFile(dir.File("rules"), "allow * *\ndeny client call 12/admin;\n");
  const Arguments flags = {"--local",         names.node,       "--token-file",
                           dir.File("token"), "--access-rules", dir.File("rules")};
  const Result checked = RunProgram(Arguments{kGridnode, "--check"} + flags);
  EXPECT_EQ(checked.status, 0) << checked.err;
  EXPECT_THAT(checked.err, HasSubstr("ends in a semicolon or comma"));

  const std::unique_ptr<Process> node = StartNode(flags);
  const Result status =
      RunProgram({kGridctl, "status", "--remote", names.node, "--token-file", dir.File("token")});
  EXPECT_NE(status.out, "") << status.err;
  EXPECT_THAT(status.out, ::testing::Not(HasSubstr("semicolon")));
}

TEST(SettingsCheck, AProgramsOwnFlagWins_AndItsSecretsAreHidden) {
  std::string zone, version, password;
  bool check = false;
  const Settings own =
      ReadFrom({"server", "--local", "a:1", "--zone", "z", "--check", "--version", "2"},
               {.flags = {{"--zone", &zone}, {"--check", &check}, {"--version", &version}}});
  EXPECT_FALSE(own.exit_status.has_value());
  EXPECT_EQ(zone + version + own.node.zone, "z2");
  EXPECT_TRUE(check);

  ::testing::internal::CaptureStdout();
  const Settings checked =
      ReadFrom({"server", "--local", "localhost:1", "--check", "--database", "hunter2"},
               {.flags = {{"--database", &password}}});
  EXPECT_THAT(::testing::internal::GetCapturedStdout(), ContainsRegex("--database +.hidden."));
  EXPECT_EQ(checked.exit_status, 0);
}

TEST(SettingsCheck, AnOptionThatEqualsItsDefaultCountsAsGiven) {
  const Names names;
  for (const auto& [workers, threads] : {std::pair(8, 8u), {NodeOptions::kAsManager, 3u}}) {
    Node node({.local = names.node,
               .workers = workers,
               .directory = "none",
               .manager = {.worker_threads = 3}});
    ASSERT_TRUE(node.Start().ok());
    EXPECT_EQ(node.manager().Stats().worker_threads, threads);
  }
}

TEST(SettingsCheck, LimitsComeFromFlagsAndKeys_UnlessTheProgramHasTheirNames) {
  const TempDir dir;
  WriteFile(dir.File("c"), "lease: 3s\nmax_buffered_bytes: 512 MiB\nmax-clients: 7\n");
  const Arguments given = {"server", "--local", "a:1", "--config", dir.File("c")};
  const NodeOptions set = ReadFrom(given + Arguments{"--max-locations", "010"}, {}).node;
  EXPECT_EQ(set.lease, seconds(3));
  EXPECT_EQ(set.start_timeout, seconds(0));
  EXPECT_EQ(set.manager.limits.max_buffered_bytes, size_t{512} << 20);
  EXPECT_EQ(set.actor_limits.max_locations, 10u);

  std::string lease;
  int clients = 0;
  bool unlimited = false;
  const Settings own = ReadFrom(given, {.flags = {{"-l,--lease", &lease},
                                                  {"--max-clients", &clients},
                                                  {"!--max-calls", &unlimited}}});
  EXPECT_FALSE(own.exit_status.has_value());
  EXPECT_EQ(lease, "3s");
  EXPECT_EQ(clients, 7);
  EXPECT_EQ(own.node.lease, NodeOptions().lease);

  for (const char* bad : {"--lease=3", "--lease=10ms", "--max-clients=-1", "--max-actors=0",
                          "--max-inflight=4294967297", "--max-output-bytes=17179869185GiB"}) {
    EXPECT_EQ(ReadFrom(given + Arguments{bad}, {}).exit_status, 2) << bad;
  }
}

TEST(SettingsCheck, TheLimitsOfTheDirectoryComeFromFlags) {
  const Names names;
  NodeOptions options = ReadFrom({"server", "--local", names.node, "--max-watches=20",
                                  "--max-operations=30", "--max-sessions=1"},
                                 {})
                            .node;
  EXPECT_EQ(options.max_operations, 30);
  options.start_timeout = NodeOptions().start_timeout;
  Node node(options);
  ASSERT_EQ(node.Start(), absl::OkStatus());
  std::vector<absl::StatusOr<Watcher>> watches;
  while (watches.size() < 20)
    watches.push_back(node.directory().Watch(Selector::Under(*Path::Parse("r"))));
  const std::string status = RunProgram({kGridctl, "status", "--remote", names.node}).out;
  EXPECT_THAT(status, HasSubstr("max_watches (20)"));
  EXPECT_THAT(status, HasSubstr("max_sessions (1)"));
}

TEST(SettingsCheck, ANodeThatCannotJoinExitsAfterItsStartTimeout) {
  const Names names;
  const Result result = RunProgram({kGridnode, "--local", names.node, "--start-timeout", "100ms",
                                    "--directory", "etcd://" + AddressOf(names.other)});
  EXPECT_EQ(result.status, 1);
  EXPECT_THAT(result.err, HasSubstr("has not joined within --start-timeout"));
}

TEST(SettingsCheck, ACrlIsLoggedOnlyAtARealStart) {
  const TestCertificates ca("ca");
  std::ofstream(ca.ca_file(), std::ios::app)
      << "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  NodeOptions options{.local = Names().node, .tls_ca = ca.ca_file(), .directory = "none"};
  options.manager.log = log;
  EXPECT_EQ(ReadFrom({"server", "--check"}, {.defaults = options}).exit_status, 0);
  Node node(options);
  ASSERT_TRUE(node.Start().ok());
  EXPECT_EQ(node.manager().Stats().setting_warnings, 0u);
  EXPECT_EQ(log->Count("(CRL)", LogLevel::kWarning), 1u);
}

TEST(SettingsCheck, OpenSslWithoutAProviderFailsOnlyTlsAndIsNamedAsTheCause) {
  const TempDir dir;
  const Names names;
  const TestCertificates ca("ca");
  WriteFile(dir.File("cnf"), "openssl_conf=a\n[a]\nproviders=p\n[p]\nbase=b\n[b]\nactivate=1\n");
  const std::unique_ptr<Process> node = StartNode({"--local", names.node});
  const auto run = [&](const Arguments& command) {
    return RunProgram(Arguments{"/usr/bin/env", "OPENSSL_CONF=" + dir.File("cnf")} + command);
  };
  const Result tls = run({kGridnode, "--local", names.other, "--tls-ca", ca.ca_file()});
  EXPECT_EQ(tls.status, 1);
  EXPECT_THAT(tls.err, HasSubstr("OpenSSL has no usable provider"));
  for (const Arguments& command : {Arguments{kGridnode, "--local", names.other, "--check"},
                                   Arguments{kGridctl, "call", "78", "--remote", names.node}}) {
    const Result plain = run(command);
    EXPECT_EQ(plain.status, 0) << plain.err;
  }
}

TEST(Joining, NeedsTheCredentialsOfThatMemberOrOfAnOperator) {
  const TempDir dir;
  const Names names;
  Arguments flags = {"--local", names.node, "--allow-join", "127.0.0.1:*"};
  for (const std::string role : {"", "client-", "operator-"}) {
    WriteFile(dir.File(role + "token"), role + "token\n");
    flags = flags + Arguments{"--" + role + "token-file", dir.File(role + "token")};
  }
  const std::unique_ptr<Process> node = StartNode(flags);
  for (const std::string token : {"token", "client-token", "operator-token"}) {
    Manager guest({.client = true, .token = token});
    ASSERT_TRUE(guest.AddPeer(names.node).ok() && guest.Start().ok());
    const auto joined = internal::kDescribe.CallBlocking(
        guest.Connection(names.node), {.join = names.other}, {.wait_for_ready = true});
    EXPECT_EQ(joined.status().code(), token == "client-token" ? absl::StatusCode::kPermissionDenied
                                                              : absl::StatusCode::kOk);
  }
}

}  // namespace
}  // namespace grid::live
