// SystemCore: the implementation of ActorSystem: its residents, and how they start and end.
//
// A start: room and checks, the name in the directory, then the box, then the letters:
//
//   Claim --> Directory::Register --> Resident, Residents::Add --> ActorCell::Start --> handle
//                                        ^                              | it ends, by whatever
//                 a shared name's lease  |                              v
//                 was lost: registered --+     Residents::Remove, the name is given back
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_CORE_H_

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/host/actor_threads.h"
#include "grid/actor/internal/host/delivery_server.h"
#include "grid/actor/internal/host/remembered_calls.h"
#include "grid/actor/internal/host/resident.h"
#include "grid/actor/internal/host/residents.h"
#include "grid/actor/internal/send/recipients_context.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/internal/system/actor_monitor.h"
#include "grid/actor/internal/system/resident_index.h"
#include "grid/actor/internal/system/router.h"
#include "grid/actor/internal/system/subscription_ends.h"
#include "grid/actor/internal/system/system_stop.h"
#include "grid/actor/internal/topics/topic_server.h"
#include "grid/actor/internal/topics/topic_table.h"
#include "grid/loop/waiting_list.h"

namespace grid::internal {

struct ActorSystemOptions {
  // Runs timers, and callbacks of the directory. It must run until Stop has completed, and exist
  // until the system is gone and the manager, whose threads post to it, has stopped.
  boost::asio::io_context* io = nullptr;
  int threads = -1;  // NodeOptions::actor_threads
  ActorLimits limits = {};
  std::chrono::milliseconds drain{30'000};  // NodeOptions::drain_timeout
  std::shared_ptr<Clock> clock = nullptr;   // the manager's; null: the real one
  std::shared_ptr<LogSink> log = nullptr;   // null: DefaultLog
  uint64_t seed = 0;                        // for routing, pauses and call ids; 0: random
};

class SystemCore final : public ActorHost, public std::enable_shared_from_this<SystemCore> {
 public:
  // A manager has at most one system. It and `directory` must outlive the system, whose destructor
  // kills all actors and waits for their threads. kInvalidArgument names the invalid option.
  static absl::StatusOr<std::unique_ptr<ActorSystem>> MakeSystem(Manager& manager,
                                                                 Directory& directory,
                                                                 ActorSystemOptions options);
  SystemCore(Manager& manager, Directory& directory, ActorSystemOptions options,
             ActorSystem* system);
  static SystemCore& Of(const ActorSystem& from) { return *from.core_; }

  // Registers the handlers, and begins to watch the threads; before anything else.
  absl::Status Serve(Manager& manager);

  void Start(const Name& name, ActorFactory factory, const ActorOptions& options,
             Completion<absl::StatusOr<ActorHandle>> completion);
  void OpenMailbox(const Name& name, const ActorOptions& options,
                   Completion<absl::StatusOr<Mailbox>> completion);
  // Starts the actor of Node::Subscribe under a name that is never used again, and then calls
  // Resident::AwaitPublishers.
  void StartSubscriber(std::string_view filter, ActorFactory factory, bool spends_credit,
                       Completion<absl::StatusOr<ActorHandle>> completion);
  // Resident::AwaitPublishers for a subscriber that Start has started.
  static void AwaitPublishers(const ActorHandle& subscriber, bool spends_credit,
                              Completion<absl::Status> completion);
  // Holds the name of `box` until that has stopped. On the strand of `actor`.
  void Subscribe(const std::shared_ptr<SubscriptionBox>& box, std::string_view filter,
                 const ActorCell& actor);
  const std::shared_ptr<RecipientsContext>& context() const { return context_; }
  TopicTable& publishers() { return publishers_; }
  ResidentList All(const Path& path = Path::Root()) const;
  std::vector<Entry> List() const;
  size_t MarkAllDraining();
  void Stop(Completion<absl::Status> completion) {
    StopWithin(options_.drain, std::move(completion));
  }
  void StopWithin(Duration limit, Completion<absl::Status> completion);

  // The steps of a node's stop that precede StopWithin (grid/node/orderly_stop.cc).
  void BeginStop(Duration limit);
  void AdmitOnly(Residents::Admission admits);
  // Retires these actors (ResidentBox::Retire), and adds the waits for their ends to `ends`.
  // `unused_since` leaves out those that have had work after that time.
  void StopWhere(absl::FunctionRef<bool(const Entry&, bool has_hook)> chosen,
                 UnfinishedWork* ends = nullptr,
                 std::optional<TimePoint> unused_since = std::nullopt);
  SubscriptionEnds& subscription_ends() { return *subscription_ends_; }
  // Whether no actor has had work since then.
  bool IsIdleSince(TimePoint since) const;
  // Adds the present contents of all mailboxes, and the messages in flight.
  void AddUnfinished(SentBy senders, UnfinishedWork& work);
  bool HasSession() const;

  // Ends everything without handling the letters that wait. Returns when nothing runs any more.
  void Close();
  ActorStats Stats() const;
  // Only `residents` and `residents_by_kind`, for which no actor is visited.
  ActorStats ResidentCounts() const;
  // Only ActorStats::handlers, which visits no actor.
  std::vector<HandlerStats> MessageCounts() const { return runtime_->letters.Sums(); }

  ActorRuntime& runtime() const { return *runtime_; }
  // For the operations of ActorSystem. It stays open after Kill, while the control thread runs.
  CallGate& entry_gate() { return entry_gate_; }

