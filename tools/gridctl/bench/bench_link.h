// BenchLink: one connection of `gridctl bench`, with a thread and a loop of its own, so that nothing
// is handed between threads.
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_LINK_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_LINK_H_

#include <boost/asio/io_context.hpp>
#include <future>
#include <memory>

#include "absl/status/statusor.h"
#include "grid/node/io_thread.h"
#include "tools/gridctl/bench/bench_loop.h"
#include "tools/gridctl/client.h"

namespace grid::tools {

class BenchLink {
 public:
  // Throws where the system gives no more threads or files.
  static absl::StatusOr<std::unique_ptr<BenchLink>> Connect(const ClientFlags& flags);
  ~BenchLink();

  boost::asio::io_context& io() { return thread_.io(); }
  Client& client() { return *client_; }
  Connection& peer() { return client_->peer(); }

  void Start(std::unique_ptr<BenchLoop> loop, BenchLoop::Window window);
  void EndAt(BenchLoop::Clock::time_point end);
  // So far.
  BenchCounts Counts();
  // Waits until nothing is in flight any more; false if something still is at `limit`.
  bool Finish(BenchLoop::Clock::time_point limit);

 private:
  BenchLink() = default;

  internal::IoThread thread_;
  std::shared_ptr<Client> client_;
  std::unique_ptr<BenchLoop> loop_;
  std::promise<void> done_;
  std::future<void> finished_ = done_.get_future();
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_LINK_H_
