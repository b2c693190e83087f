#include "grid/runtime/group/quorum_upload.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/base/invariant.h"
#include "grid/runtime/group/group_call.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/stream_end.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"
#include "handlers/internal/status_text.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

size_t UploadedBytes(const Buffer& message) { return message.size() + message.attachment().size(); }

const absl::Status& TooFewTargetsError() {
  static const auto& error =
      *new absl::Status(absl::CancelledError("cancelled, because too few targets are left"));
  return error;
}

// A stop ends a peer too, but leaves it in the manager.
bool WasRemovedFromManager(const Peer& peer) {
  return peer.ended() && !peer.is_self() && peer.core()->FindCaller(peer.host()).get() != &peer;
}

// One target's use of an attachment.
struct LentAttachment final : AttachmentOwner {
  explicit LentAttachment(Attachment of) : lent(std::move(of)) {}
  size_t HandOver() const override { return lent.HandOver(); }
  bool HasRelease() const override { return lent.HasRelease(); }

  const Attachment lent;
};

}  // namespace

QuorumUpload::QuorumUpload(std::shared_ptr<PeerSet> set, const Terms& terms,
                           FanOut::ResultCallback on_result)
    : set_(std::move(set)),
      handler_name_(terms.handler.name()),
      terms_(terms),
      on_result_(std::move(on_result)),
      rules_(terms.size.all, terms.size.rule, terms.max_backlog, context().clock->Now()),
      targets_(terms.size.all) {
  terms_.handler = terms.handler.Named(handler_name_);
}

ManagerContext& QuorumUpload::context() const { return set_->core()->context(); }
absl::Status QuorumUpload::CheckMayBlock() const { return context().loops->CheckMayBlock(); }

// --- The program's side ---

void QuorumUpload::Open(const std::vector<ChosenPeer>& peers, const QuorumRequests& requests,
                        const absl::Status& refusal, StreamOptions options) {
  options.answered_by = nullptr;
  has_deadline_ = options.timeout.count() != 0 ||
                  std::min(options.deadline, options.parent.Get().deadline) != TimePoint::max();
  window_bytes_ = options.window.bytes;
  for (size_t i = 0; i < targets_.size(); ++i) {
    const RawPeerRequest& to = requests.targets[i];
    Target& target = targets_[i];
    target.host = to.peer;
    target.subroute = to.subroute;
    target.name = QuorumTargetName(to.peer, to.subroute);
    target.peer = peers[i].peer;
    const BytesView initial = (requests.has_targets ? to.request : requests.common).view();
    const GroupCall call(terms_.handler, QuorumTargetPath(to));
    absl::StatusOr<Stream> opened =
        refusal.ok() ? call.OpenStream(*target.peer, initial, options) : refusal;
    if (opened.ok()) {
      target.stream = StreamEnd::Take(*std::move(opened));
      continue;
    }
    target.stream =
        std::make_shared<StreamEnd>(context().pool, LoopRef{context().loops, 0}, context().alarms,
                                    Compression(), false, OutcomeReport());
    target.stream->Fail(opened.status());
    rules_.Drop(i);
  }
  for (size_t i = 0; i < targets_.size(); ++i) Read(i);
}

void QuorumUpload::Write(UploadMessages messages, WriteHandler completion,
                         const Blocking* blocking) {
  const auto refuse = [&](const absl::Status& why) {
    CompleteLater({context().loops, 0}, completion.With(NotSent(why)));
  };
  if (set_->core()->Inherited()) return refuse(InheritedError());
  if (!messages.encoded.ok()) return refuse(PayloadError("message", messages.encoded));
  if (terms_.size.has_targets && messages.each.size() != targets_.size()) {
    return refuse(absl::InvalidArgumentError(
        absl::StrCat("Write has ", messages.each.size(), " messages for ", targets_.size(),
                     " targets: pass one for each target, also for those that have failed")));
  }
  std::vector<Buffer> buffers;
  buffers.reserve(messages.each.size());
  for (ScratchBuffer& one : messages.each) buffers.push_back(one.payload().Take(*context().pool));
  Lock lock(mutex_);
  Enter();
  if (const absl::Status idle = CheckIdle(); !idle.ok()) {
    lock.unlock();
    return refuse(idle);
  }
  BeginWait(completion.cancellation_slot(), blocking);
  writer_ = std::move(completion);
  unwritten_ = std::move(buffers);
  rules_.RequestWrite();
  Leave(std::move(lock), /*in_event=*/false);
}

