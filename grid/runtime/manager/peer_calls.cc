// Peer: requests and streams on their way to the link, from any thread.
#include <algorithm>
#include <atomic>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/stream_end.h"
#include "grid/runtime/manager/connection_pin.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/start_call.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/recycling_new.h"

namespace grid::internal {
namespace {

// A request on its way to the link's thread.
class CallTask final : public LinkTask, public RecyclingNew<CallTask> {
 public:
  // `payload`, `compressed` and `meta` take the place of those in `args`.
  CallTask(const CallArgs& args, Buffer payload, const Compression& compression,
           const Compressed& compressed, KeptCallMeta meta, ReplyHandler completion,
           std::shared_ptr<CallCancellation> cancellation)
      : handler_(args.handler),
        fingerprint_(args.fingerprint),
        ordered_(args.ordered),
        payload_(std::move(payload)),
        meta_(std::move(meta)),
        deadline_(args.deadline),
        priority_(args.priority),
        compression_(compression),
        compressed_(compressed),
        completion_(std::move(completion)),
        cancellation_(std::move(cancellation)) {
    if (args.subroute != nullptr) subroute_ = *args.subroute;
  }

  void Run(Link& link) override {
    link.StartCall({.handler = handler_.value(),
                    .subroute = subroute_.has_value() ? &*subroute_ : nullptr,
                    .payload = std::move(payload_),
                    .deadline = deadline_,
                    .priority = priority_,
                    .compressed = compressed_,
                    .meta = meta_.view(),
                    .fingerprint = fingerprint_,
                    .ordered = ordered_},
                   compression_, std::move(completion_), cancellation_);
  }
  // It has not left for `peer`.
  void Fail(const Peer& peer, const absl::Status& why) {
    peer.CountUnsent(handler_, subroute_.has_value() ? &*subroute_ : nullptr, why);
    FailLater(peer.home(), std::move(completion_), why);
  }
  const std::shared_ptr<CallCancellation>& cancellation() const { return cancellation_; }

 private:
  const HandlerId handler_;
  const uint32_t fingerprint_;
  const bool ordered_;
  std::optional<SubrouteId> subroute_;
  Buffer payload_;
  const KeptCallMeta meta_;
  const TimePoint deadline_;
  const Priority priority_;
  const Compression compression_;
  const Compressed compressed_;  // what payload_ was
  ReplyHandler completion_;
  const std::shared_ptr<CallCancellation> cancellation_;
};

class OpenTask final : public LinkTask {
 public:
  OpenTask(std::shared_ptr<StreamEnd> end, OutgoingStream out)
      : end_(std::move(end)), out_(std::move(out)) {}
  void Run(Link& link) override { end_->Open(link.shared_from_this(), out_); }
  void Fail(const Peer& peer, const absl::Status& why) {
    peer.CountUnsent(out_.handler, out_.subroute.has_value() ? &*out_.subroute : nullptr, why);
    end_->Fail(why);
  }

 private:
  const std::shared_ptr<StreamEnd> end_;
  const OutgoingStream out_;
};

// The completion of a request that has a parent, or says where parts of its response go.
class WatchedReply final : public ReplyOperation, public RecyclingNew<WatchedReply> {
 public:
  WatchedReply(ReplyHandler completion, const RequestOptions& options)
      : ReplyOperation(completion.cancellation_slot()),
        completion_(std::move(completion)),
        out_(options.response_metadata),
        attachment_into_(options.attachment_into) {
    reader = completion_.reader();
  }

  ParentWatch& parent() { return parent_; }

