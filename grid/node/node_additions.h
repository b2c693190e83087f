// NodeAdditions: what the program and its plugins have added to a Node. One thread at a time.
#ifndef GRID_GRID_NODE_NODE_ADDITIONS_H_
#define GRID_GRID_NODE_NODE_ADDITIONS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/kind.h"

namespace grid::internal {

struct NodeAdditions {
  using HandlerKey = std::pair<uint16_t, std::string>;  // id and subroute
  using HandlerOwners = std::map<HandlerKey, std::shared_ptr<const KindTable>>;

  absl::Status wrong = {};             // the first error, for Start or HostAddedKinds
  KindTable kinds = {};                // not hosted yet
  HandlerOwners plugin_handlers = {};  // each with the kinds of its plugin
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_NODE_ADDITIONS_H_