void QuorumUpload::Finish(RawQuorumCompletion completion, const Blocking* blocking) {
  const LoopRef home{context().loops, 0};
  if (set_->core()->Inherited()) return CompleteLater(home, completion.With(InheritedError()));
  Lock lock(mutex_);
  Enter();
  if (const absl::Status idle = CheckIdle(); !idle.ok()) {
    lock.unlock();
    return CompleteLater(home, completion.With(idle));
  }
  BeginWait(completion.cancellation_slot(), blocking);
  finisher_ = std::move(completion);
  rules_.Finish();
  Leave(std::move(lock), /*in_event=*/false);
}

void QuorumUpload::Reclaim(size_t messages) {
  if (set_->core()->Inherited()) return;
  Lock lock(mutex_);
  Enter();
  rules_.Reclaim(messages);
  Leave(std::move(lock), /*in_event=*/false);
}

void QuorumUpload::Cancel(bool unless_finishing) {
  if (set_->core()->Inherited()) return;
  Lock lock(mutex_);
  Enter();
  if (unless_finishing && rules_.finishing()) return;
  DropAll(absl::CancelledError(unless_finishing ? "the upload was dropped before Finish"
                                                : "the upload was cancelled"));
  Leave(std::move(lock), /*in_event=*/false);
}

absl::Status QuorumUpload::CheckIdle() const {
  if (rules_.finishing()) {
    return absl::FailedPreconditionError("Finish has been called: open another upload");
  }
  return writer_ ? absl::FailedPreconditionError("a Write is in progress: await it first")
                 : absl::OkStatus();
}

void QuorumUpload::BeginWait(asio::cancellation_slot slot, const Blocking* blocking) {
  ++waits_;
  blocks_ = blocking != nullptr;
  if (slot.is_connected()) {
    OnCancellation(slot, IfAlive(this, &QuorumUpload::Interrupt, waits_,
                                 absl::CancelledError("the wait for the upload was cancelled")));
  }
  if (!blocks_ || !blocking->timeout.has_value()) return;
  timeout_ = context().alarms->At(
      DeadlineAfter(context().clock->Now(), *blocking->timeout),
      IfAlive(this, &QuorumUpload::Interrupt, waits_,
              absl::DeadlineExceededError("the upload did not proceed before the timeout")));
}

void QuorumUpload::Interrupt(uint64_t wait, const absl::Status& why) {
  Lock lock(mutex_);
  Enter();
  if (wait != waits_) return;
  if (writer_) {
    EndWait(writer_.With(NotSent(why)), /*in_event=*/false);
  } else if (finisher_) {
    DropAll(why);
  }
  Leave(std::move(lock), /*in_event=*/false);
}

void QuorumUpload::EndWait(ReadyCompletion ready, bool in_event) {
  if (timeout_.has_value()) context().alarms->Cancel(*std::exchange(timeout_, std::nullopt));
  due_.emplace_back([this, ready = std::move(ready), unwritten = std::exchange(unwritten_, {}),
                     blocks = blocks_, in_event]() mutable {
    unwritten.clear();
    if (blocks) return ready.Run(nullptr);
    const LoopRef home{context().loops, 0};
    if (in_event) return CompleteFromEvent(home, std::move(ready));
    CompleteLater(home, std::move(ready));
  });
}

// --- Acting on the rules ---

bool QuorumUpload::MemoryIsShort() const {
  return context().upload_backlog_bytes > context().options.limits.max_buffered_bytes / 2;
}

// Polls the attachments, because their release may run under any lock of a connection.
void QuorumUpload::Enter() {
  for (size_t i = 0; i < targets_.size(); ++i) {
    auto& lent = targets_[i].lent;
    while (!lent.empty() && lent.front().second.expired()) lent.PopFront();
    rules_.SetOldestLent(i, lent.empty() ? SIZE_MAX : lent.front().first);
  }
  rules_.Advance(context().clock->Now(), MemoryIsShort());
}

