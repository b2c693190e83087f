#include "grid/runtime/group/fan_out.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/group/group_call.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/blocking_call.h"
#include "handlers/delivery.h"
#include "handlers/internal/status_text.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// The error of a quorum names this many of the failed peers.
constexpr size_t kNamedFailures = 5;

const std::string* QuorumTargetPath(const RawPeerRequest& target) {
  return target.subroute.empty() ? nullptr : &target.subroute;
}

}  // namespace

std::string QuorumTargetName(const std::string& peer, const std::string& subroute) {
  return subroute.empty() ? peer : absl::StrCat(peer, " (subroute ", subroute, ")");
}

FanOut::FanOut(std::shared_ptr<PeerSet> set, const std::string* path, const GroupView* view)
    : set_(std::move(set)) {
  AddCalls(path, view);
}

FanOut::FanOut(std::shared_ptr<PeerSet> set, std::span<const RawPeerRequest> targets)
    : set_(std::move(set)), has_targets_(true) {
  for (const RawPeerRequest& target : targets) {
    const GroupView one_peer = {target.peer};
    AddCalls(QuorumTargetPath(target), &one_peer);
    subroutes_.push_back(target.subroute);
  }
}

void FanOut::AddCalls(const std::string* path, const GroupView* view) {
  for (ChosenPeer& to : set_->All(path, view)) {
    Call& call = calls_.emplace_back();
    call.to = std::move(to);
    call.index = static_cast<uint32_t>(calls_.size() - 1);
  }
}

std::string FanOut::SubrouteOf(const Call& call) const {
  return has_targets_ ? subroutes_[call.index] : std::string();
}

LoopRef FanOut::home() const { return {set_->core()->context().loops, 0}; }

bool FanOut::AwaitQuorum(size_t needed, bool cancel_rest, absl::Status refusal,
                         ResultCallback on_result, RawQuorumCompletion completion) {
  needed_ = needed != 0 ? needed : calls_.size() / 2 + 1;
  cancel_rest_ = cancel_rest;
  on_result_ = std::move(on_result);
  if (refusal.ok() && needed_ > calls_.size()) {
    refusal = NotSent(absl::UnavailableError(absl::StrCat(
        "no quorum: ", needed_, " responses are needed, but the ", has_targets_ ? "call" : "group",
        " has ", calls_.size(), has_targets_ ? " targets" : " peers")));
  }
  if (!refusal.ok()) {
    Refuse(refusal, completion.With(refusal));
    return false;
  }
  OnCancellation(completion.cancellation_slot(), IfAlive(this, &FanOut::CancelQuorum));
  std::lock_guard lock(mutex_);
  quorum_ = std::move(completion);
  return true;
}

void FanOut::Refuse(const absl::Status& refusal, ReadyCompletion ready) {
  if (on_result_ == nullptr) return CompleteLater(home(), std::move(ready));
  // The caller may hold a lock that its callback needs.
  Completion<absl::Status> notify(
      [self = shared_from_this(), ready = std::move(ready)](const absl::Status& why) mutable {
        for (const Call& call : self->calls_) self->Notify(call, why);
        CompleteLater(self->home(), std::move(ready));
      });
  CompleteLater(home(), notify.With(refusal));
}

void FanOut::Send(HandlerId handler, const std::string* path, PayloadRef payload,
                  const absl::Status& encoded, RequestOptions options) {
  Prepare(handler, options);
  const GroupCall request(handler, path);
  BufferPool& pool = *set_->core()->context().pool;
  const Buffer bytes = payload.Take(pool);
  for (Call& call : calls_) Start(call, request, Share(bytes, pool), encoded, options);
}

void FanOut::SendEach(HandlerId handler, std::span<RawPeerRequest> targets,
                      RequestOptions options) {
  Prepare(handler, options);
  for (Call& call : calls_) {
    RawPeerRequest& target = targets[call.index];
    Start(call, GroupCall(handler, QuorumTargetPath(target)), target.request.payload(),
          absl::OkStatus(), options);
  }
}

void FanOut::Prepare(HandlerId handler, RequestOptions& options) {
  options.attachment_into = {};
  options.answered_by = nullptr;
  const TimePoint now = set_->core()->context().clock->Now();
  handler_ = handler;
  begun_ = now;
  timeout_ = DeadlineOf(options, now, set_->core()->context().options.timeouts.request) - now;
}