  void OnMetadata(MetadataView metadata) override { received_ = Metadata(metadata); }
  MutableBytes attachment_memory() const override { return attachment_into_; }
  void Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) override {
    if (reply.attached_bytes() == 0) return End().Reply(io, pool, reply);
    Buffer whole = reply.Take(pool);
    const absl::Status moved = MoveAttachmentInto(attachment_into_, whole);
    if (!moved.ok()) return Fail(&io, WithDelivery(moved, Delivery::kExecuted));
    End().Reply(io, pool, std::move(whole));
  }
  void Fail(asio::io_context* io, absl::Status why) override { End().Fail(io, std::move(why)); }
  void Drop() override { delete this; }

 private:
  ReplyHandler End() {
    const std::unique_ptr<WatchedReply> self(this);
    if (out_ != nullptr) *out_ = std::move(received_);
    return std::move(completion_);
  }

  ReplyHandler completion_;
  Metadata* const out_;  // may be null
  const MutableBytes attachment_into_;
  Metadata received_;
  ParentWatch parent_;
};

// An unknown dictionary would go unnoticed otherwise.
[[gnu::noinline]] absl::Status CheckDictionary(const ManagerContext& context, uint32_t id) {
  if (context.codec.ok() && (*context.codec)->dictionaries().contains(id)) return absl::OkStatus();
  return NotSent(absl::InvalidArgumentError(
      absl::StrCat("there is no dictionary ", id, " among ManagerOptions::dictionaries")));
}

[[gnu::cold]] absl::Status InvalidHandler() {
  return WithDelivery(
      absl::InvalidArgumentError(absl::StrCat("handler id must be 1 to ", HandlerId::kMax)),
      Delivery::kNotSent);
}

// Retries wait for dials for this long after a connection was lost. Then the peer counts as dead.
constexpr std::chrono::seconds kAwaitRedialFor{10};

// Longest that the protocol's 32-bit field can say.
constexpr std::chrono::milliseconds kLongestTimeout{UINT32_MAX};

}  // namespace

void Peer::RegisterName(const SubrouteId& subroute, const std::string& path) const {
  if (!Inherited() && context_.calls != nullptr) context_.calls->Know(subroute, path);
}

void Peer::RegisterName(HandlerId handler) const {
  if (!handler.name().empty() && context_.calls != nullptr) context_.calls->Know(handler);
}

void Peer::CountUnsent(HandlerId handler, const SubrouteId* subroute,
                       const absl::Status& why) const {
  RegisterName(handler);
  if (context_.calls != nullptr) context_.calls->CountUnsent(host_, handler, subroute, why);
}

bool Peer::TakeRetry(HandlerId handler, const SubrouteId* subroute) {
  const uint64_t calls = retriable_calls_.load(std::memory_order_relaxed);
  if (retry_budget_.Take(calls, context_.clock->Now())) return true;
  if (context_.calls != nullptr) context_.calls->CountRetryPrevented(handler, subroute);
  return false;
}

DrainScope Peer::PeerDrain() const {
  return links_.Current() != nullptr ? links_.Current()->peer_drain() : DrainScope::kNone;
}

std::shared_ptr<Link> Peer::Usable(bool of_library) const {
  const DrainScope drain = PeerDrain();
  const bool takes = drain == DrainScope::kNone || (drain == DrainScope::kProgram && of_library);
  const std::shared_ptr<Link>& link = links_.Current();
  return takes && link != nullptr && ConnectionPin::Allows(link->caller().connection) ? link
                                                                                      : nullptr;
}

Link* Peer::LinkHere() const {
  IoLoop* const loop = link_loop_.load(std::memory_order_acquire);
  return loop != nullptr && loop->RunningHere() ? local_[loop->index()] : nullptr;
}

Link* Peer::LinkFor(const ReplyHandler& completion) const {
  Link* const link = LinkHere();  // cheaper than a search of all loops
  if (link != nullptr && completion.has_executor()) return link;
  const IoLoop* const loop = link != nullptr ? &link->loop() : context_.loops->Here();
  return loop != nullptr && loop->index() == home_.index ? local_[home_.index] : nullptr;
}

