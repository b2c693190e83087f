// tools/examples/blob_store as its users run it: three processes with mutual TLS.
#include <gmock/gmock.h>

#include <array>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/outside_program.h"
#include "tests/live/own_address.h"
#include "tests/live/process.h"
#include "tests/live/tools_fixture.h"
#include "tests/paths.h"

namespace grid::live {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

struct StoredBlob {
  std::string name, data;
  int64_t version = 0;
  MSGPACK_DEFINE_MAP(name, data, version);
};

class BlobStoreTest : public ::testing::Test {
 protected:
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
    WriteFile(folder_.File("rules"),
              "allow member *\nallow operator *\nallow CN=writer call 1\nallow client call 2\n");
    for (size_t i = 0; i < 3; ++i) Start(i);
    for (size_t i = 0; i < 3; ++i) {
      ASSERT_TRUE(Restored(i, (i + 1) % 3) && Restored(i, (i + 2) % 3)) << replicas_[i]->err();
    }
  }
  void Start(size_t i, const Arguments& flags = {}) {
    const std::string own =
        folder_.File("certs/member-" + hosts_[i].substr(0, hosts_[i].find(':')));
    Arguments all = {ProgramPath("example_blob_store"),
                     "--local=https://" + hosts_[i],
                     "--mutual-tls=on",
                     "--tls-ca=" + folder_.File("certs/ca.pem"),
                     "--tls-cert=" + own + ".pem",
                     "--tls-key=" + own + ".key",
                     "--access-rules=" + folder_.File("rules")};
    for (const std::string& host : hosts_) all.push_back("--peer=https://" + host);
    replicas_[i].emplace(all + flags);
  }
  bool Restored(size_t i, size_t from) {
    return replicas_[i]->WaitForStderr(absl::StrCat("snapshot from https://", hosts_[from], ": OK"),
                                       kLimit);
  }
  // Calls the first replica.
  Result Curl(const std::string& client, const std::string& handler, const std::string& body) {
    NeedProgram("curl");
    const std::string certs = folder_.File("certs/"), own = certs + "client-" + client;
    const Arguments certificate =
        client.empty() ? Arguments() : Arguments{"--cert", own + ".pem", "--key", own + ".key"};
    return RunProgram(Arguments{"curl", "--silent", "--noproxy", "*", "--fail-with-body",
                                "--cacert", certs + "ca.pem", "--data-binary", body,
                                "https://" + hosts_[0] + "/call/" + handler} +
                      certificate);
  }
  Result Put(const std::string& data) {
    return Curl("writer", "blob.put", absl::StrCat(R"({"name":"a","data":")", data, "\"}"));
  }

  TempDir folder_;
  std::vector<std::string> hosts_;
  std::array<std::optional<Process>, 3> replicas_;
};

TEST_F(BlobStoreTest, WritesWithAMajority_AndRestoresAReplicaThatComesBack) {
  ASSERT_EQ(Put("first").status, 0);
  replicas_[2].reset();
  ASSERT_EQ(Put("second").status, 0);
  Start(2);
  ASSERT_TRUE(Restored(2, 0));

  // Only the replica that missed the write survives.
  replicas_[0].reset();
  replicas_[1].reset();
  Start(0);
  ASSERT_TRUE(Restored(0, 2));
  EXPECT_THAT(Curl("reader", "blob.get", "\"a\"").out, HasSubstr("second"));

  replicas_[2]->Signal(SIGTERM);
  EXPECT_EQ(replicas_[2]->Wait(seconds(30)), 0);
  EXPECT_THAT(replicas_[2]->err(), HasSubstr("end of the connection to https://" + hosts_[0]));
  const std::string error = Put("third").out;
  EXPECT_THAT(error, HasSubstr("no quorum"));
  EXPECT_THAT(error, HasSubstr(hosts_[1]));
  EXPECT_EQ(error.find(hosts_[1]), error.rfind(hosts_[1])) << error;
}

