// RecipientsContext: what all Recipients of one ActorSystem share: the MessageCarrier, the
// Directory, the control thread, limits and counters.
//
//   auto env = std::make_shared<RecipientsContext>(RecipientsContextOptions{...});
//   Recipients workers(RecipientsCore::Make(env, selector, routing, policy, std::nullopt));
//   env->Close();      // the system stops: what is under way ends, later verbs are refused
//
// Handles share it and may outlive the system. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_

#include <atomic>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/send/callee_starter.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/base/clock.h"
#include "grid/base/retry_budget.h"
#include "grid/base/totals.h"
#include "grid/directory/directory.h"
#include "grid/loop/alarms.h"
#include "grid/loop/io_strand.h"
#include "handlers/completion.h"

namespace grid::internal {

class RecipientsCore;
class TargetCache;

struct RecipientsContextOptions {
  std::shared_ptr<MessageCarrier> post;    // released by Close
  Directory* directory;                    // not used after Close
  boost::asio::io_context* io;             // the control thread's; must outlive Close
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  ActorLimits limits = {};
  uint64_t seed = 0;  // of routing, pauses and call ids; 0: from the system
};

class RecipientsContext final : public std::enable_shared_from_this<RecipientsContext> {
 public:
  explicit RecipientsContext(RecipientsContextOptions options);
  ~RecipientsContext();

  // Ends all verbs under way with kCancelled, and releases the MessageCarrier and the Directory:
  // afterwards neither they nor `io` are used any more. Idempotent.
  void Close();

  Clock& clock() const { return *clock_; }
  const LocalLetters& letters() const { return *letters_; }
  const ActorLimits& limits() const { return limits_; }
  Totals<ActorStats>& counters() { return counters_; }
  RetryBudget& retry_budget() { return retry_budget_; }
  Alarms& alarms() { return *alarms_; }
  const std::string& self() const { return letters_->self(); }

  // Any 64 bits; the same sequence for the same seed.
  uint64_t Random();
  double Fraction() { return static_cast<double>(Random() >> 11) * 0x1.0p-53; }  // 0 to 1
  // For calls and publishers: not 0, and another one each time, also in another process.
  uint64_t NextNumber();

  // Calls `function` under a lock: the Directory never calls back from inside. False once closed.
  bool WithDirectory(absl::FunctionRef<void(Directory&)> function);
  // As a CalleeStarter; false also where there is none, and once closed.
  bool StartCallee(const Name& name, std::chrono::milliseconds limit, CalleeStarted started);
  void SetCalleeStarter(CalleeStarter starter);

  // Moves `function` to the control thread, which runs it. False once closed: `function` is
  // unchanged.
  template <typename Function>
  bool TakeToControl(Function& function) {
    std::lock_guard lock(mutex_);
    if (closed_) return false;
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

  // Calls the completion of a verb. A verb that is over at once completes inside its start. If that
  // starts the next verb, and so on, the stack would have no end: beyond kMostNested completions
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

  // Registers `core`. Returns the MessageCarrier, to be kept until its Close; null once closed.
  std::shared_ptr<MessageCarrier> Add(RecipientsCore& core);
  void Remove(RecipientsCore& core);

  // This process holds `entry` from now on: the next message of a handle that matches it finds it.
  void Learn(const Entry& entry);
  // `entry` has ended.
  void Forget(const Entry& entry);

  // Calls TargetCache::Reached once there is a connection to `member`, or at once if there is one.
  void TellWhenConnected(const std::string& member, std::weak_ptr<TargetCache> cache);

 private:
  static constexpr int kMostNested = 32;
  static inline thread_local int nested_ = 0;

  using Caches = std::set<std::weak_ptr<TargetCache>, std::owner_less<>>;

  std::vector<std::shared_ptr<RecipientsCore>> ThoseWhoMean(const Entry& entry);
  void OnConnected(const std::string& member, const absl::Status& connected);

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const ActorLimits limits_;
  const std::shared_ptr<const LocalLetters> letters_;
  const std::shared_ptr<Alarms> alarms_;
  std::atomic<uint64_t> random_;
  std::atomic<uint64_t> numbers_;
  Totals<ActorStats> counters_;
  RetryBudget retry_budget_;

  std::mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::shared_ptr<MessageCarrier> carrier_ ABSL_GUARDED_BY(mutex_);
  Directory* directory_ ABSL_GUARDED_BY(mutex_);
  CalleeStarter callee_starter_ ABSL_GUARDED_BY(mutex_);  // null: none
  std::set<RecipientsCore*> cores_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Caches> disconnected_
      ABSL_GUARDED_BY(mutex_);  // by member; each waits once
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CONTEXT_H_
