#include "grid/runtime/io/io_loop.h"

#include <unistd.h>
#include <algorithm>
#include <mutex>
#include <thread>

#include "absl/strings/str_cat.h"
#include "grid/runtime/io/loop_runner.h"
#include "handlers/background.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

constexpr std::chrono::seconds kLoopCheckInterval{1}, kLoopBlockedAfter{10};

}  // namespace

void IoLoop::Probe() {
  Post([progress = progress_] {
    progress->events.Add(1);
    progress->thread_id = gettid();
  });
}

IoLoops::IoLoops(int threads, std::chrono::microseconds poll_budget) {
  made_.Set();
  const double quota_cores = internal::Resources().QuotaCores();
  for (int i = 0; i < threads; ++i) {
    // One thread runs each: the hint makes the io_context skip wake-ups it would need for more.
    owned_.push_back(std::make_unique<asio::io_context>(1));
    IoStrand::Of(*owned_.back()).AssumeOneThread();
    runners_.push_back(
        std::make_unique<LoopRunner>(*owned_.back(), poll_budget, quota_cores,
                                     [this](std::string_view line) { OnException(line); }));
    loops_.push_back(
        std::make_unique<IoLoop>(*owned_.back(), loops_.size(), &runners_.back()->meter()));
  }
}

IoLoops::IoLoops(const std::vector<asio::io_context*>& external) {
  for (asio::io_context* io : external) {
    loops_.push_back(std::make_unique<IoLoop>(*io, loops_.size()));
  }
}

IoLoops::~IoLoops() { Stop(); }

void IoLoops::Start(std::shared_ptr<LogSink> log) {
  log_ = std::move(log);
  // A program may become a daemon in between; its io_contexts would go on sharing their descriptors
  // with those of the parent.
  if (made_.Inherited()) {
    for (auto& io : owned_) io->notify_fork(asio::execution_context::fork_child);
  }
  started_.Set();
  NoteFailedStart(absl::OkStatus());
  {
    std::lock_guard lock(mutex_);
    running_ = true;
  }
  for (size_t i = 0; i < runners_.size(); ++i) {
    runner(i).meter().OnSaturation([this, i] { LogSaturation(i); });
    runner(i).Start();
  }
}

void IoLoops::OnException(std::string_view line) {
  exceptions_.fetch_add(1, std::memory_order_relaxed);
  std::unique_lock lock(log_mutex_);
  if (!log_limit_.Due(line, std::chrono::steady_clock::now())) return;
  lock.unlock();
  log_->Log(LogLevel::kError, line);
}

uint64_t IoLoops::takeovers() const {
  uint64_t sum = 0;
  for (const auto& runner : runners_) sum += runner->takeovers();
  return sum;
}

std::vector<IoThreadStats> IoLoops::ThreadStats() const {
  std::vector<IoThreadStats> threads;
  threads.reserve(runners_.size());
  for (const auto& runner : runners_) threads.push_back(runner->meter().Read());
  return threads;
}

size_t IoLoops::CountSaturated(const std::vector<IoThreadStats>& threads) const {
  const auto saturated = [](const IoThreadStats& one) { return one.busy >= Saturation::kBusy; };
  return static_cast<size_t>(std::count_if(threads.begin(), threads.end(), saturated));
}

std::string IoLoops::SaturationWarning() const {
  return absl::StrCat(
      "an I/O thread is saturated; if it serves several peers, raise io_threads (--io-threads) "
      "from ",
      size(), ", or set it to 0 for one per core");
}

void IoLoops::LogSaturation(size_t index) const {
  std::string line = absl::StrCat(SaturationWarning(), " (thread ", index, " has used at least ",
                                  100 * Saturation::kBusy, " % of a core for ",
                                  Saturation::kLogAfterSeconds, " s)");
  internal::RunInBackgroundOrHere(
      [log = log_, line = std::move(line)] { log->Log(LogLevel::kWarning, line); });
}

void IoLoops::NoteFailedStart(const absl::Status& why) {
  const std::lock_guard lock(log_mutex_);
  start_failure_ = why.ok() ? "" : absl::StrCat("; the start has failed: ", why.message());
}

std::string IoLoops::StartFailure() const {
  const std::lock_guard lock(log_mutex_);
  return start_failure_;
}

void IoLoops::BeginWatch() {
  const std::shared_lock running(mutex_);
  const std::lock_guard lock(progress_mutex_);
  watched_ = true;
  if (!running_ || !owned_.empty()) return;
  // Learn the ids of the program's threads now, because a blocked one runs no probe.
  for (const auto& loop : loops_) loop->Probe();
}

