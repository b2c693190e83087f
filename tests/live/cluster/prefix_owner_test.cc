// Two named clusters can't use one prefix in a real etcd.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/etcd_state_store.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/node.h"
#include "grid/node/io_thread.h"
#include "tests/directory/parsed_name.h"
#include "tests/live/etcd_process.h"
#include "tests/live/tools_fixture.h"

namespace grid::live::prefix_owner_test {
namespace {

using internal::EtcdBase64;
using ::testing::AllOf;
using ::testing::HasSubstr;

class PrefixOwnerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    NeedProgram("curl");
    ASSERT_TRUE(
        WaitUntil([&] { return Post("kv/range", R"({"key":"AA=="})").contains("header"); }));
  }
  void TearDown() override { thread_.Drain(); }

  std::string Post(const std::string& target, const std::string& body) const {
    return RunProgram({"curl", "-s", etcd_.url() + "/v3/" + target, "-d", body}).out;
  }
  grid::NodeOptions MemberOf(const std::string& cluster, const std::string& directory) const {
    grid::NodeOptions options{.local = Names().node, .directory = directory, .cluster = cluster};
    options.start_timeout = kLimit;
    options.manager.log = NullLog();
    return options;
  }
  std::string Directory() const { return "etcd://" + etcd_.address(); }
  std::shared_ptr<StateStore> Store(EtcdOptions options) {
    options.endpoints = {etcd_.url()};
    return MakeEtcdStateStore(std::move(options), thread_.io(), nullptr, NullLog()).value();
  }
  absl::Status Save(EtcdOptions options, const std::string& state) {
    return Store(std::move(options))->Save(N("r/k/a"), 1, state, asio::use_future).get();
  }
  std::string Load(EtcdOptions options) {
    const auto state = Store(std::move(options))->Load(N("r/k/a"), 1, asio::use_future).get();
    return state.ok() ? state->value_or("none") : state.status().ToString();
  }

  const EtcdProcess etcd_;
  internal::IoThread thread_;
};

TEST_F(PrefixOwnerTest, TheFirstNamedStoreTakesTheStates_UntilItsKeyIsDeleted) {
  ASSERT_EQ(Save({}, "7"), absl::OkStatus());
  EXPECT_EQ(Load({.cluster = "shop"}), "7");
  EXPECT_THAT(Load({.cluster = "staging"}),
              AllOf(HasSubstr("--etcd-prefix"), HasSubstr("grid/!cluster")));
  EXPECT_EQ(Save({.cluster = "staging"}, "8").code(), absl::StatusCode::kPermissionDenied);
  EXPECT_EQ(Load({}), "7");
  EXPECT_EQ(Load({.prefix = "grid/staging/", .cluster = "staging"}), "none");
  Post("kv/deleterange", R"({"key":")" + EtcdBase64("grid/!cluster") + R"("})");
  EXPECT_EQ(Load({.cluster = "renamed"}), "7");
}

TEST_F(PrefixOwnerTest, OfClustersThatBeginAtOnceOneGetsThePrefix) {
  std::vector<std::future<absl::Status>> saves;
  for (int i = 0; i < 8; ++i)
    saves.push_back(
        Store({.cluster = std::to_string(i)})->Save(N("r/k/a"), 1, "7", asio::use_future));
  int saved = 0;
  for (auto& save : saves) saved += save.get().ok() ? 1 : 0;
  EXPECT_EQ(saved, 1);
}

TEST_F(PrefixOwnerTest, AStoreWithoutANameHasThatOfItsProcess) {
  {
    Node shop(MemberOf("shop", "local"));
    ASSERT_EQ(shop.Start(), absl::OkStatus());
    ASSERT_EQ(Save({}, "7"), absl::OkStatus());
  }
  Node staging(MemberOf("staging", "local"));
  ASSERT_EQ(staging.Start(), absl::OkStatus());
  EXPECT_THAT(Load({}), HasSubstr("belongs to the cluster shop"));
  EXPECT_EQ(Load({.cluster = "shop"}), "7");
  Node third(MemberOf("third", "local"));
  ASSERT_EQ(third.Start(), absl::OkStatus());
  EXPECT_EQ(Load({}), "7") << "the members of this process have different names";
}

TEST_F(PrefixOwnerTest, AMemberOrAFlushOfAnotherClusterFails) {
  Node shop(MemberOf("shop", Directory()));
  ASSERT_EQ(shop.Start(), absl::OkStatus());
  const absl::Status refused = Node(MemberOf("staging", Directory())).Start();
  EXPECT_EQ(refused.code(), absl::StatusCode::kPermissionDenied) << refused;
  const auto flush = [&](const char* cluster) {
    return RunProgram(
        {kGridctl, "flush", "--confirm", "--directory", Directory(), "--cluster", cluster});
  };
  EXPECT_THAT(flush("staging").err, HasSubstr("belongs to the cluster shop"));
  EXPECT_EQ(Node(MemberOf("", Directory())).Start(), absl::OkStatus());
  EXPECT_EQ(flush("shop").status, 0);
  EXPECT_THAT(Load({.cluster = "staging"}), HasSubstr("belongs to the cluster shop"));
}

TEST_F(PrefixOwnerTest, UsersWithFewerRightsStillWork) {
  ASSERT_EQ(Save({}, "7"), absl::OkStatus());
  const auto add_user = [&](const std::string& name, const char* rights, const std::string& below) {
    Post("auth/role/add", absl::StrCat(R"({"name":")", name, R"("})"));
    Post("auth/role/grant", absl::StrCat(R"({"name":")", name, R"(","perm":{"permType":")", rights,
                                         R"(","key":")", EtcdBase64(below + "/"),
                                         R"(","range_end":")", EtcdBase64(below + "0"), R"("}})"));
    Post("auth/user/add", absl::StrCat(R"({"name":")", name, R"(","password":"secret"})"));
    Post("auth/user/grant", absl::StrCat(R"({"user":")", name, R"(","role":")", name, R"("})"));
    return [name](const char* cluster) {
      return EtcdOptions{.user = name, .password = "secret", .cluster = cluster};
    };
  };
  const auto root = add_user("root", "READWRITE", "grid"),
             reader = add_user("reader", "READ", "grid"),
             narrow = add_user("narrow", "READWRITE", "grid/!state");
  ASSERT_THAT(Post("auth/enable", "{}"), HasSubstr("header"));
  EXPECT_EQ(Load(reader("staging")), "7");
  EXPECT_EQ(Load(root("shop")), "7");
  EXPECT_EQ(Load(reader("shop")), "7");
  EXPECT_THAT(Load(reader("staging")), HasSubstr("belongs to the cluster shop"));
  EXPECT_EQ(Save(narrow("shop"), "8"), absl::OkStatus());
}

}  // namespace
}  // namespace grid::live::prefix_owner_test
