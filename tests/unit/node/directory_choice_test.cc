#include "grid/node/options/directory_choice.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/temp_dir.h"

namespace grid::internal {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using Kind = DirectoryChoice::Kind;

TEST(DirectoryChoiceTest, SayWhereItIs) {
  EXPECT_EQ(ChooseDirectory({})->kind, Kind::kHosted);
  EXPECT_EQ(ChooseDirectory({.directory = "none"})->kind, Kind::kNone);
  EXPECT_EQ(ChooseDirectory({.directory = "local"})->kind, Kind::kLocal);
  EXPECT_EQ(ChooseDirectory({.directory = "hosted"})->kind, Kind::kHosted);
  EXPECT_EQ(ChooseDirectory({.directory = "hosted"})->host, "");
  EXPECT_EQ(ChooseDirectory({.directory = "hosted:http://a:1"})->host, "http://a:1");
  const auto etcd = ChooseDirectory({.directory = "etcd://a:1,[::1]:2"});
  ASSERT_TRUE(etcd.ok()) << etcd.status();
  EXPECT_EQ(etcd->kind, Kind::kEtcd);
  EXPECT_THAT(etcd->etcd.endpoints, ElementsAre("http://a:1", "http://[::1]:2"));
  EXPECT_EQ(etcd->etcd.prefix, "grid/");
  EXPECT_EQ(etcd->etcd.max_answer_bytes, EtcdOptions().max_answer_bytes);
  EXPECT_EQ(
      ChooseDirectory({.directory = "etcd://a:1", .max_answer_bytes = 4096})->etcd.max_answer_bytes,
      4096u);
  const auto tls = ChooseDirectory({.directory = "etcds://a:1,b:2", .etcd_ca = "ca"});
  ASSERT_TRUE(tls.ok()) << tls.status();
  EXPECT_EQ(tls->kind, Kind::kEtcd);
  EXPECT_THAT(tls->etcd.endpoints, ElementsAre("https://a:1", "https://b:2"));
  EXPECT_EQ(tls->etcd.ca_file, "ca");
}

TEST(DirectoryChoiceTest, AsPeopleTypeThem) {
  EXPECT_THAT(ChooseDirectory({.directory = "etcd://a:1/, b:2"})->etcd.endpoints,
              ElementsAre("http://a:1", "http://b:2"));
  const auto host = [](NodeOptions options) {
    options.directory = "hosted:A:1";
    return ChooseDirectory(options)->host;
  };
  EXPECT_EQ(host({}), "http://a:1");
  EXPECT_EQ(host({.local = "HTTPS://b:1"}), "https://a:1");
  EXPECT_EQ(host({.tls_ca = "ca"}), "https://a:1");
  EXPECT_EQ(host({.local = "b:1", .tls_ca = "ca"}), "http://a:1");
}

TEST(DirectoryChoiceTest, KnowWhatAClientCanUse) {
  EXPECT_TRUE(IsEtcd({.directory = "etcd://a:1"}));
  EXPECT_TRUE(IsEtcd({.directory = "etcds://a:1"}));
  for (const char* text : {"", "none", "local", "hosted", "hosted:http://a:1", "etcd:http://a:1"}) {
    EXPECT_FALSE(IsEtcd({.directory = text})) << text;
  }
}

TEST(DirectoryChoiceTest, APasswordInUtf16IsNamedAsThat) {
  const test::TempDir dir;
  std::ofstream(dir.File("password")) << std::string("\xFF\xFEs\0", 4);
  const auto etcd = ChooseDirectory(
      {.directory = "etcd://a:1", .etcd_user = "root", .etcd_password_file = dir.File("password")});
  EXPECT_THAT(etcd.status().ToString(), EndsWith("is text in UTF-16; save it as UTF-8"));
}

TEST(DirectoryChoiceTest, ReadThePassword) {
  const test::TempDir dir;
  std::ofstream(dir.File("password")) << "secret\n";
  const auto etcd = ChooseDirectory({.directory = "etcd://a:1",
                                     .etcd_user = "root",
                                     .etcd_password_file = dir.File("password"),
                                     .etcd_prefix = "mine/"});
  ASSERT_TRUE(etcd.ok()) << etcd.status();
  EXPECT_EQ(etcd->etcd.password, "secret");
  EXPECT_EQ(etcd->etcd.prefix, "mine/");
}

std::string WhyNot(const NodeOptions& flags) {
  const absl::Status status = ChooseDirectory(flags).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  return std::string(status.message());
}

TEST(DirectoryChoiceTest, NameWhatIsWrong) {
  for (const char* text : {"zookeeper", "etcd:http://a:1", "localhost", "http://a:1"}) {
    EXPECT_THAT(WhyNot({.directory = text}), HasSubstr(std::string("NodeOptions::directory ") +
                                                       text + ": not local, hosted, hosted:URL, "));
  }
  EXPECT_THAT(WhyNot({.directory = "hosted:here"}),
              HasSubstr("NodeOptions::directory hosted:here: host"));
  for (const char* address : {"", "a", "a:", "a:x", "a:0", "a:1/v3", "http://a:1", "[::80]"}) {
    EXPECT_THAT(WhyNot({.directory = std::string("etcd://b:1,") + address}),
                EndsWith(std::string(": \"") + address + "\" is not HOST:PORT"));
  }
  EXPECT_THAT(WhyNot({.directory = "etcd://u:p@a:1"}),
              HasSubstr("(hidden)@a:1: a login belongs in"));
  EXPECT_THAT(WhyNot({.directory = "etcd://"}), HasSubstr("\"\" is not HOST:PORT"));
  EXPECT_THAT(WhyNot({.directory = "etcd://a:1", .etcd_user = "root"}),
              HasSubstr("NodeOptions::etcd_user and NodeOptions::etcd_password_file"));
  EXPECT_THAT(
      WhyNot(
          {.directory = "etcd://a:1", .etcd_user = "root", .etcd_password_file = "/no/such/file"}),
      HasSubstr("NodeOptions::etcd_password_file"));
  EXPECT_THAT(WhyNot({.directory = "etcds://a:1", .etcd_cert = "c"}),
              HasSubstr("NodeOptions::etcd_key"));
}

// Rather than do without what was asked for.
TEST(DirectoryChoiceTest, NameWhatNothingWouldLookAt) {
  using Flag = std::pair<const char*, std::string NodeOptions::*>;
  const Flag any[] = {{"NodeOptions::etcd_user", &NodeOptions::etcd_user},
                      {"NodeOptions::etcd_password_file", &NodeOptions::etcd_password_file},
                      {"NodeOptions::etcd_prefix", &NodeOptions::etcd_prefix}};
  const Flag tls[] = {{"NodeOptions::etcd_ca", &NodeOptions::etcd_ca},
                      {"NodeOptions::etcd_cert", &NodeOptions::etcd_cert},
                      {"NodeOptions::etcd_key", &NodeOptions::etcd_key}};
  const auto with = [](const char* directory, std::string NodeOptions::*flag) {
    NodeOptions flags{.directory = directory};
    flags.*flag = "x";
    return flags;
  };
  for (const char* directory : {"", "none", "local", "hosted", "hosted:http://a:1"}) {
    for (const auto& [name, flag] : any) {
      EXPECT_EQ(WhyNot(with(directory, flag)),
                std::string(name) +
                    ": needs NodeOptions::directory etcd://HOST:PORT,... or etcds://HOST:PORT,...");
    }
  }
  for (const char* directory : {"", "none", "local", "hosted", "hosted:http://a:1", "etcd://a:1"}) {
    for (const auto& [name, flag] : tls) {
      EXPECT_EQ(WhyNot(with(directory, flag)),
                std::string(name) + ": needs NodeOptions::directory etcds://HOST:PORT,...");
    }
  }
}

}  // namespace
}  // namespace grid::internal