void FanOut::Start(Call& call, const GroupCall& request, PayloadRef payload,
                   const absl::Status& encoded, RequestOptions& options) {
  Peer& peer = *call.to.peer;
  ++call.to.member().outstanding;
  ReplyHandler completion(asio::bind_cancellation_slot(
      call.signal.slot(), [self = shared_from_this(), &call](absl::StatusOr<Buffer> reply) {
        self->OnReply(call, std::move(reply));
      }));
  options.response_metadata = &call.response_metadata;
  if (encoded.ok()) {
    request.StartRequest(peer, payload, options, std::move(completion));
  } else {
    FailLater(peer.home(), std::move(completion), encoded);
  }
  std::lock_guard lock(mutex_);
  call.started = true;
  if (cancelled_) call.signal.emit(asio::cancellation_type::terminal);
}

void FanOut::OnReply(Call& call, absl::StatusOr<Buffer> reply) {
  --call.to.member().outstanding;
  set_->Report(call.to, handler_, reply.status(), begun_, timeout_);
  if (!reply.ok()) reply = GroupError(reply.status(), *call.to.peer);
  // Before the result counts, so that no other thread can complete the quorum with it earlier.
  if (on_result_ != nullptr) Notify(call, reply);
  decltype(unread_) unused;  // destroyed without the lock: attachments have release callbacks
  std::unique_lock lock(mutex_);
  ++ended_;
  if (reply.ok()) ++succeeded_;
  const bool warns = succeeded_ >= needed_ && !cancel_rest_ && on_result_ == nullptr;
  if (needed_ != 0 && !quorum_) {  // it has been decided
    lock.unlock();
    // Stopping the manager or removing the peer is a way to cancel its calls in flight.
    if (warns && !reply.ok() &&
        (!call.to.peer->ended() || DeliveryOf(reply.status()) == Delivery::kNotSent)) {
      WarnIfMissed(call, reply.status());
    }
    return;
  }
  unread_.push_back({{call.to.member().host, std::move(reply), std::move(call.response_metadata)},
                     SubrouteOf(call),
                     call.index});
  std::optional<ReadyCompletion> ready = needed_ == 0 ? Deliver() : Decide();
  if (!ready.has_value()) return;
  if (needed_ != 0) unused.swap(unread_);
  const bool succeeded = succeeded_ >= needed_;
  lock.unlock();
  if (checks_majority_ && succeeded) set_->WarnIfMinority(needed_);
  for (const RawPeerResult& result : unused) {
    if (warns && !result.response.ok())
      WarnIfMissed(calls_[result.index], result.response.status());
  }
  // Completions without an executor of their own all run on the first loop, and so never concurrently.
  IoLoop* const here = set_->core()->context().loops->Here();
  if (here != nullptr && (here->index() == 0 || ready->HasExecutorBeside(here->io()))) {
    return ready->Run(&here->io());
  }
  CompleteLater(home(), *std::move(ready));
}

void FanOut::Notify(const Call& call, const absl::StatusOr<Buffer>& reply) const {
  RawPeerResult result{{.peer = call.to.member().host, .metadata = call.response_metadata},
                       SubrouteOf(call),
                       call.index};
  if (reply.ok()) {
    // A copy, because both the callback and the completion may change their response.
    result.response = set_->core()->context().pool->Copy(reply->view());
    if (reply->has_attachment()) result.response->Attach(reply->attachment());
  } else {
    result.response = reply.status();
  }
  RunCallback(nullptr, [&] { on_result_(std::move(result)); });
}

void FanOut::WarnIfMissed(const Call& call, const absl::Status& outcome) const {
  // kNotFound is an ordinary response to a read.
  if (absl::IsCancelled(outcome) || absl::IsNotFound(outcome)) return;
  ManagerContext& context = set_->core()->context();
  if (!context.WarningIsDue("quorum " + call.to.member().host)) return;
  context.Log(
      LogLevel::kWarning,
      absl::StrCat(QuorumTargetName(call.to.member().host, SubrouteOf(call)),
                   " has failed a request that a quorum has accepted, and may lack data: ",
                   outcome.message(), "; pass a callback to Quorum to learn each peer's result"));
}