void QuorumUpload::Leave(Lock lock, bool in_event) {
  // A completion may drop the handle.
  const std::shared_ptr<QuorumUpload> keep = shared_from_this();
  if (rules_.NeedsTicks()) DropStragglers();
  if (rules_.lost()) DropAll(TooFewTargetsError());
  const bool appends = writer_ && rules_.HasRoom();
  if (appends) Append();
  for (size_t i = 0; i < targets_.size(); ++i) TakeStep(i);
  if (appends) EndWait(writer_.With(absl::OkStatus()), in_event);
  if (finisher_ && rules_.reached()) OnReached(in_event);
  if (rules_.all_ended()) {
    if (writer_) EndWait(writer_.With(Error()), in_event);
    if (finisher_) EndWait(finisher_.With(Error()), in_event);
    if (timeout_.has_value()) context().alarms->Cancel(*timeout_);
    if (silence_.has_value()) context().alarms->Cancel(*silence_);
  }
  CountBacklogs();
  if (rules_.NeedsTicks() && !std::exchange(ticks_, true)) {
    context().alarms->After(UploadRules::kTick, IfAlive(this, &QuorumUpload::OnTick));
  }
  std::vector<absl::AnyInvocable<void()>> due = std::exchange(due_, {});
  lock.unlock();
  for (auto& action : due) std::exchange(action, nullptr)();
}

void QuorumUpload::DropStragglers() {
  const TimePoint now = context().clock->Now();
  Stragglers& known = context().stragglers;
  for (size_t i = 0; i < targets_.size(); ++i) {
    const std::string& route = targets_[i].name;
    // Cut a wait short only to free memory, because it can cost a healthy disk its copy.
    const bool stalled = rules_.IsStalled(i) && MemoryIsShort();
    if (!rules_.IsStraggler(i) && !(stalled && known.CutsShort(route, this, now))) continue;
    if (rules_.waiting(i) >= UploadRules::kAllowance) known.Add(route, now);
    set_->Count(&PeerGroupStats::dropped);
    Drop(i, absl::DeadlineExceededError(
                "dropped as a straggler: it has held up the upload while a quorum was idle"));
  }
}

// After the quorum, TrailingStreams bounds the rest. Targets that get the same messages share them.
void QuorumUpload::CountBacklogs() {
  size_t bytes = 0;
  for (size_t i = 0; i < targets_.size() && !rules_.reached(); ++i) {
    const size_t backlog = rules_.backlog(i);
    bytes = terms_.size.has_targets ? bytes + backlog : std::max(bytes, backlog);
  }
  if (bytes == counted_bytes_) return;
  Recount(context().upload_backlog_bytes, std::exchange(counted_bytes_, bytes), bytes);
}

void QuorumUpload::Append() {
  const auto message = [this](size_t i) -> const Buffer& {
    return unwritten_[terms_.size.has_targets ? i : 0];
  };
  rules_.Append([&](size_t i) { return UploadedBytes(message(i)); });
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (!rules_.IsLive(i)) continue;
    Buffer shared = Share(message(i), *context().pool);
    if (shared.has_attachment()) Lend(i, shared);
    targets_[i].backlog.PushBack(std::move(shared));
  }
}

void QuorumUpload::Lend(size_t index, Buffer& message) {
  const auto use = std::make_shared<const LentAttachment>(message.TakeAttachment());
  const Attachment tracked = Attachment::OwnedBy(use->lent.view(), use);
  message.Attach(use->lent.is_unchecked() ? tracked.Unchecked() : tracked);
  auto& lent = targets_[index].lent;
  lent.PushBack({rules_.appended() - 1, use});
  rules_.SetOldestLent(index, lent.front().first);
  if (use->HasRelease() && !silence_.has_value()) AwaitSilence();
}

void QuorumUpload::AwaitSilence() {
  silence_ = context().alarms->At(
      DeadlineAfter(context().clock->Now(), context().options.timeouts.request),
      IfAlive(this, &QuorumUpload::OnSilence, rules_.appended()));
}

void QuorumUpload::TakeStep(size_t index) {
  Target& target = targets_[index];
  const UploadRules::Step step = rules_.TakeStep(index);
  if (step == UploadRules::Step::kHalfClose) {
    due_.emplace_back([&target] { target.stream->CloseSend(); });
  }
  if (step != UploadRules::Step::kWrite) return;
  due_.emplace_back([this, index, message = target.backlog.PopFront()]() mutable {
    WriteHandler written([self = shared_from_this(), index,
                          bytes = UploadedBytes(message)](const absl::Status& status) {
      self->OnWritten(index, bytes, status);
    });
    targets_[index].stream->StartWrite(std::move(message), std::move(written));
  });
}