void Peer::StartRequest(HandlerId handler, const SubrouteId* subroute, PayloadRef payload,
                        const RequestOptions& options, ReplyHandler completion, bool is_retry) {
  const auto fail = [&](const absl::Status& why) { FailLater(home_, std::move(completion), why); };
  if (const absl::Status valid = CheckCall(handler, options.compression); !valid.ok()) [[unlikely]]
    return fail(valid);
  RegisterName(handler);
  // The link's queue may hold earlier calls of other threads, which an ordered call must not pass.
  Link* const here = handler.ordered() ? nullptr : LinkHere();
  const TimePoint deadline =
      DeadlineOf(options, here != nullptr ? here->Now() : context_.clock->Now(),
                 context_.options.timeouts.request);
  if (is_self()) [[unlikely]] {
    const absl::Status admitted = CheckOwnDrain(handler, subroute, options.parent);
    if (!admitted.ok()) return fail(admitted);
  }

  std::shared_ptr<CallCancellation> cancellation;
  if (auto slot = completion.cancellation_slot(); slot.is_connected() || options.parent) {
    cancellation = CallCancellation::Make();
    OnCancellation(slot, IfAlive(this, &Peer::CancelRequest, cancellation));
  }
  if (options.parent || options.response_metadata != nullptr || !IsNil(options.attachment_into))
      [[unlikely]] {
    auto* const watched = new WatchedReply(std::move(completion), options);
    completion = ReplyHandler::Of(watched);
    watched->parent().Start(options.parent.Get().cancellation,
                            IfAlive(this, &Peer::CancelRequest, cancellation));
  }
  Send(here,
       {.handler = handler.value(),
        .subroute = subroute,
        .payload = payload,
        .deadline = deadline,
        .priority = options.priority,
        .meta = options.meta(),
        .fingerprint = handler.fingerprint(),
        .ordered = handler.ordered(),
        .is_retry = is_retry},
       options, std::move(completion), cancellation);
}

void Peer::StartAttempt(HandlerId handler, PayloadRef payload, const CallMeta& meta,
                        TimePoint deadline, Priority priority, ReplyHandler completion,
                        const std::shared_ptr<CallCancellation>& cancellation) {
  static constexpr RequestOptions kDefaults;
  if (Inherited()) return FailLater(home_, std::move(completion), InheritedError());
  Send(LinkHere(),
       {.handler = handler.value(),
        .payload = payload,
        .deadline = deadline,
        .priority = priority,
        .meta = meta},
       kDefaults, std::move(completion), cancellation);
}

void Peer::Send(Link* here, CallArgs&& args, const RequestOptions& options, ReplyHandler completion,
                const std::shared_ptr<CallCancellation>& cancellation) {
  if (here == nullptr) return SendFromElsewhere(args, options, std::move(completion), cancellation);
  if (cancellation != nullptr) cancellation->GoesBy(*here);
  // NOLINTNEXTLINE(performance-move-const-arg): StartCall may change them
  here->StartCall(std::move(args), options.compression, std::move(completion), cancellation);
}

