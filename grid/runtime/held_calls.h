// HeldCalls: the calls of one peer that do not start yet, because their large responses would only add
// to a backlog on its connection.
//
// Calls are held while the large responses ahead of theirs exceed the limit. They are released oldest
// first, at the pace at which those leave: as many bytes again, or twice as many once half of the
// backlog has gone. Belongs to one Link.
#ifndef GRID_GRID_RUNTIME_HELD_CALLS_H_
#define GRID_GRID_RUNTIME_HELD_CALLS_H_

#include <array>
#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "grid/mux/session.h"
#include "grid/runtime/worker_task.h"

namespace grid {

class HeldCalls {
 public:
  enum class Verdict { kStart, kHold, kLate };

  // `session` must outlive it. `limit`: max_output_bytes.
  HeldCalls(Session& session, size_t limit) : session_(session), limit_(limit) {}

  bool empty() const { return size_ == 0; }
  // For a call that has just arrived.
  Verdict Judge(const Demand& demand);
  // Whether the responses ahead of this call's exceed the limit, and its own is likely to be large.
  bool MustWait(const Demand& demand) const;
  // True once, each time the backlog has risen above the limit.
  bool HasJustFilled();

  // `oldest`: it has arrived before all calls that are held.
  void Hold(std::unique_ptr<WorkerTask> call, bool oldest = false);
  // Null if the call is not held.
  std::unique_ptr<WorkerTask> Withdraw(WorkerTask& call);

  struct Released {
    std::unique_ptr<WorkerTask> call;  // null: none may go on now
    bool late = false;                 // it is to be rejected
  };
  Released Next(TimePoint now);

 private:
  // The calls of one priority.
  struct Line {
    boost::intrusive::list<WorkerTask> calls;  // owned
    size_t expected = 0;                       // bytes of their responses
    size_t backlog = 0;                        // at the last look
    int64_t credit = 0;                        // bytes of responses that may be released
  };

  Line& LineOf(const Demand& demand) { return lines_[OutputQueue::ClassOf(demand.priority)]; }

  Session& session_;
  const size_t limit_;
  std::array<Line, OutputQueue::kBulk + 1> lines_;
  size_t size_ = 0;
  bool full_ = false;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_HELD_CALLS_H_
