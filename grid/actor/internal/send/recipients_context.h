// RecipientsContext: what all Recipients of one ActorSystem share: the MessageCarrier, the
// LocationTable, the operations in flight, the control thread, limits and counters.
//
//   auto context = std::make_shared<RecipientsContext>(RecipientsContextOptions{...});
//   Recipients workers(RecipientsCore::Make(context, selector, routing, policy, std::nullopt));
//   context->Close();      // the system stops: operations in flight end, and later ones are refused
//
// Handles share it and may outlive the system. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_

#include <atomic>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/cleanup/cleanup.h"
#include "absl/status/status.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/locate/location_table.h"
#include "grid/actor/internal/send/callee_starter.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/internal/send/operations_in_flight.h"
#include "grid/actor/internal/send/outbox.h"
#include "grid/actor/internal/send/room_queues.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/directory.h"
#include "grid/loop/alarms.h"
#include "grid/loop/io_strand.h"
#include "handlers/cancellation.h"
#include "handlers/completion.h"

namespace grid::internal {

struct RecipientsContextOptions {
  std::shared_ptr<MessageCarrier> post;    // released by Close
  Directory* directory;                    // not used after Close
  boost::asio::io_context* io;             // the control thread's; must outlive Close
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  ActorLimits limits = {};
  uint64_t seed = 0;  // of routing, pauses and call ids; 0: from the system
  std::shared_ptr<LogSink> log = NullLog();
};

// The unfinished publications of one publisher, for the subscribers on its own node.
struct LocalBacklog {
  struct Left {
    size_t undelivered = 0;    // without the messages that a subscriber already has
    bool unaddressed = false;  // some are in no subscriber's queue yet
    bool awaited = false;      // some are in a queue that the stop waits for
  };
  Selector selector;
  std::function<Left()> left;
};

// A publisher, as its node sees it.
class StoppingPublisher {
 public:
  virtual void AddUnfinished(SentBy senders, UnfinishedWork& work) = 0;
  // The publications so far; nothing if all are finished.
  virtual std::optional<LocalBacklog> Backlog() = 0;
  // Releases the pattern subscribers that are no longer expected.
  virtual void ForgetDeparted() = 0;

 protected:
  ~StoppingPublisher() = default;
};

class RecipientsContext final : public std::enable_shared_from_this<RecipientsContext> {
 public:
  explicit RecipientsContext(RecipientsContextOptions options);
  ~RecipientsContext();

  // Ends all operations in flight with kCancelled, and releases the MessageCarrier and the Directory:
  // afterwards neither they nor `io` are used any more. Idempotent.
  void Close();

  Clock& clock() const { return *clock_; }
  const LocalLetters& letters() const { return *letters_; }
  const ActorLimits& limits() const { return limits_; }
  Totals<ActorStats>& counters() { return locations_->counters(); }
  LocationTable& locations() { return *locations_; }
  OperationsInFlight& in_flight() { return *in_flight_; }
  // Is cancelled by Close.
  Cancellation& closing() { return closing_; }
  // Null once closed.
  std::shared_ptr<MessageCarrier> carrier();
  Alarms& alarms() { return *alarms_; }
  // For failures that no caller receives.
  LogSink& log() const { return *log_; }
  FailureLogLimit& log_limit() { return log_limit_; }
  const std::string& self() const { return letters_->self(); }

  // For calls and publishers: not 0, and another one each time, also in another process.
  uint64_t NextNumber();

  void SetCalleeStarter(CalleeStarter starter);

  // Adds the messages and publications in flight, and the queued publications that have completed.
  void AddUnfinished(SentBy senders, UnfinishedWork& work);
  void AddPublisher(uint64_t incarnation, std::weak_ptr<StoppingPublisher> publisher);
  void RemovePublisher(uint64_t incarnation);
  std::vector<std::shared_ptr<StoppingPublisher>> Publishers();
  // As in LocationTable.
  std::shared_ptr<Outbox> Patterns();
  RoomQueues& room_queues() { return *room_queues_; }
  // Counts the open topic streams of all publishers.
  std::atomic<size_t>& topic_streams() { return topic_streams_; }
  // Counts the queued messages that were reported as OK and then failed, once for each subscriber.
  std::atomic<uint64_t>& lost_publications() { return lost_publications_; }

  // Moves `function` to the control thread, which runs it. False once closed: `function` is
  // unchanged.
  template <typename Function>
  bool TakeToControl(Function& function) {
    std::lock_guard lock(mutex_);
    if (carrier_ == nullptr) return false;
    PostTo(io_, std::move(function));
    return true;
  }
  // Runs `function` on the control thread, unless closed.
  template <typename Function>
  void OnControl(Function function) {
    TakeToControl(function);
  }
  // Runs `function` on the control thread when `slot` asks for one of the cancellation `types`: not
  // inside the slot, which may end with what is cancelled.
  template <typename Function>
  void OnCancel(asio::cancellation_slot slot, asio::cancellation_type types, Function function) {
    if (!slot.is_connected()) return;
    slot.assign([weak = weak_from_this(), types, function](asio::cancellation_type type) {
      const auto self = weak.lock();
      if (self != nullptr && (type & types) != asio::cancellation_type::none) {
        self->OnControl(function);
      }
    });
  }

  // Calls the completion of an operation, which may be inside its start. If that
  // starts the next operation, and so on, the stack would have no end: beyond kMostNested completions
  // inside each other, they are posted to the control thread. `io`: as for Completion::Complete.
  template <typename Result>
  void Complete(Completion<Result> completion, std::type_identity_t<Result>&& result,
                boost::asio::io_context* io = nullptr) {
    if (nested_ < kMostNested) {
      ++nested_;
      const absl::Cleanup leave = [] { --nested_; };
      return completion.CompleteFrom(io, result);
    }
    auto later = [ready = completion.With(std::move(result))]() mutable { ready.Run(nullptr); };
    if (!TakeToControl(later)) later();
  }

 private:
  static constexpr int kMostNested = 32;
  static inline thread_local int nested_ = 0;

  void ForgetDepartedPatterns();

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  FailureLogLimit log_limit_;
  const ActorLimits limits_;
  const std::shared_ptr<const LocalLetters> letters_;
  const std::shared_ptr<Alarms> alarms_;
  const std::shared_ptr<OutboxContext> outboxes_;
  std::atomic<uint64_t> numbers_;
  const std::shared_ptr<LocationTable> locations_;
  const std::shared_ptr<OperationsInFlight> in_flight_;
  Cancellation closing_;
  std::atomic<uint64_t> lost_publications_{0};
  std::atomic<size_t> topic_streams_{0};
  const std::shared_ptr<RoomQueues> room_queues_ = std::make_shared<RoomQueues>(alarms_);

  std::once_flag sweep_set_;

  std::mutex mutex_;
  std::shared_ptr<MessageCarrier> carrier_ ABSL_GUARDED_BY(mutex_);  // null: closed
  std::map<uint64_t, std::weak_ptr<StoppingPublisher>> publishers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_
