#include "handlers/internal/wake_batch.h"

#include <algorithm>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/post.hpp>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

namespace grid::internal {
namespace {

using Sleepers = std::vector<std::shared_ptr<WakeBatch::Sleeper>>;
using Posted = WakeBatch::Posted;

// The functions of one batch for one io_context.
struct PostedList {
  boost::asio::io_context* io;
  Posted* first;
  Posted* last;
};

// Such a list while it runs. Thread-safe.
class PostedQueue {
 public:
  explicit PostedQueue(const PostedList& list) : io_(*list.io), first_(list.first) {}
  ~PostedQueue() {
    while (first_ != nullptr) delete std::exchange(first_, first_->next);
  }

  static void Start(std::shared_ptr<PostedQueue> self) {
    boost::asio::io_context& io = self->io_;
    boost::asio::post(io, boost::asio::bind_allocator(RecyclingAllocator<void>(),
                                                      [self = std::move(self)] { Run(self); }));
  }

 private:
  // Before its first function, each run posts another run. That one takes over the rest if the
  // function blocks, throws or stops the io_context, and shares the work if there are more threads.
  static void Run(const std::shared_ptr<PostedQueue>& self) {
    for (bool first = true; first || !self->io_.stopped(); first = false) {
      const std::unique_ptr<Posted> posted = self->Pop();
      if (posted == nullptr) return;
      if (first && posted->next != nullptr) Start(self);
      posted->Run();
    }
  }

  std::unique_ptr<Posted> Pop() {
    const std::lock_guard lock(mutex_);
    if (first_ == nullptr) return nullptr;
    return std::unique_ptr<Posted>(std::exchange(first_, first_->next));
  }

  boost::asio::io_context& io_;
  std::mutex mutex_;
  Posted* first_;
};

// Without a destructor, so that an event that wakes no thread costs no more than two stores.
struct ThreadBatch {
  bool open = false;
  bool has_wake_ups = false;
};
constinit thread_local ThreadBatch thread_batch;

struct WakeUps {
  boost::asio::io_context* threads = nullptr;  // of the sleepers; null: there are none
  Sleepers sleepers;
  std::vector<PostedList> posted;
  std::vector<SleepingPlace> places;  // one for each word
};

WakeUps& ThreadWakeUps() {
  static thread_local WakeUps wake_ups;
  thread_batch.has_wake_ups = true;
  return wake_ups;
}

void SendSleepers(WakeUps& wake_ups) {
  boost::asio::io_context& threads = *std::exchange(wake_ups.threads, nullptr);
  Sleepers& sleepers = wake_ups.sleepers;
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

bool WakeBatch::IsOpen() { return thread_batch.open; }

void WakeBatch::End() {
  thread_batch.open = false;
  if (!thread_batch.has_wake_ups) return;
  WakeUps& wake_ups = ThreadWakeUps();
  thread_batch.has_wake_ups = false;
  if (wake_ups.threads != nullptr) SendSleepers(wake_ups);
  for (const PostedList& list : wake_ups.posted) {
    PostedQueue::Start(std::allocate_shared<PostedQueue>(RecyclingAllocator<PostedQueue>(), list));
  }
  wake_ups.posted.clear();
  for (const SleepingPlace& place : wake_ups.places) place.Wake();
  wake_ups.places.clear();
}

void WakeBatch::Wake(boost::asio::io_context& threads, std::shared_ptr<Sleeper> sleeper) {
  if (!thread_batch.open) {
    Sleeper& now = *sleeper;
    return now.Schedule(std::move(sleeper), /*inside=*/false);
  }
  WakeUps& wake_ups = ThreadWakeUps();
  if (wake_ups.threads != nullptr && wake_ups.threads != &threads) SendSleepers(wake_ups);
  // As outstanding work, the batch keeps an owner that joins the threads from destroying them.
  if (std::exchange(wake_ups.threads, &threads) == nullptr) {
    threads.get_executor().on_work_started();
  }
  wake_ups.sleepers.push_back(std::move(sleeper));
}

void WakeBatch::Wake(SleepingPlace place) {
  if (!thread_batch.open) return place.Wake();
  std::vector<SleepingPlace>& places = ThreadWakeUps().places;
  const auto same = std::find_if(places.begin(), places.end(),
                                 [&](const SleepingPlace& one) { return one.word == place.word; });
  if (same == places.end()) return places.push_back(place);
  same->bits |= place.bits;
}

void WakeBatch::Add(boost::asio::io_context& io, std::unique_ptr<Posted> posted) {
  std::vector<PostedList>& lists = ThreadWakeUps().posted;
  const auto list = std::find_if(lists.begin(), lists.end(),
                                 [&](const PostedList& one) { return one.io == &io; });
  if (list == lists.end()) {
    lists.push_back({&io, posted.get(), posted.get()});
  } else {
    std::exchange(list->last, posted.get())->next = posted.get();
  }
  static_cast<void>(posted.release());
}

}  // namespace grid::internal