void Peer::SendFromElsewhere(const CallArgs& args, const RequestOptions& options,
                             ReplyHandler completion,
                             const std::shared_ptr<CallCancellation>& cancellation) {
  const auto fail = [&](const absl::Status& why) { FailLater(home_, std::move(completion), why); };
  const PayloadRef payload = args.payload;
  const bool of_library = reserved::Contains(HandlerId(args.handler));
  std::shared_ptr<Link> link;
  absl::Status none;
  bool awaits_first_dial = false;
  {
    std::lock_guard lock(mutex_);
    link = Usable(of_library);
    if (link == nullptr && !of_library) NoteDemand();
    if (link == nullptr && !Waits(options.wait_for_ready)) {
      none = NotConnected();
      // Only a line's last call can be retried, so the others would be lost at each cold start.
      awaits_first_dial = args.ordered && IsUntried();
    }
  }
  // Wait only for a dial that this side is going to make.
  awaits_first_dial = awaits_first_dial && !is_client() && !unlisted() && core_->IsRunning() &&
                      (dials_ || MayDialInReverse());
  if (!none.ok() && !awaits_first_dial) {
    CountUnsent(HandlerId(args.handler), args.subroute, none);
    return fail(none);
  }
  const size_t bytes = payload.size() + payload.attached_bytes();
  const absl::Status fits = CheckPayload("a payload", bytes);
  if (!fits.ok()) return fail(fits);
  OutgoingPayload out;
  if (link != nullptr) out = link->compressor().Compress(options.compression, payload);
  const Compressed compressed = out.compressed;
  if (link != nullptr) {
    if (cancellation != nullptr) cancellation->GoesBy(*link);
    CallArgs packed = args;
    packed.payload = out.Wire(payload);
    packed.compressed = compressed;
    const bool on_loop = args.ordered && link->loop().RunningHere();
    if (!on_loop && link->TryCallDirectly(packed, completion, cancellation.get())) return;
  }
  auto call = std::make_unique<CallTask>(
      args, out.Wire(payload).Take(*context_.pool), options.compression, compressed,
      KeptCallMeta(args.meta, context_.pool.get()), std::move(completion), cancellation);
  if (link != nullptr) {
    CallTask* const raw = call.get();
    std::unique_ptr<LinkTask> task = std::move(call);
    if (!link->Post(task)) {
      raw->Fail(*this, DisconnectedError("the connection was lost", Delivery::kNotSent));
    }
    return;
  }
  auto shared = std::shared_ptr<CallTask>(std::move(call));
  const auto number = Wait(
      {.route = UnsentCall::RouteFor(HandlerId(args.handler), args.subroute),
       .deadline = args.deadline,
       .bytes = bytes,
       .priority = args.priority,
       .ordered = args.ordered,
       .is_new = !args.is_retry},
      args.deadline,
      [shared, self = shared_from_this()](absl::StatusOr<std::shared_ptr<Link>> ready) {
        if (!ready.ok()) return shared->Fail(*self, ready.status());
        if (shared->cancellation() != nullptr) shared->cancellation()->GoesBy(**ready);
        shared->Run(**ready);
      },
      awaits_first_dial);
  if (!number.ok()) return shared->Fail(*this, number.status());
  if (cancellation == nullptr) return;
  cancellation->waiter = *number;
  // A cancellation that came before the number was known found nobody to end.
  if (cancellation->cancelled()) CancelRequest(cancellation);
}

void Peer::CancelRequest(const std::shared_ptr<CallCancellation>& cancellation) {
  if (CallCancellation::Cancel(cancellation)) return;
  EndWaiter(cancellation->waiter,
            WithDelivery(absl::CancelledError("cancelled"), Delivery::kNotSent));
}

