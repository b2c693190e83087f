#include "grid/runtime/link/stream_end.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/io/io_loop.h"
#include "handlers/delivery.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/internal/user_code.h"

namespace grid {

class StreamEnd::Task final : public LinkTask {
 public:
  Task(std::shared_ptr<StreamEnd> end, Action action)
      : end_(std::move(end)), action_(std::move(action)) {}
  void Run(Link& link) override { action_(*end_, &link.session(), end_->mux_); }
  Action TakeAction() { return std::move(action_); }

 private:
  const std::shared_ptr<StreamEnd> end_;
  Action action_;
};

StreamEnd::StreamEnd(std::shared_ptr<BufferPool> pool, LoopRef home,
                     std::shared_ptr<internal::Alarms> alarms, const Compression& compression,
                     bool read_pieces, internal::OutcomeReport report)
    : pool_(std::move(pool)),
      home_(std::move(home)),
      alarms_(std::move(alarms)),
      compression_(compression),
      read_pieces_(read_pieces),
      report_(std::move(report)) {}

StreamEnd::~StreamEnd() = default;

std::shared_ptr<Link> StreamEnd::CurrentLink() {
  std::lock_guard lock(mutex_);
  return link_;
}

// Completes an operation that is just being started, or whose end is no event of its own.
void StreamEnd::Later(Link* here, ReadyCompletion completion) {
  if (here != nullptr) {
    here->Later(std::move(completion));
  } else if (completion.CanPostBeside(home_.loop().io())) {
    completion.Post();  // under no lock, because the executor is the program's code
  } else {
    CompleteLater(home_, std::move(completion));
  }
}

internal::Alarms::Id StreamEnd::After(std::chrono::milliseconds timeout,
                                      absl::AnyInvocable<void()> expire) {
  using std::chrono::milliseconds;
  return alarms_->After(std::clamp(timeout, milliseconds(0), milliseconds(UINT32_MAX)),
                        std::move(expire));
}

void StreamEnd::Run(Action action) {
  std::shared_ptr<Link> link;
  {
    std::lock_guard lock(mutex_);
    if (link_ == nullptr && !released_) {
      before_open_.push_back(std::move(action));
      return;
    }
    link = link_;
  }
  if (link == nullptr) return action(*this, nullptr, nullptr);
  if (link->loop().RunningHere()) {
    action(*this, &link->session(), mux_);
    return link->Changed();
  }
  auto task = std::make_unique<Task>(shared_from_this(), std::move(action));
  Task* const raw = task.get();
  std::unique_ptr<LinkTask> posted = std::move(task);
  if (!link->Post(posted)) raw->TakeAction()(*this, nullptr, nullptr);
}

// --- Opening ---

void StreamEnd::AfterWait(absl::AnyInvocable<void()> over) {
  Run([over = std::move(over)](StreamEnd&, Session*, StreamMux*) mutable { over(); });
}

void StreamEnd::BeginCall(HandlerId handler, const ParentCall& parent,
                          std::chrono::milliseconds idle_timeout) {
  name_ = handler.name();
  of_library_ = internal::reserved::Contains(handler);
  const auto end_if_idle = [idle_timeout](StreamEnd* end) {
    std::unique_lock lock(end->mutex_);
    if (end->end_.has_value() || !end->idle_->Check()) return;
    const bool unopened = end->link_ == nullptr;
    const absl::Status late =
        WithDelivery(absl::DeadlineExceededError(
                         absl::StrCat(unopened ? "there was no connection" : "no message came",
                                      " within the idle_timeout of ", idle_timeout.count(), " ms")),
                     unopened ? Delivery::kNotSent : Delivery::kMaybeExecuted);
    if (unopened) end->SetEnd(late);  // as in Cancel
    lock.unlock();
    if (unopened) return end->Fail(late);
    end->Run([late](StreamEnd& self, Session* session, StreamMux* mux) {
      if (mux == nullptr) return;
      session->SetTime(self.CurrentLink()->Now());
      session->Abort(mux, late);
    });
  };
  if (idle_timeout.count() > 0)
    idle_ = std::make_unique<StreamIdleTimeout>(idle_timeout, *alarms_,
                                                internal::IfAlive(this, end_if_idle));
  if (parent) parent_.Start(parent.Get().cancellation, internal::IfAlive(this, &StreamEnd::Cancel));
}

void StreamEnd::Observe(std::shared_ptr<StreamObserver> observer) {
  std::unique_lock lock(mutex_);
  const std::optional<absl::Status> end = end_;
  const bool has_message = inbox_.unread() > 0;
  if (!end.has_value()) observer_ = observer;
  reports_message_.store(!has_message, std::memory_order_relaxed);
  lock.unlock();
  if (has_message) observer->OnFirstMessage();
  if (end.has_value()) observer->OnEnded(*end, draining());
}

void StreamEnd::AfterInputIsRead(absl::AnyInvocable<void()> read) {
  Run([read = std::move(read)](StreamEnd& self, Session* session, StreamMux* mux) mutable {
    if (mux == nullptr) return;
    self.on_input_read_ = std::move(read);
    session->RequestReadReceipt(mux);
  });
}

void StreamEnd::Open(const std::shared_ptr<Link>& link, const OutgoingStream& out) {
  {
    std::lock_guard lock(mutex_);
    if (end_.has_value()) return;  // cancelled while it waited
    link_ = link;
    self_ = shared_from_this();
  }
  OutgoingPayload initial;
  if (!out.compressed.tried()) initial = link->compressor().Compress(compression_, out.initial);
  const absl::StatusOr<StreamMux*> mux = link->session().OpenStream(
      {.handler = out.handler.value(),
       .subroute = out.subroute.has_value() ? &*out.subroute : nullptr,
       .initial = initial.Wire(out.initial).view(),
       .deadline = out.deadline,
       .has_input = out.has_input,
       .in_capacity = out.in_capacity,
       .out_capacity = out.out_capacity,
       .window = out.window,
       .read_pieces = out.read_pieces,
       .priority = out.priority,
       .compressed = out.compressed.tried() ? out.compressed : initial.compressed,
       .meta = out.meta.view(),
       .fingerprint = out.handler.fingerprint(),
       .of_library = out.handler.of_library()},
      this, link->NowFor(out.deadline));
  if (!mux.ok()) {
    const std::shared_ptr<StreamEnd> keep = shared_from_this();
    return Fail(mux.status());
  }
  mux_ = *mux;
  if (idle_ != nullptr) {
    mux_->on_fragment = [this] {
      std::lock_guard lock(mutex_);
      idle_->OnFragment();
    };
  }
  if (!out.has_input) {
    std::lock_guard lock(mutex_);
    send_closed_ = true;
  }
  RunBeforeOpen(&link->session());
  link->Changed();
}

void StreamEnd::Fail(const absl::Status& status) {
  End(status);
  Release();
  RunBeforeOpen(nullptr);  // after Release nothing is added
}

void StreamEnd::RunBeforeOpen(Session* session) {
  std::unique_lock lock(mutex_);
  std::optional<BlockedWrite> write = std::exchange(write_before_open_, std::nullopt);
  std::vector<Action> waiting = std::exchange(before_open_, {});
  lock.unlock();
  const auto mux = [&] { return session != nullptr ? mux_ : nullptr; };
  if (write.has_value()) SendKept(session, mux(), *std::move(write));
  for (Action& action : waiting) action(*this, session, mux());
}

// --- Ending ---

void StreamEnd::CloseSend() {
  if (Inherited()) return;
  {
    std::lock_guard lock(mutex_);
    if (is_handler() || send_closed_) return;
    send_closed_ = true;
  }
  Run([](StreamEnd& self, Session* session, StreamMux* mux) {
    if (mux == nullptr) return;
    if (!self.SendOutbox(session, mux) || self.blocked_write_.has_value()) {
      self.close_after_write_ = true;
    } else {
      self.HalfClose(*session, mux);
    }
  });
}

void StreamEnd::HalfClose(Session& session, StreamMux* mux) {
  half_closed_.store(true, std::memory_order_release);
  session.CloseSend(mux);
}

void StreamEnd::Cancel() {
  if (Inherited()) return;
  if (is_handler()) return Finish(absl::CancelledError("the handler cancelled the stream"));
  const absl::Status unsent =
      WithDelivery(absl::CancelledError("the stream was cancelled"), Delivery::kNotSent);
  bool unopened;
  {
    std::lock_guard lock(mutex_);
    if (end_.has_value()) return;
    unopened = link_ == nullptr;
    // With the same lock: from here on Open, which may be under way on its own thread, gives up.
    if (unopened) SetEnd(unsent);
  }
  if (unopened) return Fail(unsent);
  Run([](StreamEnd& self, Session* session, StreamMux* mux) {
    if (mux == nullptr) return;
    self.mux_ = nullptr;
    session->SetTime(self.CurrentLink()->Now());
    session->CancelStream(mux);
    self.End(
        WithDelivery(absl::CancelledError("the stream was cancelled"), Delivery::kMaybeExecuted));
    self.FailBlockedWrite();
    self.Release();
  });
}

void StreamEnd::Finish(absl::Status status) {
  if (Inherited()) return;
  if (!is_handler()) return Cancel();
  {
    std::lock_guard lock(mutex_);
    if (send_closed_) return;
    send_closed_ = true;
  }
  context_->Finish();
  Run([status = std::move(status)](StreamEnd& self, Session* session, StreamMux* mux) {
    self.FinishAfterWrites(session, mux, status);
  });
}

void StreamEnd::FinishAfterWrites(Session* session, StreamMux* mux, absl::Status status) {
  if (mux == nullptr) return FinishNow(session, mux, status);
  // Abort a blocked write if the caller's side is still open, because that caller may never read and
  // grant credit. Messages that Write has already accepted are still sent.
  if (blocked_write_.has_value() && !status.ok() && !mux->received_eof)
    FinishBlockedWrite(absl::AbortedError("the handler has ended the stream with an error"));
  if (SendOutbox(session, mux) && !blocked_write_.has_value())
    return FinishNow(session, mux, status);
  finish_after_write_ = std::move(status);
  RequestLastCredit(session, mux);
}

void StreamEnd::RequestLastCredit(Session* session, StreamMux* mux) {
  if (!draining() || mux == nullptr || finish_after_write_.value_or(absl::OkStatus()).ok()) return;
  // Wait until earlier messages are sent, because they would otherwise use up the requested credit.
  if (!blocked_write_.has_value() || !unsent_.empty()) return;
  session->RequestLastCredit(mux, blocked_write_->message.UnsentBytes(blocked_write_->payload));
}

void StreamEnd::FinishNow(Session* session, StreamMux* mux, const absl::Status& status) {
  report_.Send(status);
  if (mux != nullptr) {
    mux_ = nullptr;
    const TimePoint now = CurrentLink()->Now();
    mux->counted.Handled(context_->queue_time(), now);
    session->SetTime(now);
    session->Finish(mux, status);
  }
  End(absl::FailedPreconditionError("the handler has ended the stream"));
  Release();
}

void StreamEnd::Abandon() {
  if (is_handler()) {
    Finish(absl::InternalError("the handler dropped the stream without ending it"));
  } else {
    Cancel();
  }
}

void StreamEnd::OnEnd(const absl::Status& status) {
  const std::shared_ptr<StreamEnd> keep = shared_from_this();
  // Handler's end: the mux stays until Finish.
  StreamMux* const mux = mux_;
  if (!is_handler()) mux_ = nullptr;
  if (const std::shared_ptr<Link> link = status.ok() ? nullptr : CurrentLink()) {
    WarnIfOverLimit(*link, status);
    if (is_handler())
      link->context().stream_work.Record(context_->work(), StreamWork::Event::kAbandoned,
                                         link->Now());
  }
  End(status);
  FailBlockedWrite();
  unsent_ = {};
  if (!is_handler()) return Release();
  if (WithdrawHandler(status)) return;
  DropUnreadIfHung(0);
  context_->Cancel(status);
  if (!finish_after_write_.has_value()) return;
  const std::shared_ptr<Link> link = CurrentLink();
  if (link != nullptr) AfterWrite(&link->session(), mux);
}

// Only this end's limits on what it receives end a stream with such a status.
void StreamEnd::WarnIfOverLimit(Link& link, const absl::Status& status) const {
  if (!absl::IsResourceExhausted(status) || IsRemote(status)) return;
  const std::string what = is_handler() ? entry_->Describe() : "a call";
  if (!link.context().WarningIsDue(
          absl::StrCat("stream limit ", is_handler() ? entry_->id.value() : 0)))
    return;
  link.context().Log(
      LogLevel::kWarning,
      absl::StrCat("a limit has ended a stream of ", what, " with ", link.caller().Describe(), ": ",
                   status.message(), "; check whether its reader is stuck, or raise the limit"));
}

void StreamEnd::OnDrain(absl::AnyInvocable<void()> callback) {
  if (Inherited()) return;
  {
    std::lock_guard lock(mutex_);
    if (released_) return;
    if (!draining()) return on_drain_.push_back(std::move(callback));
  }
  callback();
}

void StreamEnd::OnDraining() {
  // A callback may end the stream.
  const std::shared_ptr<StreamEnd> keep = shared_from_this();
  std::vector<absl::AnyInvocable<void()>> callbacks;
  {
    std::lock_guard lock(mutex_);
    draining_.store(true, std::memory_order_release);
    callbacks.swap(on_drain_);
  }
  for (auto& callback : callbacks) internal::RunCallback(nullptr, callback);
  if (is_handler()) context_->Drain();
  if (finish_after_write_.has_value()) Run(&StreamEnd::RequestLastCredit);
}

void StreamEnd::SetEnd(const absl::Status& status) {
  if (end_.has_value()) return;
  end_ = internal::WithHandlerName(status, name_);
  inbox_.Close(*end_);
  if (idle_ != nullptr) idle_->OnEnd();
}

void StreamEnd::End(const absl::Status& status) {
  report_.Send(status);
  StreamReader reader;
  std::optional<StreamInbox::Taken> taken;
  std::shared_ptr<StreamObserver> observer;
  {
    std::lock_guard lock(mutex_);
    SetEnd(status);
    observer.swap(observer_);
    reader = inbox_.TakeReader();
    if (reader) taken = inbox_.Take();
  }
  if (observer != nullptr) observer->OnEnded(status, draining());
  if (taken.has_value()) Later(nullptr, reader.With(std::move(taken->result)));
}

void StreamEnd::Release() {
  std::shared_ptr<StreamEnd> self;
  std::shared_ptr<Link> link;
  Activity activity, use;  // a stop waits for the removal that `use` may complete
  std::shared_ptr<void> orphan;
  std::vector<absl::AnyInvocable<void()>> dropped;
  {
    std::lock_guard lock(mutex_);
    released_ = true;
    dropped.swap(on_drain_);
    self.swap(self_);
    link.swap(link_);
    activity.swap(activity_);
    use.swap(use_);
    orphan.swap(orphan_);
    permit_.Reset();
  }
}

}  // namespace grid
