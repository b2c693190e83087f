// What the programs of tools/dev/races share: settings, random choices, and the rules that hold for
// every operation. A program runs rounds, each of which creates and destroys all its objects.
//
// Arguments have the form name=value:
//
//   seed=1, seconds=20     no round begins after that time
//   only=a,b  without=c    the operations to use
//   io_threads=N           otherwise 1 or 2
//   log=1                  shows the library's log
#ifndef GRID_TESTS_RACES_WORKLOAD_H_
#define GRID_TESTS_RACES_WORKLOAD_H_

#include <atomic>
#include <boost/asio/cancellation_signal.hpp>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/base/log.h"
#include "handlers/delivery.h"
#include "tests/live/wait_until.h"

namespace grid::races {

namespace asio = boost::asio;
using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

// --- Settings and random choices ---

inline std::map<std::string, std::string> settings;

inline std::string Setting(const char* name, const char* fallback = "") {
  return settings.contains(name) ? settings.at(name) : fallback;
}

inline int NumberSetting(const char* name, int fallback) {
  return settings.contains(name) ? std::stoi(settings.at(name)) : fallback;
}

inline bool Enabled(const char* operation) {
  const auto listed = [&](const char* list) {
    return absl::StrContains(absl::StrCat(",", Setting(list), ","),
                             absl::StrCat(",", operation, ","));
  };
  return !listed("without") && (Setting("only").empty() || listed("only"));
}

inline std::shared_ptr<LogSink> LogOf(const std::string& name) {
  return NumberSetting("log", 0) != 0 ? SpdlogLog(name, LogLevel::kInfo) : NullLog();
}

// A number from 0 to `count` - 1.
inline uint32_t Below(size_t count) {
  static std::atomic<uint64_t> threads;
  thread_local std::mt19937_64 random((threads++ << 32) + NumberSetting("seed", 1));
  return random() % count;
}

inline bool OneIn(size_t count) { return Below(count) == 0; }

inline void SleepUpTo(microseconds longest) {
  std::this_thread::sleep_for(microseconds(Below(longest.count())));
}

// The operations of one round. Half of the rounds use only two, so that these meet each other and
// the stop more often.
template <typename Function, size_t kCount>
std::vector<Function> ChooseOperations(const std::pair<const char*, Function> (&all)[kCount]) {
  std::vector<Function> chosen;
  for (const auto& [name, function] : all) {
    if (Enabled(name)) chosen.push_back(function);
  }
  const size_t count = OneIn(2) ? 2 : kCount;
  while (chosen.size() > count) chosen.erase(chosen.begin() + Below(chosen.size()));
  return chosen;
}

// --- Faults ---

inline std::atomic<int> faults;

// Reports a broken rule. The program fails at the end of the round.
template <typename... Pieces>
void Fault(const Pieces&... pieces) {
  constexpr int kMaxPrinted = 12;
  if (++faults <= kMaxPrinted) std::fprintf(stderr, "FAULT %s\n", absl::StrCat(pieces...).c_str());
}

inline void RequireOk(const char* step, const absl::Status& status) {
  if (status.ok()) return;
  Fault(step, " failed: ", status.ToString());
  std::_Exit(1);
}

// Ends the program with the stacks of all threads unless it is destroyed in time.
class Watchdog {
 public:
  // The default is longer than a drain, and shorter than the deadline of a call.
  explicit Watchdog(const char* step, seconds timeout = seconds(45))
      : thread_([step, timeout, ended = ended_.get_future()] {
          if (ended.wait_for(timeout) == std::future_status::ready) return;
          Fault(step, " has not returned after ", timeout.count(), " s");
          std::raise(SIGQUIT);
        }) {}
  ~Watchdog() { ended_.set_value(); }

 private:
  std::promise<void> ended_;
  std::jthread thread_;
};

// --- Operations ---

// What an operation promises, besides completing exactly once.
struct Promises {
  // Its handler runs at most once: always if it succeeds, and never if it is safe to retry.
  bool runs_once = false;
  // Handlers of the same sequence run in the order of their operations. 0: no sequence.
  uint32_t sequence = 0;
  // It does not fail while this is true.
  const std::atomic<bool>* succeeds_while = nullptr;
};

// Records and checks the operations of a round. The ID of an operation is also its payload.
class History {
 public:
  // The payload of a message that is not checked.
  static constexpr uint64_t kUnchecked = 0;

  uint64_t Begin(const char* name, Promises promises) {
    const std::lock_guard lock(mutex_);
    ++pending_;
    records_[++last_id_] = {.name = name, .promises = promises};
    return last_id_;
  }

  // Called by the handler of the operation's message.
  void Ran(uint64_t id) {
    if (id == kUnchecked) return;
    const std::lock_guard lock(mutex_);
    if (!records_.contains(id)) return Fault("a handler ran after the end of its round");
    Record& record = records_.at(id);
    if (std::exchange(record.ran, true) && record.promises.runs_once)
      Fault("ran twice: ", record.name);
    const uint32_t sequence = record.promises.sequence;
    if (sequence != 0 && std::exchange(last_ran_[sequence], id) > id) {
      Fault("ran out of order: ", record.name);
    }
  }

