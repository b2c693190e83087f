#include "grid/runtime/link/running_call.h"

#include <algorithm>
#include <exception>
#include <variant>

#include "handlers/internal/described_call.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

std::unique_ptr<RunningCall> AsCall(std::unique_ptr<WorkerTask> task) {
  return std::unique_ptr<RunningCall>(static_cast<RunningCall*>(task.release()));
}

}  // namespace

// Takes a call back to the I/O thread: with its permit, or because a worker has handed it back.
class RunningCall::StartTask final : public LinkTask {
 public:
  explicit StartTask(std::unique_ptr<RunningCall> call) : call_(std::move(call)) {}

  void Run(Link& link) override {
    if (call_->context_.cancelled()) {
      call_->shed_ = ShedFor(call_->context_.cancellation());
      return call_->Run(link);
    }
    if (!std::exchange(call_->handed_back_, false)) return StartOnLoop(std::move(call_));
    if (call_->use_ == nullptr) return link.TakeBack(std::move(call_));
    call_->shed_ = Shed::kHandlerRemoved;
    call_->Run(link);
  }

 private:
  std::unique_ptr<RunningCall> call_;
};

RunningCall::RunningCall(Link& link, const HandlerEntry& entry, const InboundRequest& request,
                         Buffer&& payload)
    : WorkerTask({.entry = &entry,
                  .peer = link.caller().connection,
                  .priority = request.priority,
                  .received = link.Now(),
                  .deadline = request.deadline,
                  .caller = &link.caller().host}),
      link_(link),
      request_(request),
      payload_(std::move(payload)),
      context_(link_.caller(), entry.id, entry.subroute, request.deadline, &link_.pool(),
               &link_.context().server_interceptors) {
  context_.set_received(demand().received);
  context_.set_excess_us(request.excess_us);
  context_.set_priority(request.priority);
  if (const size_t bytes = request.compressed.original_bytes; bytes != 0) [[unlikely]] {
    overdraft_ = link.session().AdmitBytes(&entry, overdraft_, bytes).value_or(overdraft_);
  }
}

bool RunningCall::KeepMeta(const CallMeta& meta, Overdraft overdraft) {
  if (!meta_.TryKeep(meta, link_.pool(), overdraft)) return false;
  context_.set_meta(meta_.view());
  return true;
}

// --- Running the handler ---

std::unique_ptr<RunningCall> RunningCall::StartAtOnce(std::unique_ptr<RunningCall> call) {
  RunningCall& started = *call;
  if (started.entry().waits_only_for_its_line()) {
    auto [task, permit] = started.link_.context().workers->StartOrJoinLine(std::move(call));
    if (task == nullptr) return nullptr;
    started.RunOnWorker(permit);
    if (!started.link_.EventHasTimeLeft()) {
      started.PassOn(std::move(task));
      return nullptr;
    }
    call = AsCall(std::move(task));
  }
  std::unique_ptr<RunningCall> answered;
  started.answered_at_once_ = &answered;
  StartOnLoop(std::move(call));
  // An answer from another thread is in the link's queue, which keeps the call alive.
  started.answered_at_once_ = nullptr;
  return answered;
}

void RunningCall::StartHeld(std::unique_ptr<WorkerTask> call) {
  if (const auto answered = StartAtOnce(AsCall(std::move(call)))) {
    answered->Give(answered.get());
    answered->link_.Changed();
  }
}

Buffer RunningCall::HandOver(Buffer payload) {
  // What the library's own handlers keep, such as the messages in a mailbox, is still buffered.
  if (internal::reserved::Contains(entry().id)) return payload;
  charged_ = internal::HandOver(payload);
  link_.pool().Charge(static_cast<ptrdiff_t>(charged_));
  return payload;
}

void RunningCall::EndCharge() {
  if (charged_ != 0) link_.pool().Charge(-static_cast<ptrdiff_t>(std::exchange(charged_, 0)));
}

