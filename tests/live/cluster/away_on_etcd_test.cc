// Publishers do not take a full etcd, or deleted keys, for the end of a subscription.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>

#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/node.h"
#include "tests/directory/parsed_name.h"
#include "tests/live/etcd_process.h"
#include "tests/live/tools_fixture.h"

namespace grid::live::away_on_etcd_test {
namespace {

constexpr MessageType<int> kNote{"away.note"};
constexpr int kPoison = -1;

// The parameter says whether the subscriber is durable. Otherwise it is like an actor of Activation::OnCall.
class AwayOnEtcdTest : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    NeedProgram("curl");
    ASSERT_TRUE(
        WaitUntil([&] { return Post("kv/range", R"({"key":"AA=="})").contains("header"); }));
    ASSERT_EQ(host_.Start(), absl::OkStatus());
    ASSERT_EQ(sender_.Start(), absl::OkStatus());
    const auto handle = [this](const int& number) {
      if (number == kPoison) throw std::runtime_error("poison");
      handled_ = number;
    };
    const ActorOptions options{.on_exception = OnException::kStop, .only_on_call = !GetParam()};
    ASSERT_EQ(host_.actors()
                  .Start(N("shop/audit/1"), Hears(kNote, handle), options, asio::use_future)
                  .get()
                  .status(),
              absl::OkStatus());
    ASSERT_TRUE(WaitUntil([&] {
      return host_.manager().Connection(sender_.name()).state() == ConnectionState::kConnected;
    }));
    lasting_.emplace(NewPublisher());
    for (int number = 1; number <= 3; ++number)
      ASSERT_TRUE(WaitUntil(
          [&] { return lasting_->SendBlocking(kNote, number).ok() && handled_ == number; }));
  }

  std::string Post(const std::string& target, const std::string& body) const {
    return RunProgram({"curl", "-s", etcd_.url() + "/v3/" + target, "-d", body}).out;
  }
  grid::NodeOptions Member() const {
    grid::NodeOptions options{.local = Names().node, .directory = "etcd://" + etcd_.address()};
    options.start_timeout = kLimit;
    options.manager.log = NullLog();
    return options;
  }
  Publisher NewPublisher() {
    CallPolicy policy;
    policy.hand_over = std::chrono::milliseconds(200);
    return Publisher(
        sender_.actors().To(Selector::Under(*Path::Parse("shop")), Routing::All(), policy));
  }
  void AwaitRemoval() {
    ASSERT_TRUE(WaitUntil([&] {
      return sender_.directory()
          .Resolve(Selector::Under(*Path::Parse("shop")), kLimit, asio::use_future)
          .get()
          .value()
          .entries.empty();
    }));
  }

  const EtcdProcess etcd_;
  std::atomic<int> handled_{0};
  Node host_{Member()}, sender_{Member()};
  std::optional<Publisher> lasting_;
};

TEST_P(AwayOnEtcdTest, SubscriberThatFailsWhileEtcdIsFullIsStillExpected) {
  ASSERT_TRUE(Post("maintenance/alarm", R"({"action":"ACTIVATE","memberID":"1","alarm":"NOSPACE"})")
                  .contains("NOSPACE"));
  EXPECT_FALSE(lasting_->SendBlocking(kNote, kPoison).ok());
  AwaitRemoval();
  for (int number = 4; number < 8; ++number)
    EXPECT_FALSE(lasting_->SendBlocking(kNote, number).ok());
  if (GetParam()) {
    EXPECT_FALSE(NewPublisher().SendBlocking(kNote, 8).ok());
  }
}

TEST_P(AwayOnEtcdTest, SubscriberWhoseKeysWereDeletedStillGetsEachMessage) {
  Post("kv/deleterange", R"({"key":")" + internal::EtcdBase64("grid/shop/") + R"(","range_end":")" +
                             internal::EtcdBase64("grid/shop0") + R"("})");
  AwaitRemoval();
  for (int number = 4; number < 200; ++number) {
    ASSERT_EQ(lasting_->SendBlocking(kNote, number), absl::OkStatus());
    ASSERT_EQ(handled_, number);
  }
}

INSTANTIATE_TEST_SUITE_P(Lifetimes, AwayOnEtcdTest, ::testing::Bool());

}  // namespace
}  // namespace grid::live::away_on_etcd_test
