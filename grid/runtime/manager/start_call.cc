#include "grid/runtime/manager/start_call.h"

#include <memory>
#include <utility>

#include "grid/mux/output_queue.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/routed_request.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"
#include "handlers/recycling_new.h"

namespace grid::internal {
namespace {

// Reports the outcome of a request, and then completes it.
class ObservedReply final : public ReplyOperation {
 public:
  ObservedReply(ReplyHandler completion, InterceptedCall::Observer observer)
      : ReplyOperation(completion.cancellation_slot()),
        completion_(std::move(completion)),
        observer_(std::move(observer)) {}

  void Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) override {
    End(absl::OkStatus()).Reply(io, pool, reply);
  }
  void Fail(asio::io_context* io, absl::Status why) override { End(why).Fail(io, why); }
  bool has_executor() const override { return completion_.has_executor(); }
  void Drop() override { delete this; }

 private:
  ReplyHandler End(const absl::Status& outcome) {
    const std::unique_ptr<ObservedReply> self(this);
    observer_(outcome);
    return std::move(completion_);
  }

  ReplyHandler completion_;
  InterceptedCall::Observer observer_;
};

// The route of a request that is retried at one peer.
class SamePeer : public RequestRoute {
 public:
  SamePeer(std::shared_ptr<Peer> peer, HandlerId to, const SubrouteId* on, bool sent = false)
      : RequestRoute(to, on), peer_(std::move(peer)), sent_(sent) {}

  std::shared_ptr<Peer> First() override { return peer_; }
  void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
            ReplyHandler completion) override {
    peer.StartRequest(handler, subroute(), payload, options, std::move(completion),
                      /*is_retry=*/std::exchange(sent_, true));
  }
  bool sent() const { return sent_; }

 private:
  const std::shared_ptr<Peer> peer_;
  bool sent_;
};

// The same for an ordered request, which is retried only while it is the last call of its line.
class WhileLast final : public SamePeer {
 public:
  WhileLast(Peer& peer, HandlerId to, const SubrouteId* on, const CallLine& line)
      : SamePeer(peer.shared_from_this(), to, on), last_calls_(peer.last_calls()), line_(line) {
    last_calls_.Begin(line_, this);
  }
  ~WhileLast() override { last_calls_.End(line_, this); }

  bool MayRetry() const override {
    return last_calls_.IfLast(line_, this, [] {});
  }
  void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
            ReplyHandler completion) override {
    const auto send = [&] { SamePeer::Send(peer, payload, options, std::move(completion)); };
    if (!sent()) return send();
    if (last_calls_.IfLast(line_, this, send)) return;
    FailLater(peer.home(), std::move(completion),
              NotSent(absl::UnavailableError("not retried: a later ordered call has been made")));
  }

 private:
  LastCalls& last_calls_;
  const CallLine line_;
};

// The first attempt of a request that may be retried. Most succeed, so it keeps only the arguments of
// the RoutedRequest, and creates that after a failure.
class FirstAttempt final : public ReplyOperation, public RecyclingNew<FirstAttempt> {
 public:
  // The other requests need their state from the start, or have an attachment to release.
  static bool Suffices(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                       const ReplyHandler& completion) {
    return !handler.ordered() && !options.parent &&
           !completion.cancellation_slot().is_connected() && options.response_metadata == nullptr &&
           payload.attached_bytes() == 0;
  }

  static void Start(Peer& peer, HandlerId handler, const SubrouteId* subroute, PayloadRef payload,
                    const RequestOptions& options, ReplyHandler completion) {
    auto* const attempt =
        new FirstAttempt(peer, handler, subroute, payload, options, std::move(completion));
    // Another thread may end the attempt before StartRequest returns, so no argument refers to it.
    peer.StartRequest(handler, subroute, Share(attempt->payload_, peer.pool()), options,
                      ReplyHandler::Of(attempt));
  }

  void Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) override {
    const std::unique_ptr<FirstAttempt> self(this);
    // The errors of earlier requests may wait there, and must not be overtaken.
    const Link* const link = peer_->LinkFor(completion_);
    if (link != nullptr && !link->has_later_completions())
      return completion_.Reply(io, pool, reply);
    CompleteAt(*peer_, std::move(completion_), reply.Take(pool));
  }
  void Fail(asio::io_context* io, absl::Status why) override {
    const std::unique_ptr<FirstAttempt> self(this);
    options_.metadata = meta_.view().metadata;
    options_.trace_state = meta_.view().trace_state;
    auto route = std::make_unique<SamePeer>(
        peer_, handler_, subroute_.has_value() ? &*subroute_ : nullptr, /*sent=*/true);
    RoutedRequest::Continue(peer_, std::move(route), std::move(payload_), options_,
                            std::move(completion_))
        .Fail(io, std::move(why));
  }
  void Drop() override { delete this; }

 private:
  FirstAttempt(Peer& peer, HandlerId handler, const SubrouteId* subroute, PayloadRef payload,
               const RequestOptions& options, ReplyHandler completion)
      : ReplyOperation(asio::cancellation_slot()),
        peer_(peer.shared_from_this()),
        handler_(handler),
        payload_(payload.Take(peer.pool())),
        meta_(options.meta(), &peer.pool()),
        options_(options),
        completion_(std::move(completion)) {
    reader = completion_.reader();
    if (subroute != nullptr) subroute_ = *subroute;
    const ManagerContext& context = peer.core()->context();
    const Link* const here = peer.LinkHere();
    options_.deadline = DeadlineOf(options, here != nullptr ? here->Now() : context.clock->Now(),
                                   context.options.timeouts.request);
  }

  const std::shared_ptr<Peer> peer_;
  const HandlerId handler_;
  std::optional<SubrouteId> subroute_;
  Buffer payload_;
  const KeptCallMeta meta_;
  RequestOptions options_;  // its views are valid only in Fail
  ReplyHandler completion_;
};

