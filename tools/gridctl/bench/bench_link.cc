#include "tools/gridctl/bench/bench_link.h"

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <utility>

namespace grid::tools {

absl::StatusOr<std::unique_ptr<BenchLink>> BenchLink::Connect(const ClientFlags& flags) {
  auto link = std::unique_ptr<BenchLink>(new BenchLink);
  auto client =
      Client::Connect(flags, admin::DurationOr(flags.timeout_text, kDefaultTimeout), {&link->io()});
  if (!client.ok()) return client.status();
  link->client_ = *std::move(client);
  return link;
}

BenchLink::~BenchLink() {
  client_.reset();  // needs the thread until it is gone
  thread_.Stop();
  // What was never answered refers to the loop: it has to stay.
  if (loop_ != nullptr && !Finish({})) (void)loop_.release();
}

void BenchLink::Start(std::unique_ptr<BenchLoop> loop, BenchLoop::Window window) {
  loop_ = std::move(loop);
  boost::asio::post(io(), [this, window] { loop_->Start(window, [this] { done_.set_value(); }); });
}

void BenchLink::EndAt(BenchLoop::Clock::time_point end) {
  boost::asio::post(io(), [this, end] { loop_->EndAt(end); });
}

BenchCounts BenchLink::Counts() {
  return boost::asio::post(io(), boost::asio::use_future([this] { return loop_->counts(); })).get();
}

bool BenchLink::Finish(BenchLoop::Clock::time_point limit) {
  return finished_.wait_until(limit) == std::future_status::ready;
}

}  // namespace grid::tools
