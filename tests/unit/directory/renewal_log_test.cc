// What is logged when the directory does not answer.
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>

#include "grid/testing/capture_log.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/local_directory.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr char kLine[] = "can't renew the directory lease";

// Members that start together wait for each other: that is no fault, unless it lasts.
TEST(RenewalLogTest, TheFirstFailuresAreQuiet_AndLaterOnesAreToldOnce) {
  const auto clock = std::make_shared<testing::VirtualClock>();
  const auto log = std::make_shared<testing::CaptureLog>(clock);
  boost::asio::io_context io;
  LocalDirectory table({.io = &io, .lease = seconds(5), .clock = clock});
  table.SetReachable("a", false);
  DirectoryOptions options;
  options.io = &io;
  options.member = "a";
  options.lease = seconds(5);
  options.clock = clock;
  options.log = log;
  options.seed = 1;
  auto directory = table.Join(options);
  ASSERT_TRUE(directory.ok()) << directory.status();
  testing::RunFor(io, *clock, milliseconds(400));
  EXPECT_EQ(log->Count(kLine), 0u);
  testing::RunFor(io, *clock, seconds(10));
  EXPECT_EQ(log->Count(kLine), 1u);
  table.SetReachable("a", true);
  testing::RunFor(io, *clock, seconds(2));
  EXPECT_EQ((*directory)->Stats().ready, 1u);

  table.SetReachable("a", false);
  testing::RunFor(io, *clock, milliseconds(2500));
  EXPECT_EQ(log->Count(kLine), 2u) << "now it is a fault at once";
  directory->reset();
  testing::Drain(io);
}

}  // namespace
}  // namespace grid