// Chooses between one attempt and a RoutedRequest. The attempt reports an invalid call at once.
void RouteRequest(Peer& peer, HandlerId handler, const SubrouteId* subroute, PayloadRef payload,
                  const RequestOptions& options, ReplyHandler completion) {
  const auto line = [&] {
    return OutputQueue::LineOf(handler.value(), subroute, options.priority);
  };
  const auto is_valid = [&] { return peer.CheckCall(handler, options.compression).ok(); };
  if (!MayBeRepeated(handler, options) || !is_valid()) {
    if (handler.ordered() && is_valid()) peer.last_calls().Begin(line(), nullptr);
    return peer.StartRequest(handler, subroute, payload, options, std::move(completion));
  }
  peer.CountRetriable();
  if (FirstAttempt::Suffices(handler, payload, options, completion))
    return FirstAttempt::Start(peer, handler, subroute, payload, options, std::move(completion));
  RoutedRequest::Start(peer.core(),
                       handler.ordered()
                           ? std::make_unique<WhileLast>(peer, handler, subroute, line())
                           : std::make_unique<SamePeer>(peer.shared_from_this(), handler, subroute),
                       payload, options, std::move(completion));
}

}  // namespace

ReplyHandler Observed(ReplyHandler completion, InterceptedCall::Observer observer) {
  return ReplyHandler::Of(new ObservedReply(std::move(completion), std::move(observer)));
}

void PrepareRequest(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                    std::string_view path, PayloadRef payload, RequestOptions options,
                    ReplyHandler completion) {
  const auto refuse = [&](const absl::Status& why) {
    peer.CountUnsent(handler, subroute, why);
    FailLater(peer.home(), std::move(completion), NotSent(why));
  };
  if (options.answered_by != nullptr) *options.answered_by = peer.host();
  Metadata merged;
  if (const absl::Status status = Inherit(options, merged); !status.ok()) return refuse(status);
  if (peer.interceptors() == nullptr) {
    return RouteRequest(peer, handler, subroute, payload, options, std::move(completion));
  }
  const std::shared_ptr<const Caller> remote = peer.Remote();
  InterceptedCall call(*remote, RouteOf(CallRoute::Kind::kRequest, handler, path), options.meta());
  absl::StatusOr<OutcomeReport> report = peer.interceptors()->Run(call);
  if (!report.ok()) return refuse(report.status());
  if (*report) {
    completion = Observed(
        std::move(completion),
        [report = *std::move(report)](const absl::Status& outcome) { report.Send(outcome); });
  }
  options.metadata = call.metadata();
  RouteRequest(peer, handler, subroute, payload, options, std::move(completion));
}

absl::StatusOr<Stream> OpenStreamOn(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                                    std::string_view path, BytesView initial, StreamOptions options,
                                    const PeerList& group) {
  const auto refuse = [&](const absl::Status& why) {
    peer.CountUnsent(handler, subroute, why);
    return NotSent(why);
  };
  if (options.answered_by != nullptr) *options.answered_by = peer.host();
  Metadata merged;
  if (const absl::Status status = Inherit(options, merged); !status.ok()) return refuse(status);
  // The interceptors see one peer, so with them the stream stays there.
  if (peer.interceptors() == nullptr)
    return peer.OpenStream(handler, subroute, initial, options, {}, group);
  const std::shared_ptr<const Caller> remote = peer.Remote();
  InterceptedCall call(*remote, RouteOf(CallRoute::Kind::kStream, handler, path), options.meta());
  const absl::StatusOr<OutcomeReport> report = peer.interceptors()->Run(call);
  if (!report.ok()) return refuse(report.status());
  options.metadata = call.metadata();
  absl::StatusOr<Stream> stream = peer.OpenStream(handler, subroute, initial, options, *report);
  if (!stream.ok()) report->Send(stream.status());
  return stream;
}

}  // namespace grid::internal