void FanOut::Next(RawResultCompletion completion) {
  std::lock_guard lock(mutex_);
  if (reader_) {
    const absl::Status busy = absl::FailedPreconditionError("another Next is in progress");
    return CompleteLater(home(), completion.With(RawPeerResult{{.response = busy}, "", 0}));
  }
  OnCancellation(completion.cancellation_slot(), IfAlive(this, &FanOut::CancelNext, ++readers_));
  reader_ = std::move(completion);
  if (auto ready = Deliver(); ready.has_value()) CompleteLater(home(), *std::move(ready));
}

std::optional<RawPeerResult> FanOut::NextBlocking() {
  if (absl::Status may = set_->core()->context().loops->CheckMayBlock(); !may.ok()) {
    // Reported once, so that a loop over the results ends.
    std::lock_guard lock(mutex_);
    if (std::exchange(refused_, true)) return std::nullopt;
    return RawPeerResult{{.response = std::move(may)}, "", 0};
  }
  return BlockingCall<std::optional<RawPeerResult>>(
      [this](auto completion) { Next(RawResultCompletion(std::move(completion))); });
}

std::optional<ReadyCompletion> FanOut::Deliver() {
  if (!reader_ || (unread_.empty() && ended_ < calls_.size())) return std::nullopt;
  std::optional<RawPeerResult> next;
  if (!unread_.empty()) {
    next = std::move(unread_.front());
    unread_.pop_front();
  }
  return reader_.With(std::move(next));
}

std::optional<ReadyCompletion> FanOut::Decide() {
  const size_t in_flight = calls_.size() - ended_;
  if (succeeded_ < needed_ && succeeded_ + in_flight >= needed_) return std::nullopt;
  RawQuorum outcome =
      succeeded_ < needed_ ? RawQuorum(NoQuorumError()) : std::vector<RawPeerResult>();
  for (RawPeerResult& result : unread_) {
    if (outcome.ok() && result.response.ok()) outcome->push_back(std::move(result));
  }
  if (cancel_rest_) CancelCalls();
  return quorum_.With(std::move(outcome));
}

absl::Status FanOut::NoQuorumError() const {
  std::string text = absl::StrCat("no quorum: ", needed_, " of ", calls_.size(),
                                  has_targets_ ? " targets" : " peers", " are needed, but ",
                                  ended_ - succeeded_, " failed");
  Delivery worst = succeeded_ > 0           ? Delivery::kExecuted
                   : ended_ < calls_.size() ? Delivery::kMaybeExecuted
                                            : Delivery::kNotSent;
  std::optional<absl::Status> common;  // the first failure, if all have its code
  size_t failed = 0;
  bool cancelled = false;  // through the parent call
  for (const RawPeerResult& result : unread_) {
    const absl::Status& status = result.response.status();
    if (status.ok()) continue;
    worst = std::max(worst, DeliveryOf(status));
    cancelled =
        cancelled || (absl::IsCancelled(status) && DeliveryOf(status) != Delivery::kExecuted);
    if (!common.has_value()) common = status;
    if (common->code() != status.code()) common = absl::UnavailableError("");
    if (failed++ >= kNamedFailures) continue;
    const std::string name = QuorumTargetName(result.peer, result.subroute);
    // Most connection errors name the peer themselves.
    const bool named =
        DeliveryOf(status) != Delivery::kExecuted && absl::StrContains(status.message(), name);
    absl::StrAppend(&text, "; ", named ? "" : absl::StrCat(name, ": "), status.message());
  }
  if (cancelled_ || cancelled) common = absl::CancelledError("");
  return WithDelivery(WithText(common.value_or(absl::UnavailableError("")), text), worst);
}

void FanOut::Cancel() {
  std::lock_guard lock(mutex_);
  CancelCalls();
}

void FanOut::CancelQuorum() {
  std::lock_guard lock(mutex_);
  if (quorum_) CancelCalls();
}

void FanOut::CancelNext(uint64_t number) {
  std::lock_guard lock(mutex_);
  if (reader_ && readers_ == number) CancelCalls();
}

void FanOut::CancelCalls() {
  if (std::exchange(cancelled_, true)) return;
  for (Call& call : calls_) {
    if (call.started) call.signal.emit(asio::cancellation_type::terminal);
  }
}

}  // namespace grid::internal
