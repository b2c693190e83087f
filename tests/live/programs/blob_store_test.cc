// tools/examples/blob_store as its users run it: three processes with mutual TLS.
#include <gmock/gmock.h>

#include <array>
#include <fstream>
#include <optional>
#include <random>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tests/live/own_address.h"
#include "tests/live/process.h"
#include "tests/live/tools_fixture.h"
#include "tests/paths.h"

namespace grid::live {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

class BlobStoreTest : public ::testing::Test {
 protected:
  struct Output {
    int status;
    std::string out, err;
  };

  void SetUp() override {
    std::vector<std::string> certify = {ProgramPath("gridctl"),
                                        "certificates",
                                        folder_.File("certs"),
                                        "--client",
                                        "writer",
                                        "--client",
                                        "reader",
                                        "--operator",
                                        "admin"};
    for (size_t i = 0; i < 3; ++i) {
      hosts_.push_back(OwnHost(i).substr(7));
      certify.insert(certify.end(), {"--member", hosts_[i]});
    }
    ASSERT_EQ(Process(certify).Wait(seconds(30)), 0);
    for (size_t i = 0; i < 3; ++i) Start(i);
  }
  std::vector<std::string> Command(const std::string& certificate,
                                   const std::vector<std::string>& rest) {
    std::vector<std::string> all = {ProgramPath("example_blob_store"),
                                    folder_.File("certs/" + certificate),
                                    absl::StrJoin(hosts_, ",")};
    all.insert(all.end(), rest.begin(), rest.end());
    return all;
  }
  void Start(size_t i, const Arguments& flags = {}) {
    replicas_[i].emplace(
        Command("member-" + hosts_[i].substr(0, hosts_[i].find(':')),
                Arguments{"serve", hosts_[i], folder_.File(absl::StrCat("disk", i))} + flags));
  }
  Output Run(const std::string& client, const std::vector<std::string>& command,
             const std::string& input = "") {
    std::ofstream(folder_.File("input"), std::ios::binary) << input;
    std::vector<std::string> all = Command("client-" + client, command);
    all.insert(all.begin(), {"sh", "-c", R"(exec "$@" < "$0")", folder_.File("input")});
    Process process(all);
    const int status = process.Wait(seconds(60));
    return {status, process.out(), process.err()};
  }
  // A replica that has just started may not have reached the others yet.
  Output RunUntilDone(const std::string& client, const std::vector<std::string>& command,
                      const std::string& input = "") {
    const auto end = Process::Clock::now() + seconds(30);
    Output output = Run(client, command, input);
    while (output.err.find("UNAVAILABLE") != std::string::npos && Process::Clock::now() < end)
      output = Run(client, command, input);
    return output;
  }
  static std::string Noise(size_t bytes, unsigned seed) {
    std::mt19937 random(seed);
    std::string noise(bytes, 0);
    for (char& byte : noise) byte = static_cast<char>(random());
    return noise;
  }

