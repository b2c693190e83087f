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

}  // namespace

std::string QuorumTargetName(const std::string& peer, const std::string& subroute) {
  return subroute.empty() ? peer : absl::StrCat(peer, " (subroute ", subroute, ")");
}

absl::Status QuorumSize::Check() const {
  if (!is_known) {
    return NotSent(absl::UnavailableError(
        "no quorum: this node does not know the cluster's list of members, as with discovery or "
        "before it has joined, so it can't count a majority: set QuorumOptions::count"));
  }
  if (QuorumTally(rule, all).IsQuorum()) return absl::OkStatus();
  return NotSent(absl::UnavailableError(absl::StrCat(
      "no quorum: ", rule.needed, " responses are needed, but the ", has_targets ? "call" : "group",
      " has ", all, has_targets ? " targets" : " peers", note)));
}

absl::Status NoQuorumError(const QuorumSize& size, const std::deque<RawPeerResult>& results,
                           Delivery worst, bool cancelled, size_t most_named) {
  std::string causes;
  std::optional<absl::Status> common;  // the first failure, if all have its code
  size_t failed = 0;
  for (const RawPeerResult& result : results) {
    const absl::Status& status = result.response.status();
    worst = std::max(worst, status.ok() ? Delivery::kExecuted : DeliveryOf(status));
    if (status.ok()) continue;
    // The parent call may have cancelled it.
    cancelled =
        cancelled || (absl::IsCancelled(status) && DeliveryOf(status) != Delivery::kExecuted);
    if (!common.has_value()) common = status;
    if (common->code() != status.code()) common = absl::UnavailableError("");
    if (failed++ >= most_named) continue;
    const std::string name = QuorumTargetName(result.peer, result.subroute);
    // Most connection errors name the peer themselves.
    const bool named =
        DeliveryOf(status) != Delivery::kExecuted && absl::StrContains(status.message(), name);
    absl::StrAppend(&causes, "; ", named ? "" : absl::StrCat(name, ": "), status.message());
  }
  if (cancelled) common = absl::CancelledError("");
  const std::string text = absl::StrCat("no quorum: ", size.rule.needed, " of ", size.all,
                                        size.has_targets ? " targets" : " peers",
                                        " are needed, but ", failed, " failed", causes, size.note);
  return WithDelivery(WithText(common.value_or(absl::UnavailableError("")), text), worst);
}

void NotifyOfResult(const absl::AnyInvocable<void(RawPeerResult) const>& on_result,
                    RawPeerResult result, const absl::StatusOr<Buffer>& response,
                    BufferPool& pool) {
  if (response.ok()) {
    result.response = PayloadRef(*response).Take(pool);
  } else {
    result.response = response.status();
  }
  RunCallback(nullptr, [&] { on_result(std::move(result)); });
}

void WarnOfMissedWrite(const Peer& peer, const std::string& target, HandlerId handler,
                       const char* function, const absl::Status& outcome) {
  ManagerContext& context = peer.core()->context();
  if (!context.WarningIsDue("quorum " + peer.host())) return;
  const HandlerEntry entry{
      .id = handler, .function = SingleFunction(), .name = std::string(handler.name())};
  context.Log(LogLevel::kWarning,
              absl::StrCat(
                  target, " has failed a request that a quorum has accepted, and may lack data of ",
                  entry.Describe(), ": ", outcome.message(),
                  "; the group counts such copies as missed; to repair them in C++, pass ",
                  function, " a callback"));
}

// Completions without an executor of their own all run on the first loop, and so never concurrently.
void CompleteFromEvent(const LoopRef& home, ReadyCompletion ready) {
  IoLoop* const here = home.loops->Here();
  if (here != nullptr && (here->index() == 0 || ready.HasExecutorBeside(here->io()))) {
    return ready.Run(&here->io());
  }
  CompleteLater(home, std::move(ready));
}

FanOut::FanOut(std::shared_ptr<PeerSet> set, std::vector<ChosenPeer> peers,
               std::span<const RawPeerRequest> targets)
    : set_(std::move(set)) {
  for (ChosenPeer& to : peers) {
    Call& call = calls_.emplace_back();
    call.to = std::move(to);
    call.index = static_cast<uint32_t>(calls_.size() - 1);
  }
  for (const RawPeerRequest& target : targets) subroutes_.push_back(target.subroute);
}

