// The request by which an operator lists a node's connections, or closes one: handler 251.
#ifndef GRID_GRID_NODE_REPORTS_CONNECTION_SERVICE_H_
#define GRID_GRID_NODE_REPORTS_CONNECTION_SERVICE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/manager.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct ConnectionsRequest {
  uint64_t close = 0;  // Caller::connection; 0: none
  MSGPACK_DEFINE_MAP(close);
};
// As Caller and CallerIdentity.
struct ReportedConnection {
  uint64_t number = 0;
  std::string name = {}, address = {}, role = {}, source = {}, subject = {};
  std::vector<std::string> alternative_names = {};
  MSGPACK_DEFINE_MAP(number, name, address, role, source, subject, alternative_names);
};
struct ConnectionList {
  std::vector<ReportedConnection> connections = {};  // empty in the response to `close`
  MSGPACK_DEFINE_MAP(connections);
};

inline constexpr SingleHandler<ConnectionsRequest, ConnectionList> kConnections{
    reserved::kConnections};

absl::Status ServeConnections(Manager& manager);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_CONNECTION_SERVICE_H_
