// IoThread: an io_context, and the one thread that runs it.
//
//   IoThread thread;
//   auto names = MakeEtcdDirectory(etcd, {.io = &thread.io(), .member = "http://a:1"});
//
// The destructor drops functions that still wait there. No other thread may use the io_context by
// then.
#ifndef GRID_GRID_NODE_IO_THREAD_H_
#define GRID_GRID_NODE_IO_THREAD_H_

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <memory>
#include <thread>

#include "handlers/internal/resources.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {

class IoThread {
 public:
  enum class Begin { kNow, kLater };

  explicit IoThread(Begin begin = Begin::kNow) : work_(io_.get_executor()) {
    if (begin == Begin::kNow) Start();
  }
  ~IoThread() {
    Stop();
    shared_io_->shutdown();
  }
  IoThread(const IoThread&) = delete;
  IoThread& operator=(const IoThread&) = delete;

  boost::asio::io_context& io() { return io_; }
  // For the holder of a strand that may outlive this object. It must post nothing by then.
  std::shared_ptr<boost::asio::io_context> shared_io() const { return shared_io_; }
  void Start() {
    thread_ = NamedThread("grid-control", [this] { KeepRunning([this] { io_.run(); }); });
  }
  bool started() const { return thread_.joinable(); }
  // Nothing runs there afterwards. Idempotent; not from that thread.
  void Stop() {
    io_.stop();
    if (thread_.joinable()) thread_.join();
  }
  // As Stop, but the thread first runs the posted functions, and those that they post. It waits for
  // no timer or socket, and abandons a chain of more than 1,000 posts, which may be endless.
  void Drain() {
    StopAfterRounds(1000);
    if (thread_.joinable()) thread_.join();
  }

 private:
  void StopAfterRounds(int left) {
    if (left == 0) return io_.stop();
    boost::asio::post(io_, [this, left] { StopAfterRounds(left - 1); });
  }

  struct Context : boost::asio::io_context {
    Context() : io_context(1) {}
    using io_context::shutdown;  // drops the waiting functions, which may own the context
  };

  const std::shared_ptr<Context> shared_io_ = std::make_shared<Context>();
  boost::asio::io_context& io_ = *shared_io_;
  const boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
  std::thread thread_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_IO_THREAD_H_
