// GroupCall: the handler and subroute of one call to a peer group. It starts that call at any
// number of peers, and hashes the subroute only once. Any thread.
#ifndef GRID_GRID_RUNTIME_GROUP_GROUP_CALL_H_
#define GRID_GRID_RUNTIME_GROUP_GROUP_CALL_H_

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/link/stream_end.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/start_call.h"

namespace grid::internal {

class GroupCall {
 public:
  // `path` is the subroute, or null. It must outlive this object.
  GroupCall(HandlerId handler, const std::string* path)
      : handler_(handler),
        path_(path),
        path_id_(path != nullptr ? MakeSubrouteId(*path, 0) : SubrouteId()),
        subroute_(path_id_.ForHandler(handler.value())) {}

  HandlerId handler() const { return handler_; }
  const SubrouteId* subroute() const { return path_ != nullptr ? &subroute_ : nullptr; }
  std::string_view path() const { return path_ != nullptr ? *path_ : std::string_view(); }

  // Without the parent and the interceptors, which have been applied already.
  void StartAttempt(Peer& peer, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const {
    RegisterPath(peer);
    // An ordered request would await the peer's first dial, while another peer could respond.
    if (const absl::Status untried = handler_.ordered() ? peer.CheckTried() : absl::OkStatus();
        !untried.ok()) {
      peer.CountUnsent(handler_, subroute(), untried);
      return FailLater(peer.home(), std::move(completion), untried);
    }
    peer.StartRequest(handler_, subroute(), payload, options, std::move(completion));
  }
  void StartRequest(Peer& peer, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const {
    StartRequestOn(peer, handler_, subroute(), RegisterPath(peer), payload, options,
                   std::move(completion));
  }
  absl::StatusOr<Stream> OpenStream(Peer& peer, BytesView initial, const StreamOptions& options,
                                    const PeerList& group = {}) const {
    return OpenStreamOn(peer, handler_, subroute(), RegisterPath(peer), initial, options, group);
  }

 private:
  // Returns the path, which `peer` learns for its statistics.
  std::string_view RegisterPath(const Peer& peer) const {
    if (path_ != nullptr) peer.RegisterName(path_id_, *path_);
    return path();
  }

  HandlerId handler_;
  const std::string* path_;
  SubrouteId path_id_, subroute_;
};

// GroupStream: reports a stream of AnyPeer to its group.
class GroupStream final : public StreamObserver {
 public:
  GroupStream(const std::shared_ptr<PeerSet>& set, ChosenPeer to, HandlerId handler)
      : set_(set), to_(std::move(to)), handler_(handler) {}

  void OnFirstMessage() override {
    if (const auto set = set_.lock()) set->OnStreamMessage(to_);
  }
  void OnEnded(const absl::Status& status, bool drains) override {
    if (const auto set = set_.lock())
      set->OnStreamEnded(to_, handler_, drains ? absl::CancelledError() : status);
  }

 private:
  const std::weak_ptr<PeerSet> set_;
  const ChosenPeer to_;
  const HandlerId handler_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_GROUP_CALL_H_