absl::StatusOr<Stream> Peer::OpenStream(HandlerId handler, const SubrouteId* subroute,
                                        BytesView initial, const StreamOptions& options,
                                        const OutcomeReport& report, const PeerList& group) {
  if (absl::Status valid = CheckCall(handler, options.compression); !valid.ok()) return valid;
  if (options.timeout.count() < 0) {
    return WithDelivery(absl::DeadlineExceededError("the timeout is negative"), Delivery::kNotSent);
  }
  if (options.idle_timeout.count() < 0)
    return NotSent(absl::DeadlineExceededError("idle_timeout is negative"));
  absl::Status fits = CheckPayload("an initial payload", initial.size());
  if (fits.ok() && is_self()) fits = CheckOwnDrain(handler, subroute, options.parent);
  if (!fits.ok()) return fits;
  OutgoingStream out;
  out.handler = handler;
  if (subroute != nullptr) out.subroute = *subroute;
  out.has_input = options.has_input;
  out.in_capacity = options.in_capacity;
  out.out_capacity = options.out_capacity;
  out.window = options.window;
  out.read_pieces = options.read_pieces;
  out.priority = options.priority;
  out.meta = KeptCallMeta(options.meta(), context_.pool.get());
  const TimePoint now = context_.clock->Now();
  TimePoint until = DeadlineOf(options, now, context_.options.timeouts.request);
  if (options.timeout.count() > 0 || options.deadline != TimePoint::max()) out.deadline = until;
  const bool waits_briefly = !options.wait_for_ready && options.connect_timeout.count() > 0;
  if (waits_briefly) until = EndOfConnectWait(now, options.connect_timeout, until);
  RegisterName(handler);

  auto end = std::make_shared<StreamEnd>(context_.pool, home_, context_.alarms, options.compression,
                                         out.read_pieces, report);
  end->BeginCall(handler, options.parent, std::min(options.idle_timeout, kLongestTimeout));
  if (Link* link = LinkHere(); link != nullptr) {
    out.initial = context_.pool->Copy(initial);
    end->Open(link->shared_from_this(), out);
    return Stream(std::move(end));
  }
  std::shared_ptr<Link> link;
  absl::Status none;
  {
    std::lock_guard lock(mutex_);
    link = Usable(reserved::Contains(handler));
    if (link == nullptr && !reserved::Contains(handler)) NoteDemand();
    if (link == nullptr && !Waits(options.wait_for_ready || waits_briefly)) none = NotConnected();
  }
  const auto unsent = [&](const absl::Status& why) {
    CountUnsent(handler, subroute, why);
    return why;
  };
  if (!none.ok()) return unsent(none);
  OutgoingPayload payload;
  if (link != nullptr) payload = link->compressor().Compress(options.compression, initial);
  out.compressed = payload.compressed;
  out.initial = payload.Wire(initial).Take(*context_.pool);
  const UnsentCall call{.route = UnsentCall::RouteFor(handler, subroute),
                        .deadline = out.deadline,
                        .bytes = initial.size(),
                        .priority = options.priority,
                        .stream = true};
  auto open = std::make_unique<OpenTask>(end, std::move(out));
  if (link != nullptr) {
    std::unique_ptr<LinkTask> task = std::move(open);
    if (!link->Post(task)) {
      return unsent(DisconnectedError("the connection was lost", Delivery::kNotSent));
    }
    return Stream(std::move(end));
  }
  if (!is_self()) end->set_waits_for_connection();
  auto shared = std::shared_ptr<OpenTask>(std::move(open));
  const auto run = [shared, waits_briefly,
                    self = shared_from_this()](absl::StatusOr<std::shared_ptr<Link>> to) {
    if (to.ok()) return shared->Run(**to);
    const bool gave_up = waits_briefly && absl::IsDeadlineExceeded(to.status());
    shared->Fail(*self,
                 gave_up ? NotSent(absl::UnavailableError(to.status().message())) : to.status());
  };
  const auto moves_on = [has_group = !group.empty()](const absl::Status& why) {
    return has_group && (absl::IsUnavailable(why) || absl::IsNotFound(why));
  };
  const auto next = [=](absl::StatusOr<std::shared_ptr<Link>> to) {
    if (moves_on(to.status())) return WaitForAny(group, call, until, *end, run);
    run(std::move(to));
  };
  // Don't await a dial that only the peer can make, because nothing reports its failure.
  const auto number = group.empty() || dials_ || is_self() || MayDialInReverse()
                          ? Wait(call, until, next, /*awaits_first_dial=*/!group.empty())
                          : absl::UnavailableError("the peer dials");
  if (number.ok()) {
    WithdrawAfterWait(*end, *number);
  } else if (moves_on(number.status())) {
    next(number.status());
  } else {
    return unsent(number.status());
  }
  return Stream(std::move(end));
}

