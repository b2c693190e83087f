// HandlerCalls: what becomes of a manager's calls, by handler: the sum over its I/O threads, and calls
// that no connection has taken. Any thread.
#ifndef GRID_GRID_RUNTIME_LINK_HANDLER_CALLS_H_
#define GRID_GRID_RUNTIME_LINK_HANDLER_CALLS_H_

#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/mux/call_ledger.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/stats.h"
#include "handlers/handler_id.h"
#include "serialization/subroute_id.h"

namespace grid {
class WorkerPool;
}  // namespace grid

namespace grid::internal {

class HandlerCalls {
 public:
  // Before `loops` have links.
  explicit HandlerCalls(std::shared_ptr<IoLoops> loops);

  // That `id`, for handler 0, stands for `path`.
  void Know(const SubrouteId& id, const std::string& path) { names_->Add(id, path); }
  // That calls of this id are to be counted under its name.
  void Know(HandlerId handler) { names_->AddHandler(handler); }
  // Of a call to `peer`.
  void CountUnsent(const std::string& peer, HandlerId handler, const SubrouteId* subroute,
                   const absl::Status& why);
  void CountRetryPrevented(HandlerId handler, const SubrouteId* subroute);
  // On the ledger's thread: moves the counts of a removed handler to ManagerStats::unregistered.
  void Retire(const HandlerEntry& entry, CallLedger& ledger);
  const CalledNames& names() const { return *names_; }
  CallWatch& watch() const { return *watch_; }
  const std::shared_ptr<CallWatch>& shared_watch() const { return watch_; }
  void AddTo(const WorkerPool& workers, ManagerStats* stats) const;
  // The last few handlers on each I/O thread that peers have called in vain.
  std::set<uint16_t> Unknown() const;

 private:
  const std::shared_ptr<CalledNames> names_ = std::make_shared<CalledNames>();
  const std::shared_ptr<CallWatch> watch_ = std::make_shared<CallWatch>();
  const std::shared_ptr<IoLoops> loops_;
  mutable std::mutex retired_mutex_;  // also held by AddTo, so that it counts each call once
  std::map<uint16_t, HandlerStats> retired_ ABSL_GUARDED_BY(retired_mutex_);
  std::mutex mutex_;
  CallLedger unsent_ ABSL_GUARDED_BY(mutex_);  // who counts; it may be read without the lock
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_HANDLER_CALLS_H_
