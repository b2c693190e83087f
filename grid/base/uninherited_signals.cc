#include "grid/base/uninherited_signals.h"

#include <pthread.h>
#include <signal.h>

#include <mutex>
#include <ranges>

namespace grid::internal {
namespace {

struct ReplacedActions {
  struct Entry {
    const UninheritedSignals* owner;
    int number;
    struct sigaction former = {}, own = {};
  };

  // Lives for ever, because fork() uses it.
  static ReplacedActions& All() {
    static auto& all = *new ReplacedActions;
    return all;
  }
  ReplacedActions() {
    pthread_atfork([] { All().BeginFork(); }, [] { All().EndFork(); },
                   [] {
                     All().Restore();
                     All().EndFork();
                   });
  }

  // Blocks the signals, because the parent may send one before the child has restored its action.
  void BeginFork() {
    mutex.lock();
    sigset_t replaced;
    sigemptyset(&replaced);
    for (const Entry& entry : entries) sigaddset(&replaced, entry.number);
    pthread_sigmask(SIG_BLOCK, &replaced, &mask);
  }
  void Restore() {
    for (const Entry& entry : entries | std::views::reverse) {
      struct sigaction present = {};
      sigaction(entry.number, nullptr, &present);
      if (present.sa_handler == entry.own.sa_handler)
        sigaction(entry.number, &entry.former, nullptr);
    }
    entries.clear();
  }
  void EndFork() {
    pthread_sigmask(SIG_SETMASK, &mask, nullptr);
    mutex.unlock();
  }

  std::mutex mutex;
  std::vector<Entry> entries;
  sigset_t mask = {};  // of the forking thread
};

}  // namespace

UninheritedSignals::UninheritedSignals(const std::vector<int>& numbers,
                                       absl::FunctionRef<void()> install) {
  ReplacedActions& all = ReplacedActions::All();
  const std::lock_guard lock(all.mutex);
  std::vector<ReplacedActions::Entry> added;
  for (const int number : numbers)
    sigaction(number, nullptr, &added.emplace_back(this, number).former);
  install();
  for (ReplacedActions::Entry& entry : added) sigaction(entry.number, nullptr, &entry.own);
  all.entries.append_range(added);
}

UninheritedSignals::~UninheritedSignals() {
  ReplacedActions& all = ReplacedActions::All();
  const std::lock_guard lock(all.mutex);
  std::erase_if(all.entries, [this](const auto& entry) { return entry.owner == this; });
}

}  // namespace grid::internal