  TempDir folder_;
  std::vector<std::string> hosts_;
  std::array<std::optional<Process>, 3> replicas_;
};

TEST_F(BlobStoreTest, KeepsItsBlobsWhileAnyOneReplicaIsDown) {
  const std::string first = Noise(3'500'000, 1), second = Noise(2'200'000, 2);
  const Output put = RunUntilDone("writer", {"put", "../a"}, first);
  ASSERT_EQ(put.out, "3500000 ../a\n") << put.err;
  ASSERT_EQ(RunUntilDone("writer", {"put", "empty"}).out, "0 empty\n");

  const Output refused = Run("reader", {"put", "b"}, "text");
  EXPECT_EQ(refused.status, 1);
  EXPECT_THAT(refused.err, HasSubstr("PERMISSION_DENIED"));
  EXPECT_THAT(RunUntilDone("reader", {"get", "b"}).err, HasSubstr("NOT_FOUND: no such blob"));

  replicas_[2].reset();
  EXPECT_TRUE(RunUntilDone("reader", {"get", "../a"}).out == first);
  const Output again = RunUntilDone("writer", {"put", "../a"}, second);
  ASSERT_EQ(again.status, 0) << again.err;
  // One of the two got this call from itself, the other from its peer.
  const std::string id = again.err.substr(again.err.find("request-"));
  const std::string line = id.substr(0, id.find('\n')) + " replica.commit from https://";
  for (size_t i = 0; i < 2; ++i)
    EXPECT_TRUE(replicas_[i]->WaitForStderr(line, seconds(10))) << line;

  // The third has missed that put.
  Start(2);
  replicas_[0].reset();
  for (int i = 0; i < 4; ++i) EXPECT_TRUE(RunUntilDone("reader", {"get", "../a"}).out == second);
  EXPECT_EQ(RunUntilDone("reader", {"list"}).out, "2200000 ../a\n0 empty\n");

  replicas_[1]->Signal(SIGTERM);
  EXPECT_EQ(replicas_[1]->Wait(seconds(30)), 0);
  EXPECT_THAT(Run("writer", {"put", "c"}, "text").err, HasSubstr("no quorum"));
}

TEST_F(BlobStoreTest, CurlHasTheRightsOfItsCertificate) {
  const auto curl = [&](const std::string& client, const std::string& handler,
                        const std::string& body) {
    const std::string certs = folder_.File("certs/"), own = certs + "client-" + client;
    const Arguments certificate =
        client.empty() ? Arguments() : Arguments{"--cert", own + ".pem", "--key", own + ".key"};
    return RunProgram(Arguments{"curl", "--silent", "--noproxy", "*", "--fail-with-body",
                                "--cacert", certs + "ca.pem", "--data-binary", body,
                                "https://" + hosts_[1] + "/call/" + handler} +
                      certificate);
  };
  ASSERT_EQ(RunUntilDone("writer", {"put", "a"}, "text").status, 0);
  ASSERT_TRUE(WaitUntil(
      [&] { return curl("writer", "blob.put", "\"b\"\n\"AP8=\"\n\"AA==\"").status == 0; }));
  EXPECT_THAT(Lines(curl("reader", "blob.list", "").out),
              ::testing::ElementsAre(HasSubstr(R"("name":"a")"), HasSubstr(R"("bytes":"3")")));
  EXPECT_EQ(curl("reader", "blob.get", "\"b\"").out, "\"AP8=\"\n\"AA==\"\n");
  for (const char* denied : {"blob.put", "replica.scan"}) {
    const Result refused = curl("reader", denied, "\"c\"");
    EXPECT_NE(refused.status, 0);
    EXPECT_THAT(refused.out, HasSubstr(R"("code":"PERMISSION_DENIED")"));
  }
  const Result anonymous = curl("", "blob.list", "");
  EXPECT_NE(anonymous.status, 0);
  EXPECT_EQ(anonymous.out, "");
}

TEST_F(BlobStoreTest, HasItsPagesAndReloads_AndGridctlNamesItsHandlers) {
  const Names names;
  const std::string config = folder_.File("config.yaml");
  WriteFile(config, "admin: " + AddressOf(names.other));
  replicas_[0].reset();
  Start(0, {"--config", config});
  ASSERT_TRUE(
      WaitUntil([&] { return Http(names.other, "GET", "/readyz").ends_with("\r\nready\n"); }));
  ASSERT_EQ(RunUntilDone("writer", {"put", "a"}, "text").status, 0);
  EXPECT_THAT(Http(names.other, "GET", "/metrics"), HasSubstr("grid_"));
  EXPECT_THAT(Http(names.other, "GET", "/console"), HasSubstr("text/html"));

  const std::string certs = folder_.File("certs/");
  const Arguments as_operator = {
      "--remote",   "https://" + hosts_[0],       "--tls-ca",  certs + "ca.pem",
      "--tls-cert", certs + "operator-admin.pem", "--tls-key", certs + "operator-admin.key"};
  Process top(Arguments{kGridctl, "top"} + as_operator);
  EXPECT_TRUE(WaitUntil([&] {
    RunUntilDone("writer", {"put", "a"}, "text");
    return top.WaitForOutput("replica.commit", std::chrono::milliseconds(200));
  })) << top.err();
  WriteFile(config, "log-level: error\nadmin: " + AddressOf(names.other));
  EXPECT_THAT(RunProgram(Arguments{kGridctl, "reload"} + as_operator).out,
              HasSubstr("settings reloaded"));
  EXPECT_THAT(RunProgram(Arguments{kGridctl, "log-level"} + as_operator).out, HasSubstr("error"));

  const Result all = RunProgram(Arguments{kGridctl, "reload", "--all"} + as_operator);
  for (const std::string& host : hosts_)
    EXPECT_THAT(all.out, HasSubstr(host + "  settings reloaded")) << all.err;
  EXPECT_THAT(RunProgram({kGridctl, "status", "--remote", "https://" + hosts_[0], "--tls-ca",
                          certs + "ca.pem", "--tls-cert", certs + "client-reader.pem", "--tls-key",
                          certs + "client-reader.key"})
                  .err,
              HasSubstr("no access rule allows status"));

  ASSERT_EQ(RunProgram(Arguments{kGridctl, "log-level", "info"} + as_operator).status, 0);
  WriteFile(config, "log-level: loud");
  replicas_[0]->Signal(SIGHUP);
  EXPECT_TRUE(replicas_[0]->WaitForStderr(
      "nothing has changed: --log-level: loud is not one of {debug,error,info,warning}", kLimit))
      << replicas_[0]->err();
}

}  // namespace
}  // namespace grid::live
