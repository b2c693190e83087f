#include "grid/runtime/manager/start_call.h"

#include <memory>
#include <utility>

#include "grid/mux/output_queue.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/routed_request.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"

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
  SamePeer(std::shared_ptr<Peer> peer, HandlerId to, const SubrouteId* on)
      : RequestRoute(to, on), peer_(std::move(peer)) {}

  std::shared_ptr<Peer> First() override { return peer_; }
  void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
            ReplyHandler completion) override {
    peer.StartRequest(handler, subroute(), payload, options, std::move(completion));
  }

 private:
  const std::shared_ptr<Peer> peer_;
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
    if (!std::exchange(sent_, true)) return send();
    if (last_calls_.IfLast(line_, this, send)) return;
    FailLater(peer.home(), std::move(completion),
              NotSent(absl::UnavailableError("not retried: a later ordered call has been made")));
  }

 private:
  LastCalls& last_calls_;
  const CallLine line_;
  bool sent_ = false;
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
                                    std::string_view path, BytesView initial,
                                    StreamOptions options) {
  const auto refuse = [&](const absl::Status& why) {
    peer.CountUnsent(handler, subroute, why);
    return NotSent(why);
  };
  if (options.answered_by != nullptr) *options.answered_by = peer.host();
  Metadata merged;
  if (const absl::Status status = Inherit(options, merged); !status.ok()) return refuse(status);
  if (peer.interceptors() == nullptr) return peer.OpenStream(handler, subroute, initial, options);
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
