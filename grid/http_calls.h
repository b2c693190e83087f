// EnableHttpCalls: lets scripts and other languages call a node's handlers and actors with HTTP and
// JSON, on the node's own port.
//
//   absl::Status status = grid::EnableHttpCalls(node);
//
//   curl http://127.0.0.1:7420/call/disk.info -d '{"drive": "/d1"}'
//
// Each HTTP connection is a client of the node. It has the TLS, the tokens, the access rules, the
// interceptors and the limits of any other client. Link grid::http. grid/docs/http.md has the paths,
// the headers and the JSON.
#ifndef GRID_GRID_HTTP_CALLS_H_
#define GRID_GRID_HTTP_CALLS_H_

#include <chrono>
#include <cstddef>

#include "absl/status/status.h"

namespace grid {

class Manager;
class Node;

struct HttpCallOptions {
  // The body of one request. A larger one is refused with the status 413.
  size_t max_request_bytes = size_t{4} << 20;
  // The bodies of all requests and responses in flight. A request beyond it is refused with 429.
  // Conversions of JSON may take half of the rest, and otherwise wait.
  size_t max_buffered_bytes = size_t{256} << 20;
  // One response or stream message, before it is converted to JSON. A larger one fails its call.
  // A response of opaque bytes is not converted, and only the manager's limits apply to it.
  size_t max_response_bytes = size_t{32} << 20;
  // Objects and arrays inside each other, in a request; 1 to 64.
  int max_depth = 32;
  // How long a connection may take to send its next header, to send a whole body, or to accept the
  // next 64 KiB of a response. One that does not answer TCP's probes is closed after this time too, but
  // not before 20 s.
  std::chrono::milliseconds idle_timeout{60'000};
};

// Call it once, before or after Start. For a Node, pass the node and not its manager, or its actors
// can't be called. A member that has called this also accepts the calls to its actors that other
// members make for their HTTP clients, and believes what they say about the client's identity.
//
// kInvalidArgument names an option; kAlreadyExists: it was called before; kFailedPrecondition: the
// node is a client.
absl::Status EnableHttpCalls(Manager& manager, const HttpCallOptions& options = {});
absl::Status EnableHttpCalls(Node& node, const HttpCallOptions& options = {});

}  // namespace grid

#endif  // GRID_GRID_HTTP_CALLS_H_
