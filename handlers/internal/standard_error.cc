#include "handlers/internal/standard_error.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <deque>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/steady_condition.h"

namespace grid::internal {
namespace {

bool AwaitStandardError(int milliseconds) {
  pollfd wanted{STDERR_FILENO, POLLOUT, 0};
  return poll(&wanted, 1, milliseconds) > 0;
}

constexpr ssize_t kOnlyBlockingWrites = INT_MIN;

// Returns the bytes written, the negative errno, or kOnlyBlockingWrites.
ssize_t WriteWithoutWaiting(std::string_view text) {
  const auto result = [](ssize_t size) { return size < 0 ? -errno : size; };
  struct stat file {};
  if (fstat(STDERR_FILENO, &file) != 0 || S_ISREG(file.st_mode)) {
    return result(write(STDERR_FILENO, text.data(), text.size()));
  }
  const iovec part{const_cast<char*>(text.data()), text.size()};
  ssize_t size = result(pwritev2(STDERR_FILENO, &part, 1, -1, RWF_NOWAIT));
  if (size >= 0 || size == -EAGAIN || size == -EPIPE || size == -EBADF) return size;
  // Terminals, named pipes and older kernels refuse that flag. A second open has flags of its own.
  if (!AwaitStandardError(0)) return -EAGAIN;
  const int own = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
  // That fails if another user owns the file. In a pipe, poll has found room for PIPE_BUF bytes,
  // which only another writer can take. A terminal may not even have room for a newline.
  if (own < 0 && isatty(STDERR_FILENO) != 0) return kOnlyBlockingWrites;
  size = result(
      write(own < 0 ? STDERR_FILENO : own, text.data(), std::min<size_t>(text.size(), PIPE_BUF)));
  if (own >= 0) close(own);
  return size;
}

// A blocked signal stays pending on this thread, which takes it before it unblocks it.
ssize_t WriteWithoutSignal(std::string_view text) {
  sigset_t signals, before, pending;
  sigemptyset(&signals);
  for (const int number : {SIGPIPE, SIGXFSZ, SIGTTOU}) sigaddset(&signals, number);
  pthread_sigmask(SIG_BLOCK, &signals, &before);
  sigpending(&pending);
  const ssize_t size = WriteWithoutWaiting(text);
  const int raised = size == -EFBIG ? SIGXFSZ : SIGPIPE;
  if (size < std::ssize(text) && sigismember(&pending, raised) == 0) {
    const timespec at_once{};
    sigemptyset(&signals);
    sigaddset(&signals, raised);
    sigtimedwait(&signals, nullptr, &at_once);
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return size;
}

std::atomic<uint64_t> dropped_log_lines{0};

class LineBuffer {
 public:
  // It is never destroyed, because destructors of static objects may log.
  static LineBuffer& OfProcess() {
    static LineBuffer* buffer = new LineBuffer;
    [[maybe_unused]] static const int registered = [] {
      // A child has neither the parent's thread nor a reason to repeat its lines.
      pthread_atfork(nullptr, nullptr, [] {
        LineBuffer* const parent = std::exchange(buffer, new LineBuffer);
        buffer->of_parent_ = parent;
      });
      return std::atexit([] { buffer->Drain(Time::clock::now() + std::chrono::seconds(1)); });
    }();
    return *buffer;
  }

  void Write(std::string line) {
    std::unique_lock lock(mutex_);
    Flush();
    if (unreported_ > 0 || bytes_ >= kMostBytes) {
      ++unreported_;
      ++dropped_log_lines;
    } else {
      Push({std::move(line)});
      Flush();
    }
    if (lines_.empty() || has_thread_) return;
    // The thread must take none of the program's signals. If it is refused, the next line tries again.
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    has_thread_ = CreateThreads([this] {
                    NamedThread("grid-log", [this] { Drain(Time::max()); }).detach();
                  }).ok();
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    // If there is room, the line should be out before a crash or other output can follow it.
    if (has_thread_ && AwaitStandardError(0))
      drained_.wait_for(lock, std::chrono::milliseconds(10));
  }

 private:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr size_t kMostBytes = size_t{1} << 20;
  struct Entry {
    std::string text;       // what is left of it
    uint64_t reported = 0;  // the dropped lines that this one reports
  };

  void Push(Entry line) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    bytes_ += line.text.size();
    lines_.push_back(std::move(line));
  }

  // Other threads only append to lines_ meanwhile, so its first entry stays valid.
  ssize_t WriteUnlocked(std::string_view text) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    in_blocking_write_ = true;
    mutex_.unlock();
    ssize_t size = write(STDERR_FILENO, text.data(), text.size());
    if (size < 0) size = -errno;
    mutex_.lock();
    in_blocking_write_ = false;
    return size;
  }

  // One write for each line, so that lines do not mix with those of other writers.
  void WriteLines(bool may_block) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    while (!lines_.empty() && !in_blocking_write_) {
      Entry& line = lines_.front();
      ssize_t size = WriteWithoutSignal(line.text);
      if (size == kOnlyBlockingWrites && may_block) size = WriteUnlocked(line.text);
      if (size == kOnlyBlockingWrites || size == -EAGAIN || size == -EINTR) return;
      if (size <= 0) {
        unreported_ += std::max<uint64_t>(line.reported, 1);
        if (line.reported == 0) ++dropped_log_lines;
      }
      const size_t done = size > 0 ? static_cast<size_t>(size) : line.text.size();
      bytes_ -= done;
      if (line.text.erase(0, done).empty()) lines_.pop_front();
    }
  }

  void Flush(bool may_block = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    WriteLines(may_block);
    if (!lines_.empty() || unreported_ == 0) return;
    const uint64_t lines = std::exchange(unreported_, 0);
    Push({absl::StrCat("grid: dropped ", lines,
                       " log lines because standard error did not accept them\n"),
          lines});
    WriteLines(may_block);
  }

  void Drain(Time end) {
    do {
      {
        const std::lock_guard lock(mutex_);
        Flush(/*may_block=*/end == Time::max());
        has_thread_ = has_thread_ && !lines_.empty();
        if (lines_.empty()) return drained_.notify_all();
      }
      // The pause prevents a busy loop if poll finds room that a write does not get.
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
      AwaitStandardError(100);
    } while (Time::clock::now() < end);
  }

  const LineBuffer* of_parent_ =
      nullptr;  // may be locked; kept so that it is not reported as a leak
  std::mutex mutex_;
  SteadyCondition drained_;
  std::deque<Entry> lines_ ABSL_GUARDED_BY(mutex_);
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t unreported_ ABSL_GUARDED_BY(mutex_) = 0;  // dropped lines
  bool in_blocking_write_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_thread_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace

void WriteToStandardError(std::string line) { LineBuffer::OfProcess().Write(std::move(line)); }

uint64_t DroppedLogLines() { return dropped_log_lines; }

}  // namespace grid::internal