void QuorumUpload::Drop(size_t index, const absl::Status& cause) {
  if (!rules_.Drop(index)) return;
  Target& target = targets_[index];
  target.dropped = cause;
  due_.emplace_back(
      [&target, unsent = std::exchange(target.backlog, {})] { target.stream->Cancel(); });
}

void QuorumUpload::DropAll(const absl::Status& cause) {
  for (size_t i = 0; i < targets_.size(); ++i) Drop(i, cause);
}

void QuorumUpload::OnReached(bool in_event) {
  std::vector<RawPeerResult> responses;
  QuorumTally counted(terms_.size.rule);
  for (RawPeerResult& result : std::exchange(results_, {})) {
    if (!result.response.ok()) {
      ReportIfMissed(result);
    } else if (counted.Add(result.index)) {
      responses.push_back(std::move(result));
    }
  }
  if (terms_.cancels_rest)
    DropAll(absl::CancelledError("cancelled, because a quorum has succeeded"));
  const TimePoint now = context().clock->Now();
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (rules_.IsLive(i)) LetTrail(i, now);
  }
  EndWait(finisher_.With(std::move(responses)), in_event);
  if (has_deadline_ || rules_.all_ended()) return;
  timeout_ = context().alarms->At(DeadlineAfter(now, context().options.timeouts.request),
                                  IfAlive(this, &QuorumUpload::OnRestExpired));
}

void QuorumUpload::LetTrail(size_t index, TimePoint now) {
  Target& target = targets_[index];
  const size_t backlog = rules_.backlog(index), largest = rules_.largest(index);
  const TrailingStreams::Stream stream{
      // Count what a hung replica has received, too. It holds a window and one more message.
      .bytes = backlog + std::min(target.sent, window_bytes_ + largest),
      .upload_size = backlog + target.sent,
      // Count an upload that fits the first window as delivered, because it is sent after one round
      // trip, however slowly the replica reads.
      .delivered = backlog == 0 || backlog + target.sent <= window_bytes_,
      .since = now};
  target.trailing =
      context().trailing.Add(target.name, stream, IfAlive(this, &QuorumUpload::Evict, index), due_);
  due_.emplace_back([this, &target, index] {
    target.stream->AfterInputIsRead(IfAlive(this, &QuorumUpload::OnInputRead, index));
  });
}

void QuorumUpload::ReportIfMissed(const RawPeerResult& result) {
  const absl::Status& status = result.response.status();
  const bool cancelled_here = absl::IsCancelled(status) && !IsRemote(status);
  if (terms_.cancels_rest || cancelled_here) return;
  set_->Count(&PeerGroupStats::missed);
  if (on_result_ != nullptr) return;
  due_.emplace_back([this, &target = targets_[result.index], status] {
    WarnOfMissedWrite(*target.peer, target.name, terms_.handler, "OpenQuorum", status);
  });
}

absl::Status QuorumUpload::Error() const {
  Delivery worst = Delivery::kNotSent;
  std::string text;
  for (const RawPeerResult& result : cancelled_) {
    worst = std::max(worst, DeliveryOf(result.response.status()));
    absl::StrAppend(&text, "; ", targets_[result.index].name, ": ",
                    result.response.status().message());
  }
  const absl::Status error =
      NoQuorumError(terms_.size, results_, worst, /*cancelled=*/false, /*most_named=*/SIZE_MAX);
  return WithText(error, absl::StrCat(error.message(), text));
}

// --- Events ---

void QuorumUpload::Read(size_t index) {
  targets_[index].stream->StartRead(
      ReadHandler([self = shared_from_this(), index](ReadResult read) {
        self->OnRead(index, std::move(read));
      }));
}

void QuorumUpload::OnRead(size_t index, ReadResult read) {
  if (!read.ok() || !read->has_value()) return OnEnded(index, read.status());
  Lock lock(mutex_);
  Enter();
  if (targets_[index].reply.has_value()) {
    Drop(index,
         absl::FailedPreconditionError(
             "the handler has sent a second message: it may send only one, as its result; to "
             "acknowledge single messages, use a pipelined log (grid/docs/replication.md)"));
  } else {
    targets_[index].reply = std::move(**read);
  }
  Leave(std::move(lock));
  Read(index);
}