void RunningCall::StartOnLoop(std::unique_ptr<RunningCall> call) {
  const auto& function = call->entry().function;
  if (const auto* starter = std::get_if<SingleStarter>(&function)) {
    call->reply_given_out_ = true;
    Buffer payload = call->HandOver(std::move(call->payload_));
    RequestContext& context = call->context_;
    SingleReply reply(call.release());
    // After an exception the reply answers for the call when it is destroyed.
    internal::RunCallback(nullptr,
                          [&] { (*starter)(std::move(payload), context, std::move(reply)); });
  } else if (std::holds_alternative<SingleCoroutine>(function)) {
    CoroutineSignal signal = NewCoroutineSignal();
    call->coroutine_ = signal;
    IoLoop& loop = call->link_.loop();
    SpawnHandler(loop, RunCoroutine(std::move(call)), std::move(signal));
  } else {
    absl::StatusOr<Buffer> result = call->RunFunction();
    Answer(std::move(call), std::move(result));
  }
}

asio::awaitable<void> RunningCall::RunCoroutine(std::unique_ptr<RunningCall> call) {
  absl::StatusOr<Buffer> result;
  try {
    result = co_await std::get<SingleCoroutine>(call->entry().function)(
        call->HandOver(std::move(call->payload_)), call->context_);
  } catch (...) {
    result = internal::ExceptionError();
  }
  Answer(std::move(call), std::move(result));
}

absl::StatusOr<Buffer> RunningCall::RunFunction() {
  // Freed on this thread: its next answer takes this block, which is in the cache, and need not
  // come back through the pool's shared list.
  Buffer payload = std::move(payload_);
  if (request_.compressed.original_bytes != 0) {
    const Buffer frame = std::move(payload);
    payload = Buffer();
    fault_ = (*link_.context().codec)
                 ->Decompress(frame, request_.compressed, link_.pool(), &payload, overdraft_);
    if (fault_ != CompressionFault::kNone) return Buffer();
  }
  if (payload.has_attachment()) {
    payload = HandOver(std::move(payload));
    context_.set_attachment(&payload.attachment());
  }
  absl::StatusOr<Buffer> result = internal::RunHandler(
      [&] { return std::get<SingleFunction>(entry().function)(payload, context_); });
  context_.set_attachment(nullptr);
  return result;
}

void RunningCall::RunOnWorker(const Permit& permit) {
  WorkerResponses& responses = link_.worker_responses();
  if (!responses.empty() && HeldCalls::MayWait(entry(), demand().priority) &&
      responses.WantsBack(entry(), link_.pool())) [[unlikely]] {
    handed_back_ = permit.unused = true;
    return;
  }
  has_permit_.store(true, std::memory_order_relaxed);
  // The worker may have read the clock just before the call arrived.
  context_.set_queue_time(std::max(permit.started - context_.received(), Duration(0)));
  if (entry().run_on == RunOn::kIoThread) return permit_.Hold(*link_.context().workers, permit);
  End(RunFunction());
  if (!result_.ok()) return;
  const size_t bytes =
      result_->size() + (result_->has_attachment() ? result_->attachment().size() : 0);
  if (bytes >= SplitSize::kLeast) responses.Add(entry(), bytes, link_.pool());
}

void RunningCall::PassOn(std::unique_ptr<WorkerTask> self) {
  std::unique_ptr<RunningCall> call = AsCall(std::move(self));
  if (entry().run_on == RunOn::kIoThread || handed_back_) {
    return link_.PostOrJoinEvent(std::make_unique<StartTask>(std::move(call)));
  }
  if (!TryAnswerDirectly()) PostToLink(std::move(call));
}

// Errors are rare, and the observers of interceptors belong on the I/O thread.
bool RunningCall::TryAnswerDirectly() {
  if (report_ || !result_.ok() || fault_ != CompressionFault::kNone) return false;
  queued = context_.queue_time();
  return link_.TryAnswerDirectly(request_, *this, *result_, compressed_, context_.added_metadata());
}

// --- Ending ---

void RunningCall::Reject(std::unique_ptr<WorkerTask> self, Shed why) {
  shed_ = why;
  PostToLink(AsCall(std::move(self)));
}

void RunningCall::Reply(absl::StatusOr<Buffer> result) {
  std::unique_ptr<RunningCall> call(this);
  // After Orphan the manager may have stopped, and its io_contexts may be gone.
  if (!reply_settled_.exchange(true)) Answer(std::move(call), std::move(result));
}

void RunningCall::End(absl::StatusOr<Buffer>&& result) {
  context_.Finish();
  permit_.Reset();
  EndCharge();
  result_ = std::move(result);
  CompressResult();
}

