// ProducerQueue: the items that a Producer has to send, and the batch that is under way.
//
//   Add --> queued --Next--> the batch: sending --Succeeded--> out
//                              ^    | Failed, as is decided:
//                   pause over |    +-- fail, and continue ------> out
//                              |    +-- fail, and stop ----------> all of them out; it is closed
//                            pausing <-- retry, with the same items
//
// A state machine without threads and clocks: the time is an argument. Items whose outcome is known
// are returned, so that they can be completed without a lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_QUEUE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_QUEUE_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "handlers/completion.h"
#include "handlers/delivery.h"
#include "serialization/buffer.h"

namespace grid::internal {

struct BatchLimits {
  size_t max_queue;  // items, those of the batch under way included
  size_t max_queue_bytes;
  size_t max_batch;  // items
  size_t max_batch_bytes;
  std::chrono::milliseconds linger;
};

struct BatchItem {
  Buffer bytes = {};  // encoded
  Completion<absl::Status> completion = {};
  uint64_t number = 0;  // grows from one item to the next
};

class ProducerQueue {
 public:
  enum class Added { kQueued, kFull, kClosed };
  struct Step {
    enum class What {
      kNothing,  // until something is added, or the batch's outcome is known
      kWait,     // until `until`, or something is added
      kSend,     // batch() now
    };
    What what = What::kNothing;
    TimePoint until = TimePoint::max();
  };

  explicit ProducerQueue(const BatchLimits& limits) : limits_(limits) {}

  // `item` is unchanged unless the result is kQueued. An empty queue takes one of any size.
  Added Add(BatchItem& item, TimePoint now);
  // Returns that item, or none if it has left or is part of the batch.
  std::vector<BatchItem> Remove(uint64_t number);

  // What is to be done now. With kSend the batch is under way until Succeeded or Failed.
  Step Next(TimePoint now);
  // How many items from the front on are the batch; 0: there is none.
  size_t batch() const { return batch_; }
  const BatchItem& at(size_t index) const { return items_[index]; }
  // Of this batch; the first is 1.
  uint32_t attempt() const { return attempt_; }
  // The worst delivery class of its attempts; kNotSent before the first.
  Delivery worst() const { return worst_; }

  // The batch was sent. Returns its items.
  std::vector<BatchItem> Succeeded() { return TakeBatch(); }
  // An attempt has failed. One of the next three must follow.
  void Failed(Delivery delivery);
  void RetryAt(TimePoint at);
  std::vector<BatchItem> GiveUp() { return TakeBatch(); }
  // Returns all items, those of the batch first, and closes the queue.
  std::vector<BatchItem> GiveUpAll();

  // No more items are taken; the rest is sent without lingering.
  void Close() { closed_ = true; }
  bool closed() const { return closed_; }

  bool empty() const { return items_.empty(); }
  size_t size() const { return items_.size(); }
  size_t bytes() const { return bytes_; }
  bool sending() const { return state_ == State::kSending; }

 private:
  enum class State { kGathering, kSending, kPausing };

  void Choose(TimePoint now);
  std::vector<BatchItem> TakeBatch() { return Take(batch_); }
  std::vector<BatchItem> Take(size_t count);

  const BatchLimits limits_;
  std::deque<BatchItem> items_;
  size_t bytes_ = 0;
  State state_ = State::kGathering;
  size_t batch_ = 0;
  uint32_t attempt_ = 0;
  Delivery worst_ = Delivery::kNotSent;
  TimePoint linger_until_ = TimePoint::max();  // of the first one behind the batch
  TimePoint pause_until_ = TimePoint::min();
  bool closed_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_QUEUE_H_
