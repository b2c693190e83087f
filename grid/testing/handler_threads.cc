#include "grid/testing/handler_threads.h"

#include <unistd.h>

#include <boost/asio/execution.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <fstream>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "handlers/blocking_call.h"
#include "handlers/internal/steady_condition.h"

namespace grid::testing::internal {
namespace {

// How often a thread that has the turn is looked at, in real time; and how much virtual time passes
// between two looks at one that sleeps.
constexpr std::chrono::milliseconds kLook{1};
// Looks in a row that must find it asleep: it may have been for a moment only.
constexpr int kLooks = 3;
// How long a handler may take to get one of the test's threads, which may all be taken.
constexpr std::chrono::milliseconds kThreadWait{100};

// False for one that waits for a processor or a disk.
bool Sleeps(pid_t thread) {
  std::ifstream file(absl::StrCat("/proc/self/task/", thread, "/stat"));
  std::string line;
  std::getline(file, line);
  const size_t name_end = line.rfind(") ");
  return name_end == std::string::npos || line[name_end + 2] == 'S';
}

}  // namespace

// The turns of one handler.
class HandlerThreads::Turns final : public BlockingTurns,
                                    public std::enable_shared_from_this<Turns> {
 public:
  Turns(HandlerThreads& threads, std::chrono::milliseconds thread_wait)
      : threads_(threads), io_(threads.io_), thread_wait_(thread_wait) {}

  // On the handler's thread.
  void Run(Function handler) {
    {
      std::unique_lock lock(mutex_);
      thread_ = gettid();
      changed_.notify_all();
      if (!has_turn_) {  // the io_context has not waited for a thread that came so late
        PostTurn();
        AwaitTurn(lock);
      }
    }
    Here() = this;
    handler();
    handler = nullptr;
    Here() = nullptr;
  }
  void End() {
    const std::lock_guard lock(mutex_);
    EndTurn();
  }

  void Wait() override {
    std::unique_lock lock(mutex_);
    if (std::exchange(woken_, false)) return;
    EndTurn();
    AwaitTurn(lock);
  }
  void Wake() override {
    const std::lock_guard lock(mutex_);
    PostTurn();
  }

  // On the io_context's thread, which stands still for that long.
  void GiveTurn() {
    std::unique_lock lock(mutex_);
    // What it waited for came before it waited.
    if (has_turn_ || !std::exchange(woken_, false)) return;
    has_turn_ = true;
    changed_.notify_all();
    Stand(lock);
  }
  // The first turn: it is the handler's before there is a thread, which may be quick; `begin` finds
  // one.
  void Begin(absl::FunctionRef<void()> begin) {
    {
      const std::lock_guard lock(mutex_);
      woken_ = false;
      has_turn_ = true;
    }
    begin();
    std::unique_lock lock(mutex_);
    Stand(lock);
  }
  // Until the turn has ended; false when the thread sleeps instead.
  bool AwaitEnd() {
    std::unique_lock lock(mutex_);
    return AwaitEnd(lock, 1);
  }

 private:
  void PostTurn() {
    woken_ = true;
    asio::post(io_, [self = shared_from_this()] { self->GiveTurn(); });
  }
  void AwaitTurn(std::unique_lock<std::mutex>& lock) {
    changed_.wait(lock, [this] { return has_turn_; });
  }
  void EndTurn() {
    has_turn_ = false;
    changed_.notify_all();
  }
  void Stand(std::unique_lock<std::mutex>& lock) {
    if (!changed_.wait_for(lock, thread_wait_, [this] { return thread_ != 0; })) {
      has_turn_ = false;
    } else if (!AwaitEnd(lock, kLooks)) {
      threads_.Follow(shared_from_this());
    }
  }
  bool AwaitEnd(std::unique_lock<std::mutex>& lock, int looks) {
    for (int asleep = 0; asleep < looks; asleep = Sleeps(thread_) ? asleep + 1 : 0) {
      if (changed_.wait_for(lock, kLook, [this] { return !has_turn_; })) return true;
    }
    return false;
  }

  HandlerThreads& threads_;
  asio::io_context& io_;
  const std::chrono::milliseconds thread_wait_;

  std::mutex mutex_;  // guards all below
  grid::internal::SteadyCondition changed_;
  pid_t thread_ = 0;  // none yet
  bool has_turn_ = false;
  bool woken_ = false;  // it is to have the next turn
};

class HandlerThreads::Executor {
 public:
  Executor(std::shared_ptr<HandlerThreads> threads, asio::any_io_executor lent)
      : threads_(std::move(threads)), lent_(std::move(lent)) {}

  asio::execution_context& query(asio::execution::context_t) const noexcept {
    return threads_->io_;
  }
  Executor require(asio::execution::blocking_t::never_t) const { return *this; }
  template <typename Handler>
  void execute(Handler handler) const {
    asio::post(threads_->io_, [threads = threads_, lent = lent_,
                               function = Function(std::move(handler))]() mutable {
      threads->Start(lent, std::move(function));
    });
  }
  bool operator==(const Executor& other) const noexcept {
    return threads_ == other.threads_ && lent_ == other.lent_;
  }

 private:
  std::shared_ptr<HandlerThreads> threads_;
  asio::any_io_executor lent_;
};

HandlerThreads::HandlerThreads(asio::io_context& io, std::shared_ptr<Clock> clock)
    : io_(io), clock_(std::move(clock)), alarm_(clock_->NewAlarm([this] { WaitForFollowed(); })) {}

asio::any_io_executor HandlerThreads::ExecutorFor(asio::any_io_executor given) {
  if (given.target<asio::io_context::executor_type>() != nullptr) return given;
  return Executor(shared_from_this(), std::move(given));
}

void HandlerThreads::Start(const asio::any_io_executor& lent, Function handler) {
  asio::thread_pool* const own = lent ? nullptr : TakeThread();
  const auto turns =
      std::make_shared<Turns>(*this, own != nullptr ? std::chrono::hours(1) : kThreadWait);
  auto run = [this, turns, own, running = running_, handler = std::move(handler)]() mutable {
    turns->Run(std::move(handler));
    if (own != nullptr) GiveBack(own);
    running.reset();  // from here on `this` may be gone
    turns->End();
  };
  turns->Begin([&] {
    own != nullptr ? asio::post(*own, std::move(run)) : asio::post(lent, std::move(run));
  });
}

asio::thread_pool* HandlerThreads::TakeThread() {
  const std::lock_guard lock(mutex_);
  if (spare_.empty()) return &threads_.emplace_back(1);
  asio::thread_pool* const thread = spare_.back();
  spare_.pop_back();
  return thread;
}

void HandlerThreads::GiveBack(asio::thread_pool* thread) {
  const std::lock_guard lock(mutex_);
  spare_.push_back(thread);
}

void HandlerThreads::Follow(std::shared_ptr<Turns> handler) {
  followed_.push_back(std::move(handler));
  alarm_->Set(clock_->Now() + kLook);
}

void HandlerThreads::WaitForFollowed() {
  std::erase_if(followed_, [](const auto& handler) { return handler->AwaitEnd(); });
  if (!followed_.empty()) alarm_->Set(clock_->Now() + kLook);
}

}  // namespace grid::testing::internal
