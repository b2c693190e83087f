#include "grid/membership/internal/published_view.h"

#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <memory>
#include <string>

#include "grid/testing/probe.h"
#include "grid/testing/virtual_clock.h"

namespace grid {
namespace {

using View = absl::StatusOr<MembershipWatcher::ViewPtr>;

class PublishedViewTest : public ::testing::Test {
 protected:
  PublishedViewTest() { PublishLoad("0"); }

  void PublishLoad(const std::string& load) {
    members_->Publish({.members = {{.name = "b", .attributes = {{"load", load}}}}});
    testing::Drain(io_);
  }

  asio::io_context io_;
  std::shared_ptr<internal::PublishedView> members_ =
      std::make_shared<internal::PublishedView>(io_, /*max_watches=*/2);
};

TEST_F(PublishedViewTest, AWatchGetsTheNewestView) {
  auto watcher = members_->Watch();
  ASSERT_TRUE(watcher.ok());
  testing::Probe<View> first("first"), second("second"), third("third");
  watcher->Next(first.Handler());
  testing::Drain(io_);
  ASSERT_TRUE(first.done());
  EXPECT_EQ((*first.value())->number, 1u);
  PublishLoad("1");
  PublishLoad("2");
  watcher->Next(second.Handler());
  testing::Drain(io_);
  ASSERT_TRUE(second.done());
  EXPECT_EQ((*second.value())->number, 3u) << "a slow reader gets the last one only";
  EXPECT_EQ((*second.value())->Find("b")->Metric("load"), 2);

  watcher->Next(third.Handler());
  testing::Drain(io_);
  EXPECT_FALSE(third.done());
  testing::Probe<View> another("another");
  watcher->Next(another.Handler());
  testing::Drain(io_);
  EXPECT_EQ(another.value().status().code(), absl::StatusCode::kFailedPrecondition);
  watcher->Close();
  testing::Drain(io_);
  EXPECT_EQ(third.value().status().code(), absl::StatusCode::kCancelled);
}

TEST_F(PublishedViewTest, CancellingNextLosesNothing) {
  auto watcher = members_->Watch();
  testing::Probe<View> first("first"), second("second"), third("third");
  watcher->Next(first.Handler());
  testing::Drain(io_);
  asio::cancellation_signal cancel;
  watcher->Next(asio::bind_cancellation_slot(cancel.slot(), second.Handler()));
  testing::Drain(io_);
  cancel.emit(asio::cancellation_type::terminal);
  testing::Drain(io_);
  EXPECT_EQ(second.value().status().code(), absl::StatusCode::kCancelled);
  PublishLoad("1");
  watcher->Next(third.Handler());
  testing::Drain(io_);
  EXPECT_EQ((*third.value())->number, 2u);
}

TEST_F(PublishedViewTest, TheEndOfTheMembershipEndsItsWatches) {
  auto watcher = members_->Watch();
  testing::Probe<View> first("first"), second("second");
  watcher->Next(first.Handler());
  testing::Drain(io_);
  watcher->Next(second.Handler());
  testing::Drain(io_);
  members_->End(absl::CancelledError("the membership has ended"));
  members_.reset();
  testing::Drain(io_);
  EXPECT_EQ(second.value().status().code(), absl::StatusCode::kCancelled);
  // Without `io_`, which may be gone by now.
  EXPECT_EQ(watcher->Next(asio::use_future).get().status().code(), absl::StatusCode::kCancelled);
}

TEST_F(PublishedViewTest, WatchesAreBounded) {
  auto first = members_->Watch();
  auto second = members_->Watch();
  EXPECT_EQ(members_->Watch().status().code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(members_->watch_limit(), 1u);
  *first = MembershipWatcher();
  testing::Drain(io_);
  EXPECT_TRUE(members_->Watch().ok());
}

}  // namespace
}  // namespace grid