void Peer::WaitForAny(const PeerList& group, const UnsentCall& call, TimePoint until,
                      StreamEnd& end, Waiter::Ready ready) {
  const auto left = std::make_shared<std::atomic<int64_t>>(std::ssize(group));
  const auto once = [left, first = std::make_shared<Waiter::Ready>(std::move(ready))](
                        absl::StatusOr<std::shared_ptr<Link>> link) {
    if (link.ok() ? left->exchange(0) > 0 : --*left == 0) (*first)(std::move(link));
  };
  for (const std::shared_ptr<Peer>& peer : group) {
    const absl::StatusOr<uint64_t> number = peer->Wait(call, until, once);
    if (number.ok()) {
      peer->WithdrawAfterWait(end, *number);
    } else {
      once(number.status());
    }
  }
}

void Peer::WithdrawAfterWait(StreamEnd& end, uint64_t number) {
  if (number == 0) return;
  end.AfterWait(IfAlive(this, &Peer::EndWaiter, number,
                        NotSent(absl::CancelledError("the stream was cancelled"))));
}

// What no session would take is refused before it is copied; the session says and counts the same.
absl::Status Peer::CheckPayload(std::string_view what, size_t bytes) {
  const Limits& limits = context_.options.limits;
  if (bytes <= limits.max_message_bytes) return absl::OkStatus();
  const bool fragments = context_.extensions(ManagerContext::Side::kDialer).fragments != 0;
  const size_t limit = fragments ? std::max(limits.max_message_bytes, limits.max_payload_bytes)
                                 : limits.max_message_bytes;
  if (bytes <= limit) return absl::OkStatus();
  {
    std::lock_guard lock(mutex_);
    Count(Drop::kMessageTooBig);
  }
  return WithDelivery(
      absl::InvalidArgumentError(absl::StrCat(
          absl::string_view(what.data(), what.size()), " of ", bytes, " bytes exceeds ",
          fragments ? "max_payload_bytes" : "max_message_bytes", " (", limit, ")")),
      Delivery::kNotSent);
}

absl::Status Peer::CheckCall(HandlerId handler, const Compression& compression) const {
  if (Inherited()) return InheritedError();
  if (!handler.valid()) return InvalidHandler();
  return compression.dictionary == 0 ? absl::OkStatus()
                                     : CheckDictionary(context_, compression.dictionary);
}

// --- Calls that wait for a connection ---

absl::Status Peer::CheckTried() {
  std::lock_guard lock(mutex_);
  if (!IsUntried() || Waits(/*wait_for_ready=*/false)) return absl::OkStatus();
  NoteDemand();
  return NotConnected();
}

absl::Status Peer::NotConnected() {
  if (state_ == ConnectionState::kShutdown) {
    return WithDelivery(shutdown_why_, Delivery::kNotSent);
  }
  if (PeerDrain() != DrainScope::kNone) return DrainingError();
  std::string cause = last_error_.empty() ? context_.loops->StartFailure() : ": " + last_error_;
  if (cause.empty()) cause = " yet; the option wait_for_ready waits for the connection";
  return DisconnectedError(absl::StrCat("not connected to ", host_, cause), Delivery::kNotSent);
}

absl::Status Peer::DrainingError() {
  Count(Drop::kPeerDraining);
  return WithDelivery(absl::UnavailableError(absl::StrCat(host_, kPeerDrains)),
                      Delivery::kRejected);
}

absl::Status Peer::CheckOwnDrain(HandlerId handler, const SubrouteId* subroute, ParentCall parent) {
  if (parent || !core_->draining() || ended()) return absl::OkStatus();
  std::unique_lock lock(mutex_);
  absl::Status error = DrainingError();
  lock.unlock();
  CountUnsent(handler, subroute, error);
  return error;
}

TimePoint DeadlineAfter(TimePoint now, std::chrono::milliseconds timeout) {
  return now + std::clamp(timeout, std::chrono::milliseconds(-1), kLongestTimeout);
}

