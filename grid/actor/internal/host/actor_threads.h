// ActorThreads: the threads that the actors of a system run on, unless it has none of its own.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_THREADS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_THREADS_H_

#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "handlers/internal/resources.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {

class ActorThreads {
 public:
  // `count` threads; 0: none, what is posted runs on `control`. -1: one for each usable core.
  ActorThreads(boost::asio::io_context& control, int count) : control_(control) {
    if (count < 0) count = static_cast<int>(Resources().Cores());
    if (count == 0) return;
    own_ = std::make_shared<boost::asio::io_context>(count);
    work_.emplace(own_->get_executor());
    status_ = CreateThreads([&] {
      for (int i = 0; i < count; ++i) {
        threads_.push_back(
            NamedThread("grid-actor", [this] { KeepRunning([this] { own_->run(); }); }));
      }
    });
  }
  ~ActorThreads() {
    Join();
    if (own_ == nullptr) return;
    // A late wake-up of an ended actor would keep that actor alive, and with it the io_context.
    own_->restart();
    KeepRunning([this] { own_->poll(); });
  }
  ActorThreads(const ActorThreads&) = delete;
  ActorThreads& operator=(const ActorThreads&) = delete;

  // An error if the system has refused one of the threads.
  const absl::Status& status() const { return status_; }
  boost::asio::io_context& io() { return own_ != nullptr ? *own_ : control_; }
  // Null if there are no threads.
  const std::shared_ptr<boost::asio::io_context>& own_io() const { return own_; }
  // Whether a thread has come to anything new since the last call. False: handlers keep all busy.
  bool Respond() {
    if (asked_.exchange(true)) return false;
    boost::asio::post(io(), [this] { asked_ = false; });
    return true;
  }
  // Returns when what was posted has run, and what that has posted. Not on one of them. Idempotent.
  void Join() {
    work_.reset();
    for (std::thread& thread : threads_) thread.join();
    threads_.clear();
  }

 private:
  boost::asio::io_context& control_;
  std::shared_ptr<boost::asio::io_context> own_;
  std::optional<boost::asio::executor_work_guard<boost::asio::io_context::executor_type>> work_;
  std::vector<std::thread> threads_;
  absl::Status status_;
  std::atomic<bool> asked_{false};  // what Respond has posted has not run yet
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_THREADS_H_
