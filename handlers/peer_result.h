// PeerResult: the outcome of a request at one peer of a group (grid/peer_group.h).
// PeerResponse: the same for a peer that has succeeded. Plain values.
#ifndef GRID_HANDLERS_PEER_RESULT_H_
#define GRID_HANDLERS_PEER_RESULT_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "handlers/completion.h"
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

namespace internal {

using RawPeerResult = PeerResult<Buffer>;
using RawResultCompletion = Completion<std::optional<RawPeerResult>>;
using RawQuorum = absl::StatusOr<std::vector<RawPeerResult>>;
using RawQuorumCompletion = Completion<RawQuorum>;

}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_PEER_RESULT_H_
