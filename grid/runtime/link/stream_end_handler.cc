// StreamEnd: how the handler of a stream is started, or rejected.
#include <algorithm>
#include <exception>
#include <mutex>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/link/stream_end.h"
#include "handlers/delivery.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

// A stream that waits this long for max_concurrent, while no permit is freed, causes a warning.
constexpr std::chrono::seconds kPermitsStuckAfter{10};

}  // namespace

class StreamEnd::HandlerTask final : public WorkerTask {
 public:
  HandlerTask(const Demand& demand, std::shared_ptr<StreamEnd> end)
      : WorkerTask(demand), end_(std::move(end)) {
    if (demand.entry->limits.max_concurrent != HandlerLimits::kUnlimited)
      alarm_ = end_->WatchPermits();
  }
  ~HandlerTask() override {
    if (alarm_.has_value()) end_->alarms_->Cancel(*alarm_);
  }

  StreamEnd& end() const { return *end_; }

  void RunOnWorker(const Permit& permit) override {
    const bool on_loop = demand().entry->run_on == RunOn::kIoThread;
    {
      std::lock_guard lock(end_->mutex_);
      end_->scheduled_ = nullptr;
      if (on_loop) end_->permit_.Hold(*end_->link_->context().workers, permit);
    }
    RequestContext& context = *end_->context_;
    context.set_queue_time(std::max(permit.started - demand().received, Duration(0)));
    if (on_loop) {
      return end_->Run([](StreamEnd& self, Session*, StreamMux*) {
        if (self.context_->cancelled()) return self.Reject(ShedFor(self.context_->cancellation()));
        self.StartOnLoop(*self.CurrentLink());
      });
    }
    Stream stream(end_);
    const auto& function = std::get<StreamFunction>(demand().entry->function);
    end_->Finish(internal::RunHandler([&] { return function(stream, context); }));
  }

  void Reject(std::unique_ptr<WorkerTask>, Shed why) override { end_->Reject(why); }
  absl::Status cancellation() const override { return end_->context_->cancellation(); }

 private:
  const std::shared_ptr<StreamEnd> end_;
  const Activity use_ = end_->use_;  // the function may go on after it has finished the stream
  std::optional<internal::Alarms::Id> alarm_;
};

bool StreamEnd::RejectIfStuck(Link& link, const HandlerEntry& entry, StreamMux* mux,
                              const internal::OutcomeReport& report) {
  internal::ManagerContext& manager = link.context();
  if (!manager.stream_work.AnyIsAbandoned() || manager.stream_work.Admit(entry, link.Now())) {
    return false;
  }
  const absl::Status error = link.CountShed(Shed::kCancelledLimit, entry);
  report.Send(error);
  link.session().Reject(mux, error);
  if (manager.WarningIsDue(absl::StrCat("stream work ", entry.id.value()))) {
    manager.Log(LogLevel::kWarning,
                absl::StrCat("new streams are rejected: ", error.message(),
                             "; check the disk, lock or service that they wait for"));
  }
  return true;
}

StreamSink* StreamEnd::Serve(std::shared_ptr<Link> link, const HandlerEntry& entry,
                             const InboundStream& stream, const internal::OutcomeReport& report) {
  if (RejectIfStuck(*link, entry, stream.mux, report)) return nullptr;
  const Priority priority = stream.mux->priority;
  const auto admitted =
      link->session().AdmitBytes(&entry, Overdraft::kRefused, 0, stream.initial.size());
  if (priority != Priority::kControl && !admitted.has_value()) return nullptr;
  auto end = std::make_shared<StreamEnd>(link->context().pool, link->home(), link->context().alarms,
                                         entry.compression, entry.read_pieces, report);
  // The watches of the directory must open also while the budget is used up.
  const Overdraft overdraft = priority == Priority::kControl && admitted != Overdraft::kAllowed
                                  ? link->session().OverdraftFor(Op::kConnectMux, 0)
                                  : *admitted;
  if (!link->pool().TryCopy(stream.initial, &end->initial_, overdraft) ||
      !end->meta_.TryKeep(stream.meta, link->pool(), overdraft)) {
    return nullptr;
  }
  end->entry_ = entry.self.lock();
  end->use_ = entry.use.lock();
  end->of_library_ = internal::reserved::Contains(entry.id);
  end->context_.emplace(link->caller(), entry.id, entry.subroute, stream.deadline, &link->pool(),
                        &link->context().server_interceptors);
  end->context_->BeginStream(end->entry_);
  end->context_->set_meta(end->meta_.view());
  end->context_->set_received(link->Now());
  end->context_->set_excess_us(stream.excess_us);
  end->context_->set_priority(priority);
  end->mux_ = stream.mux;
  std::unique_ptr<WorkerTask> task;
  const bool deferred = link->Defers(entry, priority);
  if (entry.is_scheduled() || deferred) {
    const Demand demand{&entry, link->caller().connection, priority, link->Now(), stream.deadline};
    task = std::make_unique<HandlerTask>(demand, end);
  }
  {
    std::lock_guard lock(end->mutex_);
    end->link_ = link;
    end->self_ = end;
    end->activity_ = link->activity();
    end->scheduled_ = task.get();
    if (stream.input_closed) end->inbox_.Close(absl::OkStatus());
  }
  if (task == nullptr) {
    end->StartOnLoop(*link);
  } else {
    deferred ? link->Defer(std::move(task)) : link->Schedule(std::move(task));
  }
  return end.get();
}

