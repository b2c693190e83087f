#include "grid/loop/wake_batch.h"

#include <boost/asio/post.hpp>
#include <iterator>
#include <utility>
#include <vector>

namespace grid::internal {
namespace {

using Sleepers = std::vector<std::shared_ptr<WakeBatch::Sleeper>>;

// Without a destructor, so that an event costs no more than two stores.
struct ThreadBatch {
  bool open = false;
  boost::asio::io_context* threads = nullptr;  // null: nothing waits
};
constinit thread_local ThreadBatch thread_batch;

Sleepers& ThreadSleepers() {
  static thread_local Sleepers sleepers;
  return sleepers;
}

void SendBatch() {
  boost::asio::io_context& threads = *std::exchange(thread_batch.threads, nullptr);
  Sleepers& sleepers = ThreadSleepers();
  if (sleepers.size() == 1) {
    WakeBatch::Sleeper& only = *sleepers.front();
    only.Schedule(std::move(sleepers.front()), /*inside=*/false);
  } else {
    Sleepers all(std::make_move_iterator(sleepers.begin()),
                 std::make_move_iterator(sleepers.end()));
    boost::asio::post(threads, [all = std::move(all)]() mutable {
      for (std::shared_ptr<WakeBatch::Sleeper>& one : all) {
        WakeBatch::Sleeper& sleeper = *one;
        sleeper.Schedule(std::move(one), /*inside=*/true);
      }
    });
  }
  sleepers.clear();
  threads.get_executor().on_work_finished();
}

}  // namespace

void WakeBatch::Begin() { thread_batch.open = true; }

void WakeBatch::End() {
  thread_batch.open = false;
  if (thread_batch.threads != nullptr) SendBatch();
}

void WakeBatch::Wake(boost::asio::io_context& threads, std::shared_ptr<Sleeper> sleeper) {
  if (!thread_batch.open) {
    Sleeper& now = *sleeper;
    return now.Schedule(std::move(sleeper), /*inside=*/false);
  }
  if (thread_batch.threads != nullptr && thread_batch.threads != &threads) SendBatch();
  // As outstanding work, the batch keeps an owner that joins the threads from destroying them.
  if (std::exchange(thread_batch.threads, &threads) == nullptr) {
    threads.get_executor().on_work_started();
  }
  ThreadSleepers().push_back(std::move(sleeper));
}

}  // namespace grid::internal