  void Complete(uint64_t id, const absl::Status& status) {
    const std::lock_guard lock(mutex_);
    if (!records_.contains(id)) return Fault("an operation completed after the end of its round");
    Record& record = records_.at(id);
    if (std::exchange(record.completed, true)) return Fault("completed twice: ", record.name);
    record.status = status;
    --pending_;
    const std::atomic<bool>* const must_succeed = record.promises.succeeds_while;
    if (!status.ok() && must_succeed != nullptr && *must_succeed) {
      Fault("failed: ", record.name, ": ", status.ToString());
    }
  }

  bool HasRun(uint64_t id) {
    const std::lock_guard lock(mutex_);
    return records_.at(id).ran;
  }

  size_t pending() const { return pending_; }

  // Call this once all managers are destroyed. `may_lose`: acknowledged messages need not have run.
  void EndRound(bool may_lose) {
    live::WaitUntil([this] { return pending() == 0; }, seconds(10), milliseconds(5));
    const std::lock_guard lock(mutex_);
    size_t successes = 0;
    for (const auto& entry : records_) {
      const Record& record = entry.second;
      if (!record.completed) {
        Fault("never completed: ", record.name);
      } else if (record.status.ok()) {
        ++successes;
        if (record.promises.runs_once && !record.ran && !may_lose) {
          Fault("acknowledged and lost: ", record.name);
        }
      } else if (record.promises.runs_once && record.ran && IsSafeToRetry(record.status)) {
        Fault("safe to retry, but ran: ", record.name, ": ", record.status.ToString());
      }
    }
    std::fprintf(stderr, "COUNT rounds 1\nCOUNT operations %zu\nCOUNT successes %zu\n",
                 records_.size(), successes);
    records_.clear();
    last_ran_.clear();
  }

 private:
  struct Record {
    const char* name = "";
    Promises promises = {};
    bool ran = false;
    bool completed = false;
    absl::Status status = absl::OkStatus();
  };

  std::mutex mutex_;
  std::map<uint64_t, Record> records_;
  std::map<uint32_t, uint64_t> last_ran_;  // by sequence
  uint64_t last_id_ = kUnchecked;
  std::atomic<size_t> pending_ = 0;
};

// Never destroyed, because operations also complete during exit.
inline History& history = *new History;

// Begins an operation in the history, and is its completion handler. Copies share the operation.
class Done {
 public:
  explicit Done(const char* name, Promises promises = {}) : id_(history.Begin(name, promises)) {}

  uint64_t id() const { return id_; }

  void operator()() const { history.Complete(id_, absl::OkStatus()); }
  void operator()(const absl::Status& status) const { history.Complete(id_, status); }
  template <typename Result>
  auto operator()(const Result& result) const -> decltype(void(result.status())) {
    history.Complete(id_, result.status());
  }

  Done& Cancellable() {
    signal_ = std::make_shared<asio::cancellation_signal>();
    return *this;
  }
  // Requires Cancellable.
  void MaybeCancel() const {
    if (OneIn(2)) return;
    if (OneIn(2)) SleepUpTo(microseconds(500));
    signal_->emit(asio::cancellation_type::terminal);
  }
  using cancellation_slot_type = asio::cancellation_slot;
  cancellation_slot_type get_cancellation_slot() const {
    return signal_ != nullptr ? signal_->slot() : cancellation_slot_type();
  }

 private:
  uint64_t id_;
  std::shared_ptr<asio::cancellation_signal> signal_;
};

// Work for the program's own threads, such as a late reply or the last use of a handle.
class DeferredWork {
 public:
  void Add(absl::AnyInvocable<void()> work) {
    const std::lock_guard lock(mutex_);
    queue_.push_back(std::move(work));
  }

  // Runs the oldest item. Returns false instead if there are at most `keep` items.
  bool RunOne(size_t keep = 0) {
    std::unique_lock lock(mutex_);
    if (queue_.size() <= keep) return false;
    absl::AnyInvocable<void()> work = std::move(queue_.front());
    queue_.pop_front();
    lock.unlock();
    work();
    return true;
  }

  void RunAll() {
    while (RunOne()) SleepUpTo(microseconds(300));
  }

 private:
  std::mutex mutex_;
  std::deque<absl::AnyInvocable<void()>> queue_;
};

// --- Rounds ---

inline const steady_clock::time_point kProgramStart = steady_clock::now();

inline bool HasTimeLeft() {
  return steady_clock::now() < kProgramStart + seconds(NumberSetting("seconds", 20));
}

// Reads the settings, and runs at least one round. Does not return after a fault.
inline void RunRounds(int argc, char** argv, void (*run_round)()) {
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    const size_t equals = word.find('=');
    settings[word.substr(0, equals)] = word.substr(equals + 1);
  }
  do {
    run_round();
    if (faults > 0) std::_Exit(1);
  } while (HasTimeLeft());
}

}  // namespace grid::races

#endif  // GRID_TESTS_RACES_WORKLOAD_H_
