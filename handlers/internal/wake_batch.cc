#include "handlers/internal/wake_batch.h"

#include <algorithm>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/post.hpp>
#include <mutex>
#include <utility>
#include <vector>

namespace grid::internal {
namespace {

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
  std::vector<PostedList> posted;
  std::vector<boost::asio::io_context*> kept_running;
  std::vector<SleepingPlace> places;  // one for each word
};

WakeUps& ThreadWakeUps() {
  static thread_local WakeUps wake_ups;
  thread_batch.has_wake_ups = true;
  return wake_ups;
}

}  // namespace

void WakeBatch::Begin() { thread_batch.open = true; }

bool WakeBatch::IsOpen() { return thread_batch.open; }

void WakeBatch::End() {
  thread_batch.open = false;
  if (!thread_batch.has_wake_ups) return;
  WakeUps& wake_ups = ThreadWakeUps();
  thread_batch.has_wake_ups = false;
  for (const PostedList& list : wake_ups.posted) {
    PostedQueue::Start(std::allocate_shared<PostedQueue>(RecyclingAllocator<PostedQueue>(), list));
  }
  wake_ups.posted.clear();
  for (boost::asio::io_context* io : wake_ups.kept_running) io->get_executor().on_work_finished();
  wake_ups.kept_running.clear();
  for (const SleepingPlace& place : wake_ups.places) place.Wake();
  wake_ups.places.clear();
}

void WakeBatch::KeepRunning(boost::asio::io_context& io) {
  std::vector<boost::asio::io_context*>& kept = ThreadWakeUps().kept_running;
  if (std::ranges::contains(kept, &io)) return;
  kept.push_back(&io);
  io.get_executor().on_work_started();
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