std::string FanOut::SubrouteOf(const Call& call) const {
  return subroutes_.empty() ? std::string() : subroutes_[call.index];
}

LoopRef FanOut::home() const { return {set_->core()->context().loops, 0}; }

bool FanOut::AwaitQuorum(QuorumSize size, bool cancel_rest, absl::Status refusal,
                         ResultCallback on_result, RawQuorumCompletion completion) {
  size_ = std::move(size);
  cancel_rest_ = cancel_rest;
  on_result_ = std::move(on_result);
  refusal.Update(size_.Check());
  if (!refusal.ok()) {
    Refuse(refusal, completion.With(refusal));
    return false;
  }
  OnCancellation(completion.cancellation_slot(), IfAlive(this, &FanOut::CancelQuorum));
  std::lock_guard lock(mutex_);
  quorum_ = std::move(completion);
  succeeded_ = QuorumTally(size_.rule);
  possible_ = QuorumTally(size_.rule, size_.all);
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
  handler_name_ = handler.name();
  handler_ = handler.Named(handler_name_);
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
  if (is_quorum() && !reply.ok()) possible_.Remove(call.index);
  if (is_quorum() && reply.ok() && !succeeded_.Add(call.index)) return;
  const bool needs_copies = succeeded_.IsQuorum() && !cancel_rest_;
  if (is_quorum() && !quorum_) {  // it has been decided
    lock.unlock();
    // Stopping the manager or removing the peer is a way to cancel its calls in flight.
    if (needs_copies && !reply.ok() &&
        (!call.to.peer->ended() || DeliveryOf(reply.status()) == Delivery::kNotSent)) {
      ReportIfMissed(call, reply.status());
    }
    return;
  }
  unread_.push_back({{call.to.member().host, std::move(reply), std::move(call.response_metadata)},
                     SubrouteOf(call),
                     call.index});
  std::optional<ReadyCompletion> ready = is_quorum() ? Decide() : Deliver();
  if (!ready.has_value()) return;
  if (is_quorum()) unused.swap(unread_);
  lock.unlock();
  for (const RawPeerResult& result : unused) {
    if (needs_copies && !result.response.ok())
      ReportIfMissed(calls_[result.index], result.response.status());
  }
  CompleteFromEvent(home(), *std::move(ready));
}

void FanOut::Notify(const Call& call, const absl::StatusOr<Buffer>& reply) const {
  NotifyOfResult(on_result_,
                 {{.peer = call.to.member().host, .metadata = call.response_metadata},
                  SubrouteOf(call),
                  call.index},
                 reply, *set_->core()->context().pool);
}

void FanOut::ReportIfMissed(const Call& call, const absl::Status& outcome) const {
  // kNotFound is an ordinary response to a read.
  if (absl::IsCancelled(outcome) || absl::IsNotFound(outcome)) return;
  set_->Count(&PeerGroupStats::missed);
  if (on_result_ != nullptr) return;
  WarnOfMissedWrite(*call.to.peer, QuorumTargetName(call.to.member().host, SubrouteOf(call)),
                    handler_, "Quorum", outcome);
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
  if (!succeeded_.IsQuorum() && possible_.IsQuorum()) return std::nullopt;
  RawQuorum outcome = std::vector<RawPeerResult>();
  if (!succeeded_.IsQuorum()) {
    // Use the worst class that a call in flight, or a success that does not count, may have.
    const Delivery others = ended_ > unread_.size()  ? Delivery::kExecuted
                            : ended_ < calls_.size() ? Delivery::kMaybeExecuted
                                                     : Delivery::kNotSent;
    outcome = NoQuorumError(size_, unread_, others, cancelled_, kNamedFailures);
  }
  for (RawPeerResult& result : unread_) {
    if (outcome.ok() && result.response.ok()) outcome->push_back(std::move(result));
  }
  if (cancel_rest_) CancelCalls();
  return quorum_.With(std::move(outcome));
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