void StreamEnd::StartDeferred(WorkerTask& task, Link& link) {
  StreamEnd& end = static_cast<HandlerTask&>(task).end();
  {
    std::lock_guard lock(end.mutex_);
    end.scheduled_ = nullptr;
  }
  end.StartOnLoop(link);
}

void StreamEnd::StartOnLoop(Link& link) {
  const std::shared_ptr<StreamEnd> self = shared_from_this();
  const auto* const starter = std::get_if<StreamStarter>(&entry_->function);
  if (starter == nullptr) {
    CoroutineSignal signal = NewCoroutineSignal();
    coroutine_ = signal;
    return SpawnHandler(link.loop(), RunCoroutine(self), std::move(signal));
  }
  kept_ = true;
  const absl::Status started = internal::RunHandler([&] {
    (*starter)(Stream(self), *context_);
    return absl::OkStatus();
  });
  if (!started.ok()) Finish(started);
}

asio::awaitable<void> StreamEnd::RunCoroutine(std::shared_ptr<StreamEnd> end) {
  const Activity use = end->entry_->use.lock();  // as in HandlerTask
  Stream stream(end);
  absl::Status status;
  try {
    asio::awaitable<absl::Status> running =
        std::get<StreamCoroutine>(end->entry_->function)(stream, *end->context_);
    status = co_await std::move(running);
  } catch (...) {
    status = internal::ExceptionError();
  }
  end->Finish(std::move(status));
}

internal::Alarms::Id StreamEnd::WatchPermits() {
  return After(kPermitsStuckAfter, internal::IfAlive(this, &StreamEnd::WarnIfPermitsAreStuck));
}

void StreamEnd::WarnIfPermitsAreStuck() {
  std::unique_lock lock(mutex_);  // keeps a worker from destroying the task
  if (scheduled_ == nullptr) return;
  const std::shared_ptr<Link> link = link_;
  internal::ManagerContext& manager = link->context();
  const bool stuck =
      manager.workers->LacksPermitSince(*scheduled_, manager.clock->Now() - kPermitsStuckAfter);
  lock.unlock();
  WatchPermits();
  if (!stuck || !manager.WarningIsDue(absl::StrCat("permits ", entry_->id.value()))) return;
  manager.Log(
      LogLevel::kWarning,
      absl::StrCat("streams wait for ", entry_->Describe(), ": none of its max_concurrent (",
                   entry_->limits.max_concurrent, ") calls has ended for ",
                   kPermitsStuckAfter.count(),
                   " s. If its streams depend on each other, remove that limit; otherwise check "
                   "whether the handler is stuck"));
}

// Loop thread: the stream has ended. True if its handler had not started, and now never will.
bool StreamEnd::WithdrawHandler(const absl::Status& why) {
  std::unique_ptr<WorkerTask> task;
  {
    // The lock keeps a worker from destroying the task meanwhile.
    std::lock_guard lock(mutex_);
    if (scheduled_ != nullptr) task = link_->Withdraw(*scheduled_);
  }
  if (task != nullptr) Reject(ShedFor(why));
  return task != nullptr;
}

// Any thread.
void StreamEnd::Reject(Shed why) {
  {
    std::lock_guard lock(mutex_);
    scheduled_ = nullptr;
  }
  Run([why](StreamEnd& self, Session* session, StreamMux* mux) {
    if (mux != nullptr) {
      self.mux_ = nullptr;
      const absl::Status error = self.CurrentLink()->CountShed(why, *self.entry_);
      self.report_.Send(error);
      session->Reject(mux, error);
    }
    self.Release();
  });
}

void StreamEnd::EndUnless(Session& session,
                          absl::FunctionRef<absl::Status(const CallRoute&)> check) {
  if (mux_ == nullptr || mux_->over || !context_.has_value()) return;
  const std::optional<CallRoute> route = internal::RouteOfOpenStream(*context_);
  const absl::Status allowed = route.has_value() ? check(*route) : absl::OkStatus();
  if (!allowed.ok()) session.Abort(mux_, WithDelivery(allowed, Delivery::kExecuted));
}

void StreamEnd::OnHandlerRemoved(Session& session) {
  if (mux_ == nullptr) return;
  session.Abort(mux_, WithDelivery(absl::UnavailableError(entry_->Describe() + " has been removed"),
                                   Delivery::kMaybeExecuted));
}

void StreamEnd::ListIn(CallList& list) {
  std::lock_guard lock(mutex_);
  if (orphan_ != nullptr || mux_ == nullptr) return;
  CallInFlight call{.peer = context_->caller().host, .ended = mux_->over};
  if (mux_->wants_credit && !mux_->over) call.state = CallInFlight::State::kWaitingForCredit;
  if (scheduled_ != nullptr) call.state = CallInFlight::State::kQueued;
  list.Add(std::move(call), context_->received(), context_->deadline(), entry_.get());
}

void StreamEnd::OnOutlived() {
  std::lock_guard lock(mutex_);
  if (kept_ || orphan_ != nullptr) return;
  orphan_ = link_->context().orphans->Add(*entry_, *context_, home_, coroutine_);
}

void StreamEnd::Orphan() {
  const std::shared_ptr<StreamEnd> self = shared_from_this();
  if (!kept_) return OnOutlived();
  // No code of the handler runs; the program only keeps the handle, perhaps for ever. The stream has
  // ended, and a stop does not wait for it. Its context stays valid until Finish.
  former_link_ = CurrentLink();
  mux_ = nullptr;
  Release();
}

}  // namespace grid