TEST_F(BlobStoreTest, StreamsALargeBlobPastAFrozenReplica) {
  constexpr StreamHandler<std::string, std::string, int64_t> kBlobUpload{HandlerId{3}};
  constexpr SingleHandler<std::string, StoredBlob> kReplicaRead{HandlerId{12}};
  const std::string certs = folder_.File("certs/");
  Manager client({.client = true,
                  .tls = {.certificate_file = certs + "operator-admin.pem",
                          .key_file = certs + "operator-admin.key",
                          .ca_file = certs + "ca.pem"},
                  .log = NullLog()});
  ASSERT_EQ(client.Start(), absl::OkStatus());
  const auto replica = [&](size_t i) { return client.Connection("https://" + hosts_[i]); };
  for (const std::string& host : hosts_)
    ASSERT_EQ(client.AddPeer("https://" + host), absl::OkStatus());
  auto upload =
      kBlobUpload.Open(replica(0), "large", {.timeout = seconds(120), .wait_for_ready = true})
          .value();
  // After the freeze there is more than the replica's window and backlog can take.
  std::string data;
  for (char fill = 'A'; fill < 'A' + 32; ++fill) {
    if (fill == 'C') {
      ASSERT_TRUE(replicas_[2]->Pause());
    }
    const std::string chunk(1 << 20, fill);
    ASSERT_EQ(upload.WriteBlocking(chunk), absl::OkStatus());
    data += chunk;
  }
  upload.CloseSend();
  const auto version = upload.ReadBlocking();
  ASSERT_EQ(version.status(), absl::OkStatus());
  EXPECT_TRUE(
      replicas_[0]->WaitForStderr(hosts_[2] + " has failed a request that a quorum", kLimit))
      << replicas_[0]->err();
  replicas_[2]->Resume();
  for (size_t i = 0; i < 3; ++i) {
    const StoredBlob blob =
        kReplicaRead.CallBlocking(replica(i), "large", {.wait_for_ready = true}).value();
    // The frozen replica has no part of it. It may have restored all of it after a new connection.
    if (i == 2 && blob.version == 0) continue;
    EXPECT_EQ(blob.version, *version);
    EXPECT_TRUE(blob.data == data) << i;
  }

  // No response could carry a larger blob, so it would also break each snapshot.
  auto larger = kBlobUpload.Open(replica(0), "larger", {.timeout = seconds(120)}).value();
  for (int i = 0; i < 33; ++i) larger.WriteBlocking(std::string(1 << 20, 'x')).IgnoreError();
  larger.CloseSend();
  EXPECT_THAT(larger.ReadBlocking().status().ToString(), HasSubstr("at most 32 MiB"));
}

TEST_F(BlobStoreTest, CurlHasTheRightsOfItsCertificate) {
  EXPECT_THAT(Curl("reader", "blob.get", "\"b\"").out, HasSubstr("no such blob"));
  for (const char* denied : {"blob.put", "replica.write"}) {
    EXPECT_THAT(Curl("reader", denied, "{}").out, HasSubstr(R"("code":"PERMISSION_DENIED")"));
  }
  const Result anonymous = Curl("", "blob.get", "\"b\"");
  EXPECT_NE(anonymous.status, 0);
  EXPECT_EQ(anonymous.out, "");
}

TEST(BlobStoreProgram, PrintsItsOwnVersion) {
  EXPECT_EQ(RunProgram({ProgramPath("example_blob_store"), "--version"}).out, "blob_store 1.0\n");
}

TEST_F(BlobStoreTest, HasItsPagesAndReloads_AndGridctlNamesItsHandlers) {
  const Names names;
  const std::string config = folder_.File("config.yaml");
  WriteFile(config, "admin: " + AddressOf(names.other));
  replicas_[0].reset();
  Start(0, {"--config", config});
  ASSERT_TRUE(
      WaitUntil([&] { return Http(names.other, "GET", "/readyz").ends_with("\r\nready\n"); }));
  ASSERT_TRUE(Restored(0, 1) && Restored(0, 2));
  EXPECT_THAT(Http(names.other, "GET", "/metrics"), HasSubstr("grid_"));
  EXPECT_THAT(Http(names.other, "GET", "/console"), HasSubstr("text/html"));

  const std::string certs = folder_.File("certs/");
  const Arguments as_operator = {
      "--remote",   "https://" + hosts_[0],       "--tls-ca",  certs + "ca.pem",
      "--tls-cert", certs + "operator-admin.pem", "--tls-key", certs + "operator-admin.key"};
  Process top(Arguments{kGridctl, "top"} + as_operator);
  EXPECT_TRUE(WaitUntil([&] {
    Put("text");
    return top.WaitForOutput("replica.write", std::chrono::milliseconds(200));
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