// Returns the waiter's number; 0 when `ready` is on its way already.
absl::StatusOr<uint64_t> Peer::Wait(const UnsentCall& call, TimePoint until, Waiter::Ready ready,
                                    bool awaits_first_dial) {
  const bool of_library = reserved::Contains(call.handler());
  absl::StatusOr<uint64_t> number;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return NotConnected();
    if (const auto link = Usable(of_library); link != nullptr) {
      // Connected since the caller looked. Posted with the lock held: as long as the link is ours,
      // its loop runs what it is given.
      link->PostFunction([link, ready = std::move(ready)]() mutable { ready(link); });
      return 0;
    }
    if (awaits_first_dial && !IsUntried()) return NotConnected();
    number = AddWaiter(until, {.call = call,
                               .ready = std::move(ready),
                               .awaits_first_dial = awaits_first_dial,
                               .demands = !of_library && (call.handler().valid() || MayMove())});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

void Peer::FailCallsThatAwaitFirstDial() {
  std::unique_lock lock(mutex_);
  std::vector<Waiter> calls =
      waiters_.TakeIf([](const Waiter& waiter) { return waiter.awaits_first_dial; });
  if (calls.empty()) return;
  const absl::Status why = NotConnected();
  lock.unlock();
  for (Waiter& call : calls) call.ready(why);
}

absl::StatusOr<uint64_t> Peer::Pause(UnsentCall call, TimePoint until,
                                     absl::AnyInvocable<void(absl::Status)> over) {
  absl::StatusOr<uint64_t> number;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return NotConnected();
    // With a connection, the call only backs off.
    if (Usable(reserved::Contains(call.handler())) != nullptr) call.is_new = false;
    number = AddWaiter(
        until,
        {.call = call,
         .ready = [over = std::move(over)](const auto& link) mutable { over(link.status()); },
         .pauses = true});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

absl::StatusOr<uint64_t> Peer::AwaitRedial(const UnsentCall& call,
                                           absl::AnyInvocable<void(absl::Status)> over) {
  const TimePoint now = context_.clock->Now();
  TimePoint until = call.deadline;
  // A side that only waits to be dialed never learns of a failure.
  if (!dials_ && !MayDialInReverse())
    until = std::min(until, now + context_.options.timeouts.redial_max);
  absl::StatusOr<uint64_t> number = absl::FailedPreconditionError("no connection is lost");
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown || state_ == ConnectionState::kConnected ||
        now >= lost_at_ + kAwaitRedialFor)
      return number;
    number = AddWaiter(
        std::min(until, lost_at_ + kAwaitRedialFor),
        {.call = call,
         .ready = [over = std::move(over)](const auto& link) mutable { over(link.status()); },
         .pauses = true,
         .ends_with_dial = true,
         .demands = !reserved::Contains(call.handler())});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

bool Peer::MayBeBackSoon() const {
  std::lock_guard lock(mutex_);
  return totals_.connects > 0 && dial_error_.ok();
}

absl::StatusOr<uint64_t> Peer::AddWaiter(TimePoint deadline, Waiter waiter) {
  if (waiter.demands) NoteDemand();
  waiter.since = context_.clock->Now();
  absl::StatusOr<uint64_t> number = waiters_.Add(deadline, std::move(waiter));
  if (number.ok()) return number;
  Count("waiting-limit");
  return WithDelivery(number.status(), Delivery::kRejected);
}

void Peer::ListIn(CallList& list) const {
  std::lock_guard lock(mutex_);
  waiters_.line().ForEach([&](const Waiter& waiter) {
    CallInFlight call{.stream = waiter.call.stream,
                      .handler = waiter.call.handler(),
                      .peer = host_,
                      .state = CallInFlight::State::kQueued};
    if (!call.handler.valid()) return;
    if (context_.calls != nullptr) {
      call.handler_name = context_.calls->names().FindHandler(call.handler.value());
      call.subroute = context_.calls->names().Find(waiter.call.route.ForHandler(0));
    }
    list.Add(std::move(call), waiter.since, waiter.call.deadline);
  });
}

void Peer::WatchDeadlines() {
  home_.PostIfRunning([self = shared_from_this()] { self->ExpireWaiters(); });
  if (core_->start_failed()) core_->Watch().IgnoreError();
}

void Peer::EndWaiter(uint64_t number, const absl::Status& why) {
  std::optional<Waiter> ended;
  {
    std::lock_guard lock(mutex_);
    ended = waiters_.Take(number);
  }
  if (ended.has_value()) ended->ready(why);
}

bool Peer::HasWaiters() const {
  std::lock_guard lock(mutex_);
  return waiters_.line().size() > 0;
}

TimePoint Peer::EndDueWaiters(bool started, bool all) {
  const TimePoint now = context_.clock->Now();
  std::unique_lock lock(mutex_);
  TimePoint next = TimePoint::max();
  // After a failed Start, let a retried call wait for a repeated one instead of using up its attempts.
  const auto ends = [&](const Waiter& waiter) {
    const TimePoint end = waiter.pauses ? waiter.call.deadline : waiter.until;
    if (all || end <= now) return true;
    next = std::min(next, end);
    return false;
  };
  std::vector<Waiter> due = started ? waiters_.TakeDue(now) : waiters_.TakeIf(ends);
  if (started) next = waiters_.line().next_deadline();
  if (due.empty()) return next;
  const std::string cause = PeerDrain() != DrainScope::kNone ? "it is draining" : last_error_;
  const absl::Status why = NotSent(absl::Status(
      all ? absl::StatusCode::kFailedPrecondition : absl::StatusCode::kDeadlineExceeded,
      absl::StrCat("no connection to ", host_, all ? "" : " before the deadline",
                   cause.empty() ? context_.loops->StartFailure() : ": ", cause)));
  lock.unlock();
  for (Waiter& waiter : due) {
    if (waiter.pauses && started) {
      waiter.ready(std::shared_ptr<Link>());
    } else {
      waiter.ready(why);
    }
  }
  return next;
}

// Runs on the home loop.
void Peer::ExpireWaiters() {
  const TimePoint next = EndDueWaiters();
  if (next == TimePoint::max()) return;
  if (wait_timer_ == nullptr) {
    wait_timer_ = std::make_unique<LoopTimer>(home_.loop().io(), *context_.clock,
                                              [this] { ExpireWaiters(); });
  }
  wait_timer_->Set(next);
}

void Peer::StartWaitConnected(TimePoint until, WriteHandler handler, bool first_dial) {
  if (Inherited()) return CompleteLater(home_, handler.With(InheritedError()));
  {
    std::lock_guard lock(mutex_);
    if (Usable(/*of_library=*/false) != nullptr) {
      return CompleteLater(home_, handler.With(absl::OkStatus()));
    }
  }
  if (first_dial && !dials_)
    return CompleteLater(home_, handler.With(absl::UnavailableError("the peer dials")));
  auto number = std::make_shared<std::atomic<uint64_t>>(0);
  auto slot = handler.cancellation_slot();
  if (slot.is_connected()) {
    slot.assign([weak = weak_from_this(), number](asio::cancellation_type) {
      if (auto self = weak.lock())
        self->EndWaiter(number->load(), absl::CancelledError("cancelled"));
    });
  }
  auto shared = std::make_shared<WriteHandler>(std::move(handler));
  const auto waiting = Wait(
      {.deadline = until}, until,
      [shared, home = home_](absl::StatusOr<std::shared_ptr<Link>> link) {
        CompleteLater(home, shared->With(link.status()));
      },
      first_dial);
  if (!waiting.ok()) return CompleteLater(home_, shared->With(waiting.status()));
  number->store(*waiting);
}

}  // namespace grid::internal