void IoLoops::WatchControlThread(asio::io_context* io) {
  const std::lock_guard lock(progress_mutex_);
  io != nullptr ? control_.emplace(*io, size()).Probe() : control_.reset();
}

size_t IoLoops::CheckBlocked(TimePoint now) {
  const std::shared_lock running(mutex_);
  if (!running_) return 0;
  const std::lock_guard lock(progress_mutex_);
  progress_.resize(size() + (control_.has_value() ? 1 : 0));
  const bool was_paused = watched_ && now > next_probes_ + kWatchInterval + kLoopCheckInterval;
  const bool may_probe = now >= next_probes_;
  if (may_probe) next_probes_ = now + kLoopCheckInterval;
  size_t blocked = 0;
  for (size_t i = 0; i < progress_.size(); ++i) {
    Progress& progress = progress_[i];
    IoLoop& loop = i < size() ? at(i) : *control_;
    const bool has_runner = i < runners_.size();
    const uint64_t events = loop.events() + (has_runner ? runner(i).runs() : 0);
    if (events != progress.events || (was_paused && !progress.blocked)) {
      progress = {.events = events};
    } else if (!progress.probed.has_value() && may_probe) {
      progress.probed = now;
      has_runner ? runner(i).Probe() : loop.Probe();
    }
    if (now - progress.probed.value_or(now) < kLoopBlockedAfter) continue;
    if (i < size()) ++blocked;
    if (!std::exchange(progress.blocked, true)) LogBlocked(loop);
  }
  return blocked;
}

void IoLoops::LogBlocked(const IoLoop& loop) const {
  const size_t i = loop.index();
  const int id = i < runners_.size() ? runners_[i]->thread_id() : loop.thread_id();
  std::string line = absl::StrCat(
      i < size() ? absl::StrCat("I/O thread ", i) : "the control thread",
      " is blocked: it has finished no event for ", kLoopBlockedAfter.count(), " s",
      id != 0 ? absl::StrCat(" (thread id ", id, ")") : "",
      "; look for a handler, coroutine or completion that blocks there, as on a future, a mutex or "
      "a sleep",
      i < size() && owned_.empty() ? ", and check that a thread runs its io_context" : "");
  // Log on another thread: the loop may be blocked inside the log, and the caller must not wait too.
  internal::RunInBackgroundOrHere(
      [log = log_, line = std::move(line)] { log->Log(LogLevel::kError, line); });
}

void IoLoops::Stop() {
  {
    std::lock_guard lock(mutex_);
    if (!running_) return;
    running_ = false;
  }
  for (auto& runner : runners_) runner->Stop();
  // Completions that were posted in the last moment; they may post to each other's loops.
  size_t ran;
  do {
    ran = 0;
    for (auto& io : owned_) {
      io->restart();
      internal::KeepRunning([&] { ran += io->poll(); },
                            [this](std::string_view line) { OnException(line); });
    }
  } while (ran > 0);
}

IoLoop* IoLoops::Here() const {
  if (Inherited()) return nullptr;
  std::shared_lock lock(mutex_);
  for (const auto& loop : loops_) {
    if (running_ && loop->RunningHere()) return loop.get();
  }
  return nullptr;
}

bool IoLoops::OnTheirThread() const {
  if (owned_.empty()) {
    // The host program's may be gone once we have stopped.
    std::shared_lock lock(mutex_);
    if (!running_) return false;
  }
  return std::any_of(loops_.begin(), loops_.end(), [](const auto& loop) {
    return loop->io().get_executor().running_in_this_thread() || loop->DrivenByThisThread();
  });
}

absl::Status IoLoops::CheckMayBlock() const {
  if (Inherited()) return InheritedError();
  if (!started_.is_set()) {
    return absl::FailedPreconditionError(
        "the Manager has not been started: a blocking call would wait until it is" +
        StartFailure());
  }
  if (!OnTheirThread()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "a blocking call would deadlock: this thread runs the manager's I/O, or drives its test "
      "cluster; use a completion or a coroutine");
}

void LoopRef::PostCompletion(absl::FunctionRef<void(IoLoop*)> post) const {
  if (!loops->Inherited()) return loops->PostTo(index, post);
  auto io = std::make_unique<asio::io_context>();
  IoLoop loop(*io, 0);
  post(&loop);
  internal::NamedThread("grid-background", [io = std::move(io)] {
    internal::KeepRunning([&] { io->run(); });
  }).detach();
}

std::vector<asio::io_context*> IoLoops::contexts() const {
  std::vector<asio::io_context*> ios;
  ios.reserve(loops_.size());
  for (const auto& loop : loops_) ios.push_back(&loop->io());
  return ios;
}

}  // namespace grid
