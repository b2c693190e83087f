// RequestTurns: bounds the operations that are under way with a directory's table. Behind a burst
// without a bound the lease's requests, which take no turns, would be answered too late.
//
//   turns.Run(limit, std::move(done), [](Duration left, auto done) { ...requests, then done... });
//
// Operations begin in the order in which they came. One whose turn comes after half of its limit
// ends then with kUnavailable: a slow table would spend its time on answers that come too late.
// Belongs to the directory's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REQUEST_TURNS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REQUEST_TURNS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"

namespace grid::internal {

// Whether an operation has ended because its turn came too late.
bool MissedItsTurn(const absl::Status& status);

class RequestTurns {
 public:
  RequestTurns(const Clock& clock, size_t most) : clock_(clock), most_(most) {}

  // The turn lasts until `operation` calls its callback, which it must do later, and not after the
  // destructor.
  template <typename Result, typename Operation>
  void Run(Duration limit, absl::AnyInvocable<void(Result)> done, Operation operation) {
    Wait(limit, [this, done = std::move(done),
                 operation = std::move(operation)](const absl::StatusOr<Duration>& left) mutable {
      if (!left.ok()) return done(left.status());
      operation(*left, [this, done = std::move(done)](Result result) mutable {
        if (PassOn()) done(std::move(result));
      });
    });
  }

  // Operations whose turn came too late; any thread.
  uint64_t missed() const { return missed_; }

 private:
  using OnTurn = absl::AnyInvocable<void(const absl::StatusOr<Duration>& left)>;
  struct Waiting {
    TimePoint since;
    Duration limit;
    OnTurn on_turn;
  };

  void Wait(Duration limit, OnTurn on_turn);
  // Gives a turn that has ended to the next. False: a callback has destroyed this object.
  bool PassOn();

  const Clock& clock_;
  const size_t most_;
  size_t under_way_ = 0;
  std::deque<Waiting> waiting_;  // only while `most_` are under way
  std::atomic<uint64_t> missed_{0};
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REQUEST_TURNS_H_
