// Attempts: the servers that one call tries in turn, if its handler must first be looked up at each. They are
// chosen as for AnyPeer. An attempt uses only the connection that its server had when it was chosen.
//
// One attempt runs at a time. The functions need the GIL, and the completions don't.
#ifndef GRID_GRID_PYTHON_NATIVE_ATTEMPTS_H_
#define GRID_GRID_PYTHON_NATIVE_ATTEMPTS_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/python/native/call_control.h"
#include "grid/runtime/group/group_call.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/manager/connection_pin.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"
#include "handlers/requester.h"

namespace grid::python {

class Attempts : public std::enable_shared_from_this<Attempts> {
 public:
  // The health of streams is kept under `stream`, which is not valid for a request.
  Attempts(std::shared_ptr<internal::PeerSet> servers, std::string subroute, HandlerId stream)
      : servers_(std::move(servers)), subroute_(std::move(subroute)), stream_(stream) {}
  Attempts(const Attempts&) = delete;
  Attempts& operator=(const Attempts&) = delete;
  ~Attempts() { Report(NotSent(absl::CancelledError())); }

  // Returns the next server and the number of its connection, which is 0 if it has none, or -1 during the
  // first dial. The name is empty after the last server. `missing`: the previous one lacks the handler.
  std::pair<std::string, int64_t> Next(bool missing) {
    Report(missing ? WithDelivery(absl::UnimplementedError(""), Delivery::kRejected)
                   : NotSent(absl::CancelledError()));
    if (overloaded_ && !chosen_.peer->TakeRetry(id_, CallOf(id_).subroute())) return {};
    if (chosen_) tried_.push_back(chosen_.endpoint);
    chosen_ = servers_->Pick(path(), Routing::RoundRobin(), tried_, nullptr,
                             stream_.valid() ? &stream_ : nullptr);
    if (!chosen_) return {};
    chosen_.peer->CountRetriable();
    running_ = true;
    overloaded_ = false;
    begun_ = Now();
    const bool tried = chosen_.peer->CheckTried().ok();
    connection_ = tried ? chosen_.peer->Remote()->connection : 0;
    return {chosen_.member().host, tried ? static_cast<int64_t>(connection_) : -1};
  }

  // A `query` is a look-up: it has no subroute, and ends the attempt only if it fails. A server that withholds
  // its listing may still be called by a derived id.
  template <typename Reply>
  void Request(HandlerId id, PayloadRef payload, const RequestOptions& options, bool query,
               Reply reply, internal::ReplyReader* reader) {
    id_ = id;
    timeout_ = std::min<Duration>(options.deadline - begun_, context().options.timeouts.request);
    auto done = [self = shared_from_this(), query,
                 reply = std::move(reply)](absl::StatusOr<Buffer> response) mutable {
      const absl::Status& status = response.status();
      const bool goes_on =
          status.ok() || absl::IsPermissionDenied(status) || absl::IsUnimplemented(status);
      if (!query || !goes_on) self->Report(status);
      reply(std::move(response));
    };
    const internal::ConnectionPin pin(connection_);
    (query ? internal::GroupCall(id, nullptr) : CallOf(id))
        .StartRequest(*chosen_.peer, payload, options, OnAnyThread(std::move(done), reader));
  }

  absl::StatusOr<Stream> OpenStream(HandlerId id, BytesView initial, const StreamOptions& options) {
    const internal::ConnectionPin pin(connection_);
    absl::StatusOr<Stream> stream = CallOf(id).OpenStream(*chosen_.peer, initial, options);
    if (!stream.ok()) return stream;
    running_ = false;
    std::shared_ptr<StreamEnd> end = StreamEnd::Take(*std::move(stream));
    end->Observe(std::make_shared<internal::GroupStream>(servers_, chosen_, stream_));
    return Stream(std::move(end));
  }

 private:
  const std::string* path() const { return subroute_.empty() ? nullptr : &subroute_; }
  internal::GroupCall CallOf(HandlerId id) const { return {id, path()}; }
  const internal::ManagerContext& context() const { return servers_->core()->context(); }
  TimePoint Now() const { return context().clock->Now(); }

  void Report(const absl::Status& outcome) {
    if (!std::exchange(running_, false)) return;
    overloaded_ = !outcome.ok() && IsOverload(outcome) && IsRemote(outcome);
    stream_.valid() ? servers_->OnStreamEnded(chosen_, stream_, outcome)
                    : servers_->Report(chosen_, id_, outcome, begun_, timeout_);
  }

  const std::shared_ptr<internal::PeerSet> servers_;
  const std::string subroute_;
  const HandlerId stream_;
  std::vector<std::shared_ptr<internal::GroupEndpoint>> tried_;

  // Of the latest attempt.
  internal::ChosenPeer chosen_;
  uint64_t connection_ = 0;
  HandlerId id_{0};
  TimePoint begun_;
  Duration timeout_{0};
  bool running_ = false, overloaded_ = false;
};

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_ATTEMPTS_H_
