#include "grid/base/host_url.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

namespace grid {
namespace {

TEST(ParseHostUrl, NameAndPort) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl("http://node-1.example:9000");
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_FALSE(url->tls);
  EXPECT_EQ(url->host, "node-1.example");
  EXPECT_EQ(url->port, 9000);
  EXPECT_EQ(url->authority, "node-1.example:9000");
}

TEST(ParseHostUrl, WithoutPort_TakesTheSchemesOwn) {
  EXPECT_EQ(ParseHostUrl("http://a")->port, 80);
  EXPECT_EQ(ParseHostUrl("https://a")->port, 443);
  EXPECT_TRUE(ParseHostUrl("https://a")->tls);
  EXPECT_EQ(ParseHostUrl("https://a")->authority, "a");
}

TEST(ParseHostUrl, Ipv6_LosesItsBracketsButNotInTheAuthority) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl("https://[::1]:9000");
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_EQ(url->host, "::1");
  EXPECT_EQ(url->port, 9000);
  EXPECT_EQ(url->authority, "[::1]:9000");
}

TEST(ParseHostUrl, SchemeInCapitals_IsTheSame) { EXPECT_TRUE(ParseHostUrl("HTTPS://a:1")->tls); }

TEST(ParseHostUrl, OneSlashAtTheEnd_IsLetThrough) {
  ASSERT_TRUE(ParseHostUrl("http://a:1/").ok());
  EXPECT_EQ(ParseHostUrl("http://a:1/")->authority, "a:1");
}

TEST(ParseHostUrl, Zone_IsOfTheAddressButNotOfTheAuthority) {
  for (const char* text : {"http://[fe80::1%25eth0]:1", "http://[fe80::1%eth0]:1"}) {
    const absl::StatusOr<HostUrl> url = ParseHostUrl(text);
    ASSERT_TRUE(url.ok()) << url.status();
    EXPECT_EQ(url->host, "fe80::1%eth0");
    EXPECT_EQ(url->authority, "[fe80::1]:1");
    EXPECT_EQ(url->name, "http://[fe80::1%eth0]:1");
  }
}

class Spelling : public ::testing::TestWithParam<std::pair<const char*, const char*>> {};

TEST_P(Spelling, IsOneNameForOneHost) {
  const absl::StatusOr<std::string> name = HostName(GetParam().first);
  ASSERT_TRUE(name.ok()) << name.status();
  EXPECT_EQ(*name, GetParam().second);
  EXPECT_EQ(HostName(*name).value_or(""), *name);
}

INSTANTIATE_TEST_SUITE_P(, Spelling,
                         ::testing::Values(std::pair("http://node1:7420", "http://node1:7420"),
                                           std::pair("http://Node1:7420/", "http://node1:7420"),
                                           std::pair("HTTP://node1.:7420", "http://node1:7420"),
                                           std::pair("node1:7420", "http://node1:7420"),
                                           std::pair("10.0.0.1:7420/", "http://10.0.0.1:7420"),
                                           std::pair("http://node1:80", "http://node1"),
                                           std::pair("https://node1:443/", "https://node1"),
                                           std::pair("https://node1:80", "https://node1:80"),
                                           std::pair("http://[0:0::1]:7420", "http://[::1]:7420"),
                                           std::pair("[::1]:7420", "http://[::1]:7420")));

TEST(NormalName, OfAClient_StaysAsItIs) {
  EXPECT_EQ(NormalName("Console-1"), "Console-1");
  EXPECT_EQ(NormalName("HTTP://Node1/"), "http://node1");
}

class BadHostUrl : public ::testing::TestWithParam<std::pair<const char*, const char*>> {};

TEST_P(BadHostUrl, IsRefusedAndSaysWhy) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(GetParam().first);
  ASSERT_FALSE(url.ok());
  EXPECT_EQ(url.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_NE(url.status().ToString().find(GetParam().second), std::string::npos) << url.status();
}

INSTANTIATE_TEST_SUITE_P(
    , BadHostUrl,
    ::testing::Values(
        std::pair("", "not a URL"), std::pair("a:9000", "not a URL"),
        std::pair("10.0.0.1:9000", "not a URL"), std::pair("ftp://a", "scheme"),
        std::pair("http:a", "not a URL"), std::pair("http://a/b", "path"),
        std::pair("http://a?b=c", "query"), std::pair("http://a#b", "fragment"),
        std::pair("http://user@a", "user name"), std::pair("http://u:p@a", "user name"),
        std::pair("http://", "host is missing"), std::pair("http://:9000", "host is missing"),
        std::pair("http://a:0", "1..65535"), std::pair("http://a:65536", "1..65535"),
        std::pair("http://a:", "1..65535"), std::pair("http://a:9x", "the port"),
        std::pair("http://a b", "invalid character"), std::pair("http://[::1", "IPv6"),
        std::pair("http://a%20b", "invalid character"), std::pair("http://[v1.x]", "IPv6"),
        std::pair("http://[", "IPv6"), std::pair("http://::1", "brackets")));

TEST(ParseHostUrl, NullCharacterBehindAnAddress_IsRefused) {
  EXPECT_FALSE(ParseHostUrl({"http://[::1\0x]", 14}).ok());
}

TEST(ParseListenAddress, HostsAndPorts) {
  EXPECT_EQ(ParseListenAddress("127.0.0.1:9000")->host, "127.0.0.1");
  EXPECT_EQ(ParseListenAddress("127.0.0.1:9000")->port, 9000);
  EXPECT_EQ(ParseListenAddress("[::1]:0")->host, "::1");
  EXPECT_EQ(ParseListenAddress("[::1]:0")->port, 0);
  EXPECT_EQ(ParseListenAddress(":9000")->host, "");
}

TEST(ParseListenAddress, Malformed_IsRefused) {
  for (const char* text :
       {"", "9000", "a:", "a:65536", "a:-1", "a: 1", "::1:9000", "[::1:9000", "[]:1"}) {
    EXPECT_EQ(ParseListenAddress(text).status().code(), absl::StatusCode::kInvalidArgument) << text;
  }
}

}  // namespace
}  // namespace grid