absl::StatusOr<Buffer> QuorumUpload::ResultOf(Target& target, const absl::Status& end) const {
  const auto misused = [](const char* text) {
    return WithDelivery(absl::FailedPreconditionError(text), Delivery::kExecuted);
  };
  if (!end.ok() && (target.dropped.ok() || !absl::IsCancelled(end) || IsRemote(end))) {
    return GroupError(end, *target.peer);
  }
  if (!end.ok()) return WithDelivery(target.dropped, DeliveryOf(end));
  if (!target.stream->half_closed()) {
    return misused(
        "the handler has returned OK before the end of the upload: it must read to the end");
  }
  if (!target.dropped.ok()) return WithDelivery(target.dropped, Delivery::kExecuted);
  if (target.reply.has_value()) return *std::move(target.reply);
  if (!terms_.needs_result) return Buffer();
  return misused("the handler has sent no result: write one, or define its messages as NoPayload");
}

void QuorumUpload::OnEnded(size_t index, const absl::Status& end) {
  Target& target = targets_[index];
  const bool removed = WasRemovedFromManager(*target.peer);
  Lock lock(mutex_);
  Enter();
  RawPeerResult result{{target.host, ResultOf(target, end)}, target.subroute, index};
  const bool succeeded = result.response.ok();
  const bool cancelled =
      target.dropped == TooFewTargetsError() && absl::IsCancelled(result.response.status());
  if (!succeeded) Drop(index, result.response.status());
  // Before the result counts, so that no other thread can complete the quorum with it earlier.
  if (on_result_ != nullptr) {
    Leave(std::move(lock));
    NotifyOfResult(on_result_, {{target.host}, target.subroute, index}, result.response,
                   *context().pool);
    lock = Lock(mutex_);
    Enter();
  }
  context().trailing.OnEnded(target.name, target.trailing, succeeded, context().clock->Now());
  if (succeeded) context().stragglers.OnProgress(target.name);
  if (!rules_.reached()) {
    (cancelled ? cancelled_ : results_).push_back(std::move(result));
  } else if (!succeeded && !removed) {
    ReportIfMissed(result);
  }
  rules_.OnEnded(index, succeeded);
  Leave(std::move(lock));
}

void QuorumUpload::OnWritten(size_t index, size_t bytes, const absl::Status& status) {
  Lock lock(mutex_);
  Enter();
  targets_[index].sent += bytes;
  if (!status.ok()) Drop(index, status);
  // Ignore a write that has not waited, because a hung replica accepts those until its window is full.
  if (status.ok() && rules_.waiting(index) >= UploadRules::kTick)
    context().stragglers.OnProgress(targets_[index].name);
  rules_.OnWritten(index, bytes);
  Leave(std::move(lock));
}

void QuorumUpload::OnInputRead(size_t index) {
  const Lock lock(mutex_);
  context().trailing.OnRead(targets_[index].name, targets_[index].trailing, rules_.largest(index));
}

void QuorumUpload::OnTick() {
  Lock lock(mutex_);
  Enter();
  ticks_ = false;
  Leave(std::move(lock));
}

// Reclaims for a program that has stopped writing, because it may wait for a release without saying so.
void QuorumUpload::OnSilence(size_t appended) {
  Lock lock(mutex_);
  Enter();
  silence_.reset();
  appended == rules_.appended() ? rules_.Reclaim(appended) : AwaitSilence();
  Leave(std::move(lock));
}

void QuorumUpload::Evict(size_t index) {
  Lock lock(mutex_);
  Enter();
  if (rules_.IsLive(index)) set_->Count(&PeerGroupStats::dropped);
  Drop(index, absl::ResourceExhaustedError(
                  "dropped, because too many uploads that have their quorum still wait for it"));
  Leave(std::move(lock));
}

void QuorumUpload::OnRestExpired() {
  Lock lock(mutex_);
  Enter();
  for (size_t i = 0; i < targets_.size(); ++i) {
    if (rules_.IsLive(i)) set_->Count(&PeerGroupStats::dropped);
  }
  DropAll(
      absl::DeadlineExceededError("it has not finished within Timeouts::request after the quorum"));
  Leave(std::move(lock));
}

}  // namespace grid::internal
