// PeerResult: the outcome of a request at one peer of a group (grid/peer_group.h).
// PeerResponse: the same for a peer that has succeeded.
// PeerRequest: a request for one target of PeerGroup::QuorumEach. All are plain values.
#ifndef GRID_HANDLERS_PEER_RESULT_H_
#define GRID_HANDLERS_PEER_RESULT_H_

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/completion.h"
#include "handlers/typed.h"
#include "serialization/buffer.h"
#include "serialization/metadata.h"

namespace grid {

template <typename T>
struct PeerResult {
  std::string peer = {};
  absl::StatusOr<T> response = absl::StatusOr<T>();
  Metadata metadata = {};  // of the response
};

template <typename T>
struct PeerResponse {
  std::string peer = {};
  T value = {};
  Metadata metadata = {};  // of the response
};

template <typename T>
struct PeerRequest {
  std::string peer = {};
  std::string subroute = {};  // is appended to that of the group; empty: none
  T request = T();
};

// A PeerResult or PeerResponse of PeerGroup::QuorumEach.
template <typename Result>
struct WithTarget : Result {
  std::string subroute = {};  // the whole path; empty: none
  size_t index = 0;           // of the request
};

namespace internal {

using RawPeerRequest = PeerRequest<ScratchBuffer>;

// The encoded requests of a quorum: either one for all peers, or one for each target.
struct QuorumRequests {
  template <typename Req>
  QuorumRequests(std::in_place_t, const Req& request) : encoded(common.Encode(request)) {}
  template <typename Req>
  explicit QuorumRequests(std::span<const PeerRequest<Req>> requests) : has_targets(true) {
    targets.reserve(requests.size());
    for (const PeerRequest<Req>& each : requests) {
      targets.push_back(RawPeerRequest{each.peer, each.subroute, ScratchBuffer()});
      encoded.Update(targets.back().request.Encode(each.request));
    }
  }

  bool has_targets = false;
  ScratchBuffer common;
  std::vector<RawPeerRequest> targets;
  absl::Status encoded;  // the first error
};

// The encoded messages of one write of a QuorumStream: either one for all peers, or one for each target.
struct UploadMessages {
  template <typename Req>
  explicit UploadMessages(std::span<const Req> messages) {
    each.reserve(messages.size());
    for (const Req& message : messages) encoded.Update(each.emplace_back().Encode(message));
  }

  std::vector<ScratchBuffer> each;
  absl::Status encoded;  // the first error
};

using RawPeerResult = WithTarget<PeerResult<Buffer>>;
using RawResultCompletion = Completion<std::optional<RawPeerResult>>;
using RawQuorum = absl::StatusOr<std::vector<RawPeerResult>>;
using RawQuorumCompletion = Completion<RawQuorum>;

}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_PEER_RESULT_H_
