// OfferedHandlers: which handlers a node has, with their types, for operators who ask it, by handler 250.
//
//   absl::StatusOr<OfferedHandlers> offered = kOfferedHandlers.CallBlocking(connection, {});
#ifndef GRID_GRID_NODE_OFFERED_HANDLERS_H_
#define GRID_GRID_NODE_OFFERED_HANDLERS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/manager.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct OfferedHandler {
  uint16_t handler = 0;
  std::string subroute = {};
  bool stream = false;
  bool on_worker = false;
  // As HandlerTypes; `input` only of a stream that takes some.
  std::string request = {}, input = {}, response = {};
  bool messagepack = false;
  std::string name = {};
  MSGPACK_DEFINE_MAP(handler, subroute, stream, on_worker, request, input, response, messagepack,
                     name);
};
struct OfferedHandlers {
  std::vector<OfferedHandler> handlers = {};  // by id, then subroute: the first 10,000
  uint64_t more = 0;
  MSGPACK_DEFINE_MAP(handlers, more);
};

inline constexpr SingleHandler<NoPayload, OfferedHandlers> kOfferedHandlers{
    reserved::kListHandlers};

absl::Status ServeOfferedHandlers(Manager& manager);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OFFERED_HANDLERS_H_
