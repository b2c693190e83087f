#include "handlers/background.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/standard_error.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// Lives as long as the process.
class Background {
 public:
  void Run(absl::AnyInvocable<void()> function, bool may_run_here) {
    std::unique_lock lock(mutex_);
    const bool needs_thread = idle_ <= waiting_.size() && threads_ < max_threads_;
    if (needs_thread && CreateThreads([this] {
                          NamedThread("grid-background", [this] { Work(); }).detach();
                        }).ok()) {
      ++threads_;
    } else if (needs_thread && may_run_here) {
      lock.unlock();
      return RunCallback(nullptr, function);
    }
    // Without a new thread, the function waits for an existing or a later one.
    waiting_.push_back(std::move(function));
    const bool stranded = threads_ == 0 && waiting_.size() == 1;
    lock.unlock();
    if (stranded)
      WriteToStandardError("grid: a completion waits, because no thread can be created for it\n");
    changed_.notify_one();
  }

 private:
  [[noreturn]] void Work() {
    std::unique_lock lock(mutex_);
    for (;;) {
      ++idle_;
      while (waiting_.empty()) changed_.wait(lock);
      --idle_;
      absl::AnyInvocable<void()> function = std::move(waiting_.front());
      waiting_.pop_front();
      lock.unlock();
      RunCallback(nullptr, function);
      function = nullptr;
      lock.lock();
    }
  }

  const size_t max_threads_ = std::max<size_t>(Resources().Cores(), 2);
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<absl::AnyInvocable<void()>> waiting_ ABSL_GUARDED_BY(mutex_);
  size_t idle_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t threads_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Null: none was needed yet in this process.
std::atomic<Background*> background{nullptr};

// The parent's threads, and what waits for them, are not the child's.
void OnFork() { background = nullptr; }

Background& Here() {
  [[maybe_unused]] static const int registered = pthread_atfork(nullptr, nullptr, OnFork);
  Background* here = background;
  if (here != nullptr) return *here;
  auto made = std::make_unique<Background>();
  if (background.compare_exchange_strong(here, made.get())) return *made.release();
  return *here;
}

}  // namespace

void RunInBackground(absl::AnyInvocable<void()> function) {
  Here().Run(std::move(function), /*may_run_here=*/false);
}

void RunInBackgroundOrHere(absl::AnyInvocable<void()> function) {
  Here().Run(std::move(function), /*may_run_here=*/true);
}

}  // namespace grid::internal
