// ProducerCore: the implementation of Producer: its ProducerQueue, the batch that is under way, its
// timers.
//
//   Produce (any thread) --> queue_ --Run--> BatchSink --OnSent--> told, or on_failure decides
//
// Everything runs on the thread of ProducerOptions::io, unless a comment says otherwise.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_CORE_H_

#include <boost/asio/cancellation_signal.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/topics/producer_queue.h"
#include "grid/actor/producer.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

class ProducerCore final : public std::enable_shared_from_this<ProducerCore> {
 public:
  // `options` were checked, and have a clock and a log. `type` lives for ever.
  ProducerCore(BatchSink sink, std::string_view type, ProducerOptions options);

  asio::io_context& io() { return *options_.io; }
  void Stop(Completion<ProducerRest> completion);
  // Fails all items that are left. Idempotent.
  void Close();

  // --- Any thread ---

  void Produce(Buffer bytes, absl::Status encoded, Completion<absl::Status> completion);
  absl::Status status() const;
  ProducerStats Stats() const;

 private:
  void Cancel(uint64_t number);
  void PostRun();
  void Run();
  void Send(EncodedMessage batch, bool again);
  void OnAbsent(uint64_t send, const absl::Status& why, const std::function<void()>& pass);
  void OnSent(uint64_t send, const absl::Status& sent);
  ProducerDecision Decide(const BatchFailure& failure);
  void Tell(std::vector<BatchItem> items, const absl::Status& status);
  // Fails all items: those of the batch with `failure`, or, where that is OK, with `why`; those
  // that wait with `why`, not sent.
  void GiveUp(const absl::Status& failure, const absl::Status& why);
  void OnDrainOver();
  void TellStopped();

  const ProducerOptions options_;
  const std::string_view type_;
  BatchSink sink_;

  LoopTimer timer_;        // lingering, pauses
  LoopTimer drain_timer_;  // of Stop
  bool ended_ = false;
  uint64_t send_ = 0;    // number of the last Send; results of earlier ones are ignored
  uint64_t passed_ = 0;  // the last Send for which `on_failure` has passed absent subscribers
  std::shared_ptr<asio::cancellation_signal> cancel_;  // of the one under way
  std::vector<Completion<ProducerRest>> stop_waiting_;
  ProducerRest rest_;

  mutable std::mutex mutex_;
  ProducerQueue queue_ ABSL_GUARDED_BY(mutex_);
  bool running_ ABSL_GUARDED_BY(mutex_) = false;  // a Run is on its way
  absl::Status refuse_ ABSL_GUARDED_BY(mutex_);   // not OK: no more items are taken
  ProducerStats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PRODUCER_CORE_H_
