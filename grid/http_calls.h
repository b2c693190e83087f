// EnableHttpCalls: lets scripts and other languages call a node's handlers and actors with HTTP and
// JSON, on the node's own port.
//
//   absl::Status status = grid::EnableHttpCalls(node);
//
//   curl http://127.0.0.1:7420/call/disk.info -d '{"drive": "/d1"}'
//
// Link grid::http. grid/docs/http.md has the paths, and grid/docs/reference/formats.md the JSON, the
// headers and the statuses.
//
// Requests:
// - The node speaks HTTP/1.1 and 1.0, and keeps connections alive. Only Listen serves these paths, and
//   not a SharedListener or Accept. The log has a warning if the node does not listen, or if its
//   extension `client` is off.
// - The library's own handlers can't be called. Percent-encode a slash in the name of a handler or a
//   message. A call with a query (?key=value) gets the status 400.
// - The body is the request, whatever its Content-Type is. It may be empty if the request is a struct,
//   an optional, a message of Protocol Buffers or NoPayload.
// - Without Grid-Timeout, a request has Timeouts::request, a call to an actor the default
//   CallPolicy::deadline, and a stream no timeout.
// - An error is plain text if the first request on a connection has another path, or a header that is
//   too large or is not HTTP.
//
// Streams:
// - The response is application/x-ndjson. Its header is sent with the first message, so an earlier error
//   has its HTTP status. "X-Accel-Buffering: no" lets each message pass a proxy at once.
// - HTTP/1.0, which a proxy may use, can't mark a response as incomplete. There, a stream that fails or
//   is cut off ends with a TCP reset, also if the process dies.
// - The input has one line for each message, and blank lines are skipped. An opening payload is the
//   first line. A raw handler always has one, and `null` leaves it out.
// - The node reads the whole body before it opens the stream. So max_request_bytes limits the input,
//   which can't depend on the output. An invalid message cancels the stream as maybe-executed, because
//   the handler may have read the earlier ones.
//
// Actors:
// - The receiving member finds and starts the actor as Node::To(name).Call does. A host without calls
//   over HTTP refuses a forwarded call with kUnimplemented (501).
// - A kind declares its messages in Kind::messages; for an interface, pass its Messages(). An undeclared
//   type is converted like a class that converts itself, so its 64-bit integers are numbers. The actors
//   of `gridnode --kinds demo` take the type demo.message.
// - A member that does not host the kind asks a host for the schema, and caches it until that host
//   restarts. It needs the action `status` for that, or the call fails with kUnavailable.
// - While the kind's hosts are absent, a call waits for their schema. It is rejected after 10 s, or at
//   its timeout if that is earlier. It fails at once with kNotFound if all members are up, and none
//   hosts the kind or runs the actor. An actor that runs without a kind needs no schema.
// - The forwarding member authenticates the HTTP client, and requires only the action `discover`. The
//   actor's member then checks that client, and not the forwarding member. That holds for access rules,
//   interceptors, the kind's admission filter and ActorContext::sender. `trusted_callers` can match the
//   subject of the client's certificate, but no name.
//
// Each HTTP connection is a client of the node:
// - It has the TLS, the access rules, the interceptors, the scheduler and the limits of any other
//   client. /openapi.json needs the action `status`. The rules decide before the body is converted,
//   except for an actor that may run on another member.
// - The token is checked for each request, with the name `http` or the token's subject. To learn that
//   subject, the node first calls a custom Authenticator with an empty name, once for each new token on
//   a connection.
// - It counts for max_clients, and ends when its credentials are revoked. `gridctl connections` shows
//   its name and a number, such as "http #17". The node can't call it, and WatchPeers does not report
//   it. The audit log treats all connections of one caller as one.
// - A drain or Node::Stop waits for its response, which then has "Connection: close".
// - Web pages of other sites are refused. A site in allowed_origins gets the headers of CORS. Without a
//   token or TLS, /openapi.json is served only under an IP address, localhost, the node's own name, or a
//   name in allowed_origins.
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
