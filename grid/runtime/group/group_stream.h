// GroupStream: reports a stream of AnyPeer to its group.
#ifndef GRID_GRID_RUNTIME_GROUP_GROUP_STREAM_H_
#define GRID_GRID_RUNTIME_GROUP_GROUP_STREAM_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/link/stream_end.h"

namespace grid::internal {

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

#endif  // GRID_GRID_RUNTIME_GROUP_GROUP_STREAM_H_