  // ActorHost.
  const std::string& self() const override { return context_->self(); }
  void StartActor(const Name& name, ActorFactory factory, ActorOptions options,
                  Completion<absl::StatusOr<uint64_t>> completion) override;
  void MarkDraining(const Name& name, uint64_t epoch) override;
  bool Trusts(const Name& name, uint64_t epoch, const Caller& caller) const override;
  bool Admits(const Caller& caller) const override { return residents_->Admits(caller); }
  Duration RestartPause(const Name& name) const override {
    return runtime_->restart_pauses.Left(name, options_.clock->Now());
  }
  std::vector<LocalActor> ActorsUnder(const Path& path) const override;
  uint64_t changes() const override { return changes_; }
  bool RunsHere() const override {
    return runtime_->threads.get_executor().running_in_this_thread();
  }
  void StopActor(const Name& name, uint64_t epoch, StopMode mode,
                 Completion<StopOutcome> completion) override;

  void RetireActor(const Name& name, uint64_t epoch, Completion<absl::Status> completion) override;
  void ReplaceActor(const Name& name, uint64_t epoch,
                    Completion<std::optional<Attributes>> completion) override;

 private:
  class SessionProbe;
  using Claimed = absl::StatusOr<std::shared_ptr<Resident>>;
  using ClaimedFunction = absl::AnyInvocable<void(Claimed)>;

  void Claim(const Name& name, const ActorOptions& options, ClaimedFunction done);
  void OnRegistered(const ActorOptions& options, absl::StatusOr<Registration> registered,
                    ClaimedFunction done);
  // Delivers the resident's messages to `box`. A lost lease is reported to `box`, unless the name is
  // shared and so can be registered again.
  void Attach(const std::shared_ptr<Resident>& resident, const std::shared_ptr<ResidentBox>& box);
  void OnLeaseLost(const std::shared_ptr<Resident>& resident, const LeaseToken& token);
  // For a shared name, which is registered again after a lost lease.
  void HoldShared(const std::shared_ptr<Resident>& resident);
  bool Reclaim(const Resident& resident, NameHolder::Registered registered);
  void OnReclaimed(const std::shared_ptr<Resident>& resident, absl::StatusOr<Registration>& again);
  void StartOnce(const Name& name, ActorFactory factory, const ActorOptions& options,
                 Completion<absl::StatusOr<ActorHandle>> completion);
  void LiftEpochs(uint64_t fence, Completion<absl::Status> completion);
  void Release(const std::shared_ptr<Resident>& resident, const absl::Status& why);
  void OnEnded(const std::shared_ptr<Resident>& resident, const absl::Status& why);
  // The same once the directory has the mark "started" of an actor with Kind::revive, because other hosts
  // revive a name that ends without it. `unmarked` may be null.
  void OnEndedAfterMark(const std::shared_ptr<Resident>& resident, const absl::Status& why,
                        const std::shared_ptr<Cancellation>& unmarked);
  void OnReleased(const Resident& resident);
  void OnSubscriptionEnded(const std::shared_ptr<Resident>& resident);
  std::shared_ptr<Resident> Find(const Name& name, uint64_t epoch) const;
  // Gets OK or kNotFound, and the cell of an actor that has stopped.
  using EndFunction = absl::AnyInvocable<void(absl::Status found, ActorCell* ended)>;
  // Returns the actor, or null if it is not here. Calls `done` when it has ended, on the control thread.
  std::shared_ptr<Resident> AwaitEnd(const Name& name, uint64_t epoch, EndFunction done);
  std::shared_ptr<ResidentBox> FencedPredecessor(const Target& next) const;
  // Whether actors may still start.
  bool IsOpen() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return directory_ != nullptr && stop_.phase() < SystemStop::Phase::kDraining;
  }
  void CutBacklogs();
  void StopAll(StopMode mode);
  void OnDrainOver();
  void CheckStopped();
  // Each calls the monitor, and schedules its own next call.
  void WatchThreads();
  void WatchStuckActors();

  CallGate entry_gate_;
  const ActorSystemOptions options_;
  const bool client_;
  const std::shared_ptr<WaitingList> stop_waiting_;
  ActorThreads threads_;
  const std::shared_ptr<SessionProbe> session_;
  const std::shared_ptr<ActorRuntime> runtime_;
  const std::shared_ptr<RememberedCalls> remembered_;
  const std::shared_ptr<internal::Residents> residents_;
  const std::shared_ptr<TopicServer> topics_;
  const std::shared_ptr<Router> carrier_;
  const std::shared_ptr<DeliveryServer> server_;
  const std::shared_ptr<RecipientsContext> context_;
  const std::shared_ptr<SubscriptionEnds> subscription_ends_;
  TopicTable publishers_{options_.limits.max_locations / 2};

  ActorMonitor monitor_;
  std::atomic<uint64_t> changes_{0};

  mutable std::mutex mutex_;
  Directory* directory_ ABSL_GUARDED_BY(mutex_);  // null: closed
  // The names of actors with Kind::revive that Close has killed. They must end with the session,
  // because other hosts take an earlier release for a deliberate stop.
  std::vector<Registration> abandoned_ ABSL_GUARDED_BY(mutex_);
  ResidentIndex index_ ABSL_GUARDED_BY(mutex_);
  SystemStop stop_ ABSL_GUARDED_BY(mutex_){*runtime_, options_.drain};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_CORE_H_
