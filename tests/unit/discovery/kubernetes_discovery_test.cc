#include "grid/discovery/internal/sources.h"

#include <gmock/gmock.h>

#include "absl/strings/str_split.h"
#include "tests/unit/discovery/recorded_server.h"

namespace grid::internal {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

class KubernetesDiscoveryTest : public RecordedServerTest {
 protected:
  void Begin(const std::string& seed = "kubernetes://shop/grid") {
    Start(MakeKubernetesDiscovery(*ParseDiscoverySeed(seed), Api()));
  }
  void ListBothPages() {
    Respond("limit=", 200, Recorded("kubernetes/page1.json"));
    Respond("continue=eyJ2", 200, Recorded("kubernetes/page2.json"));
  }
  void List(const std::string& slices) {
    Respond("limit=", 200, R"({"metadata":{"resourceVersion":"9"},"items":[)" + slices + "]}");
  }
};

TEST_F(KubernetesDiscoveryTest, ListsAllPagesWithEndpointsThatAreNotReady) {
  Begin();
  ListBothPages();
  EXPECT_EQ(Addresses(), "10.77.0.10:7420 10.77.0.11:7420 10.77.0.12:7420");
  EXPECT_EQ(endpoints_.at(1), (Endpoint{.host = "grid-1.grid.shop.svc",
                                        .port = 7420,
                                        .address = "10.77.0.11",
                                        .service_name = "grid.shop.svc",
                                        .zone = "a"}));
  EXPECT_NE(Open("resourceVersion=211"), nullptr);
}

TEST_F(KubernetesDiscoveryTest, FollowsEventsAndResumesAtTheBookmark) {
  Begin();
  Respond("limit=", 200, Recorded("kubernetes/empty.json"));
  EXPECT_EQ(Addresses() + error_, "");
  std::vector<std::string> seen;
  const std::string events = Recorded("kubernetes/watch.jsonl");
  for (const absl::string_view line : absl::StrSplit(events, '\n', absl::SkipEmpty())) {
    Stream(Open("resourceVersion=204"), absl::StrCat(line, "\n"));
    seen.push_back(std::to_string(endpoints_.size()));
  }
  EXPECT_EQ(absl::StrJoin(seen, " "), "1 2 3 2 2 2");
  Respond("watch=", 200, "");
  RunFor(seconds(1));
  EXPECT_NE(Open("resourceVersion=212"), nullptr);
}

TEST_F(KubernetesDiscoveryTest, ListsAgainAfterAnExpiredVersionOrASilentWatch) {
  Begin();
  for (const auto& [code, body] : {std::pair(200, Recorded("kubernetes/gone.jsonl")),
                                   std::pair(410, std::string()), std::pair(200, std::string())}) {
    ListBothPages();
    Respond("watch=", code, body);
    RunFor(seconds(5));
    EXPECT_EQ(error_, "");
  }
  Respond("limit=", 200, Recorded("kubernetes/empty.json"));
  EXPECT_EQ(Addresses(), "") << "a slice that was deleted meanwhile";
  EXPECT_LE(Open("watch=")->request.limit, seconds(60));
}

TEST_F(KubernetesDiscoveryTest, ReportsRefusalsAndReadsARotatedToken) {
  Begin();
  Respond("limit=", 403, Recorded("kubernetes/forbidden.json"));
  EXPECT_THAT(error_, HasSubstr("HTTP 403: endpointslices.discovery.k8s.io is forbidden"));
  RunFor(seconds(1));
  ListBothPages();
  SetToken("second");
  Respond("watch=", 401, Recorded("kubernetes/unauthorized.json"));
  EXPECT_EQ(error_, "HTTP 401: Unauthorized");
  RunFor(seconds(1));
  EXPECT_EQ(Open("limit=")->request.authorization, "Bearer second");
}

TEST_F(KubernetesDiscoveryTest, HeedsRetryAfter) {
  Begin();
  Respond("limit=", 429, "Too many requests, please try again later.\n", {{"Retry-After", "8"}});
  RunFor(std::chrono::milliseconds(7'999));
  EXPECT_EQ(Open("limit="), nullptr);
  RunFor(seconds(3));
  EXPECT_NE(Open("limit="), nullptr);
}

TEST_F(KubernetesDiscoveryTest, PrefersALivePodToATerminatingOneAtItsAddress) {
  const auto slice = [](const char* name, const char* conditions) {
    return absl::StrCat(R"({"metadata":{"name":")", name,
                        R"("},"ports":[{"port":1}],"endpoints":[)",
                        R"({"addresses":["10.0.0.1"],"hostname":")", name, R"(","conditions":)",
                        conditions, "},{},null]}");
  };
  Begin();
  List(slice("a", R"({"terminating":true})") + "," + slice("b", "null") + "," +
       slice("c", R"({"terminating":true})"));
  ASSERT_EQ(endpoints_.size(), 1u);
  EXPECT_EQ(endpoints_[0].host, "b.grid.shop.svc");
}

TEST_F(KubernetesDiscoveryTest, ChoosesAmongSeveralPortsOrSaysThatItCannot) {
  for (const auto& [port, expected] :
       {std::pair(":rpc", "10.0.0.1:2"), std::pair(":9", "10.0.0.1:9"),
        std::pair("", "it has no port named grid")}) {
    Begin(absl::StrCat("kubernetes://shop/grid", port));
    List(R"({"ports":[{"name":"admin","port":1},{"name":"rpc","port":2},{}],
             "endpoints":[{"addresses":["10.0.0.1"]}]})");
    EXPECT_THAT(error_.empty() ? Addresses() : error_, HasSubstr(expected));
    source_->Stop();
  }
}

TEST(DiscoverySeedTest, RefusesNamesThatWouldChangeTheRequest) {
  for (const char* seed : {"kubernetes://shop", "kubernetes://shop/", "kubernetes://../grid",
                           "kubernetes://shop/grid&x=1", "kubernetes://shop/grid:70000",
                           "consul://agent/grid", "consul://agent:8500", "consul://agent:8500/a/b",
                           "consul://agent:8500/a b", "srv://name:1", "dns://name"}) {
    EXPECT_THAT(std::string(ParseDiscoverySeed(seed).status().message()), HasSubstr(seed));
  }
  EXPECT_EQ(ParseDiscoverySeed("dns://Grid.svc.:7420")->name, "grid.svc.");
}

TEST_F(KubernetesDiscoveryTest, TellsPodsAtOneAddressApartByPort) {
  const auto slice = [](const char* name, int port) {
    return absl::StrCat(R"({"metadata":{"name":")", name, R"("},"ports":[{"port":)", port,
                        R"(}],"endpoints":[{"addresses":["10.0.0.1"]}]})");
  };
  Begin();
  List(slice("a", 1) + "," + slice("b", 2));
  ASSERT_EQ(endpoints_.size(), 2u);
  EXPECT_EQ(endpoints_[0].port, 1);
  EXPECT_EQ(endpoints_[1].port, 2);
}

}  // namespace
}  // namespace grid::internal
