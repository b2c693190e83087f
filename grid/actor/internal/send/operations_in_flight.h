// OperationsInFlight: keeps the MessageOperations of one actor system alive, bounds their number,
// and ends each at its deadline.
//
// Operations with the same timeout expire in the order in which they began, so each timeout has a
// list, and an operation needs no timer of its own. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_OPERATIONS_IN_FLIGHT_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_OPERATIONS_IN_FLIGHT_H_

#include <array>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/status/status.h"
#include "grid/actor/internal/locate/location_table.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/base/light_mutex.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class MessageOperation;

// The work that a stop waits for. Each function returns whether its part has finished.
using UnfinishedWork = std::vector<std::function<bool()>>;
// The senders whose operations in flight a stop waits for.
enum class SentBy { kAny, kActors, kNone };

class OperationsInFlight final : public std::enable_shared_from_this<OperationsInFlight> {
 public:
  // `table` has the clock, the alarms, the limits and the counters.
  OperationsInFlight(std::shared_ptr<LocationTable> table,
                     const std::shared_ptr<MessageCarrier>& carrier);

  // Holds the operation until Remove, and gives it the carrier. Its deadline is set. Fails with
  // kResourceExhausted, rejected, beyond max_calls, and with kFailedPrecondition, not sent, once
  // closed.
  absl::Status Add(std::shared_ptr<MessageOperation> operation);
  // The operation is over, perhaps before it was added. This may drop the last reference to it.
  void Remove(MessageOperation& operation);
  // Operations that begin on these threads from now on are SentBy::kActors.
  void SetActorThreads(boost::asio::io_context& threads) { actor_threads_ = &threads; }
  void AddUnfinished(SentBy senders, UnfinishedWork& work);
  // Ends all operations.
  void Close(const absl::Status& why);

  // The shard for the operations that this thread begins.
  static uint8_t OwnShard();

 private:
  struct List {
    MessageOperation* first = nullptr;
    MessageOperation* last = nullptr;
  };
  struct alignas(64) Shard {
    LightMutex mutex;
    size_t permits = 0;  // its unused share of max_calls, under `mutex`
    std::shared_ptr<MessageCarrier> carrier ABSL_GUARDED_BY(mutex);  // null: closed
    absl::btree_map<int64_t, List> lists
        ABSL_GUARDED_BY(mutex);  // by timeout, or minus the inherited deadline
    // Set for the first deadline, and left so when that operation ends.
    std::optional<Alarms::Id> alarm ABSL_GUARDED_BY(mutex);
  };
  static constexpr size_t kShards = 16;

  // Takes half the permits of the fullest shard; false if all are in use. Unlocks `shard` meanwhile.
  bool Refill(Shard& shard) ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  std::shared_ptr<MessageOperation> Unlink(Shard& shard, MessageOperation& operation)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  void SetAlarm(Shard& shard, TimePoint at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  void OnAlarm(Shard* shard);

  const std::shared_ptr<LocationTable> table_;
  std::atomic<boost::asio::io_context*> actor_threads_{nullptr};
  std::array<Shard, kShards> shards_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_OPERATIONS_IN_FLIGHT_H_