void RunningCall::Answer(std::unique_ptr<RunningCall> call, absl::StatusOr<Buffer>&& result) {
  call->End(std::move(result));
  Link& link = call->link_;
  if (!link.loop().RunningHere()) return PostToLink(std::move(call));
  // The session has not noted yet that the call is pending.
  if (call->answered_at_once_ != nullptr) {
    std::unique_ptr<RunningCall>* const answered = call->answered_at_once_;
    *answered = std::move(call);
    return;
  }
  // If a callback inside Cancel or Drain has ended the handler, the answer goes through the queue:
  // giving it destroys the call, and with it the context that runs the callbacks.
  if (call->in_callback_ || link.down()) return PostToLink(std::move(call));
  call->Run(link);
  call.reset();
  link.Changed();
}

void RunningCall::PostToLink(std::unique_ptr<RunningCall> call) {
  Link& link = call->link_;
  std::unique_ptr<LinkTask> task = std::move(call);
  link.Post(task);  // down: the answer is dropped with the task
}

// On the thread that the handler has ended on.
void RunningCall::CompressResult() {
  if (!entry().compression.enabled || !result_.ok() || context_.cancelled()) return;
  OutgoingPayload answer = link_.compressor().Compress(entry().compression, *result_);
  if (answer.compressed.original_bytes != 0) result_ = std::move(answer.frame);
  compressed_ = answer.compressed;
}

void RunningCall::Give(RunningRequest* running) {
  queued = context_.queue_time();
  if (shed_.has_value()) {
    const absl::Status why = link_.CountShed(*shed_, entry());
    report_.Send(why);
    link_.session().Reject(request_, running, why);
  } else if (fault_ != CompressionFault::kNone) {
    report_.Send(absl::InvalidArgumentError("the request can't be decompressed"));
    link_.session().RefuseCompressed(request_, running, fault_, link_.Now());
  } else if (result_.ok()) {
    report_.Send(result_.status());
    link_.session().Answer(request_, running, *std::move(result_), link_.Now(), compressed_,
                           context_.added_metadata());
  } else {
    report_.Send(result_.status());
    link_.session().AnswerError(request_, running, result_.status(), link_.Now(),
                                context_.added_metadata());
  }
}

void RunningCall::Cancel(const absl::Status& why) {
  if (std::unique_ptr<WorkerTask> self = link_.Withdraw(*this)) {
    return Reject(std::move(self), ShedFor(why));
  }
  in_callback_ = true;
  context_.Cancel(why);
  if (watcher_ != nullptr) watcher_->OnCancel(why);
  in_callback_ = false;
}

void RunningCall::Drain() {
  in_callback_ = true;
  context_.Drain();
  in_callback_ = false;
}

void RunningCall::OnHandlerRemoved() {
  use_ = entry().use.lock();
  std::unique_ptr<WorkerTask> self = link_.Withdraw(*this);
  self != nullptr ? Reject(std::move(self), Shed::kHandlerRemoved) : Drain();
}

void RunningCall::ListIn(CallList& list, bool held) const {
  if (orphan_ != nullptr) return;
  CallInFlight call{.peer = link_.caller().host, .ended = context_.cancelled()};
  if (entry().is_scheduled() && !has_permit_) call.state = CallInFlight::State::kQueued;
  if (held) call.state = CallInFlight::State::kHeld;
  if (const auto* const described = dynamic_cast<const internal::DescribedCall*>(watcher_.get())) {
    call.handler_name = described->message_type();
    call.subroute = described->actor();
  }
  list.Add(std::move(call), context_.received(), context_.deadline(), &entry());
}

void RunningCall::JoinOrphans() {
  if (reply_given_out_ || orphan_ != nullptr) return;
  orphan_ = link_.context().orphans->Add(entry(), context_, link_.home(), coroutine_);
}

void RunningCall::Orphan() {
  use_ = entry().use.lock();
  link_share_ = link_.shared_from_this();
  JoinOrphans();
  if (reply_given_out_ && !reply_settled_.exchange(true)) {
    // No code of the handler runs; the program only keeps the reply, perhaps for ever. So a stop
    // does not wait for it. From here on Reply may destroy the call.
    return;
  }
  activity_ = link_.activity();
}

}  // namespace grid
