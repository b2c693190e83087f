// Registrar: where handlers are registered; and the signatures of raw handlers.
//
// Implemented by Manager and HandlerTable. Handlers may be registered at any time, from any thread.
// They live until Manager::Unregister, or else as long as the manager.
//
//   manager.RegisterSingle({.id = HandlerId{9}, .run_on = RunOn::kIoThread},
//                          [](BytesView request, RequestContext&) -> absl::StatusOr<Buffer> {
//                            return Buffer::CopyOf(request);
//                          });
#ifndef GRID_HANDLERS_REGISTRAR_H_
#define GRID_HANDLERS_REGISTRAR_H_

#include <boost/asio/awaitable.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/compression.h"
#include "handlers/context.h"
#include "handlers/handler_id.h"
#include "handlers/priority.h"
#include "handlers/single_reply.h"
#include "handlers/stream.h"
#include "serialization/buffer.h"

namespace grid {

namespace internal {
struct SchemaSources;
}

// Which thread runs a plain (not coroutine) handler.
enum class RunOn {
  kWorkerPool,  // may block
  kIoThread,    // must be short and never block: the connections of that thread wait for it
};

// Answers one request. `request` is valid until the handler returns. The caller gets the text of an
// error, and its code where both ends offer the extension `status`. An exception becomes kInternal
// with its what(). Called from several threads at once.
using SingleFunction = std::function<absl::StatusOr<Buffer>(BytesView request, RequestContext&)>;

// The same as a coroutine; runs on the connection's I/O thread, and must not block it. When the
// manager stops, the coroutine is cancelled through its cancellation slot.
using SingleCoroutine =
    std::function<asio::awaitable<absl::StatusOr<Buffer>>(Buffer request, RequestContext&)>;

// The same with a callback, without the cost of a coroutine. Called on the connection's I/O thread;
// answers through `reply`, at once or later. The context is valid until then. An exception drops
// `reply`, unless it was moved on.
using SingleStarter = std::function<void(Buffer request, RequestContext&, SingleReply reply)>;

// Serves one stream; the returned status ends it. Runs on the worker pool, where it occupies a
// thread until it returns, and may use the blocking calls of Stream.
using StreamFunction = std::function<absl::Status(Stream& stream, RequestContext&)>;

// The same as a coroutine on the connection's I/O thread.
using StreamCoroutine =
    std::function<asio::awaitable<absl::Status>(Stream& stream, RequestContext&)>;

// The same without a coroutine. Called on the connection's I/O thread when the stream opens; keeps
// the handle, and calls Finish when done. The context is valid until then.
using StreamStarter = std::function<void(Stream stream, RequestContext&)>;

// What a handler carries, for operators (`gridctl handlers --offered`). Typed handlers fill it in.
struct HandlerTypes {
  // Names; empty: plain bytes. Of a stream, `request` opens it and `input` follows.
  std::string request = {}, input = {}, response = {};
  bool messagepack = false;  // all of them travel so
  // For the library: their fields. Null: opaque bytes.
  const internal::SchemaSources* schemas = nullptr;
  bool one_response = false;  // a stream whose handler only reads, and then sends its result
};

// Bounds the calls of a handler, from all peers together. Each subroute has limits of its own.
// They apply to every form of handler: a call runs until it is answered, or its stream is finished.
//
// A handler on the I/O thread has a queue only with max_concurrent. Each call then needs a worker for a
// moment to start. Otherwise its calls start on arrival, and neither max_queued nor the scheduler's order
// applies. An ordered coroutine always has a queue, but needs a worker only with max_concurrent.
//
// max_concurrent alone does not bound the bytes that wait. With a worker_executor there are no automatic
// limits and no reserve of threads.
//
//   kRead.Register(manager, read, {.limits = {.max_concurrent = 4, .max_queued = 100}});
struct HandlerLimits {
  static constexpr uint32_t kUnlimited = UINT32_MAX;

  // Calls that run at the same time; at least 1. Further calls wait.
  uint32_t max_concurrent = kUnlimited;
  // Calls that wait; may be 0. Further calls are rejected with kResourceExhausted, safe to retry.
  uint32_t max_queued = kUnlimited;
  // True: all handlers on this subroute that set it share one pair of limits, such as the reads and
  // writes of one disk. They must state the same numbers.
  bool whole_subroute = false;
  // False: only the limits above apply to this handler. The server neither lowers its concurrency
  // nor rejects its calls by an estimate (grid/docs/overload.md).
  // The automatic limits never fall below worker_threads, and do not apply to streams or ordered calls.
  // They let further calls start while no call ends, because running calls may wait for one that has not
  // started.
  bool automatic = true;

  friend bool operator==(const HandlerLimits&, const HandlerLimits&) = default;
};

struct SingleSpec {
  HandlerId id;
  std::string subroute = {};                // parts joined with "/"; empty: none
  RunOn run_on = RunOn::kWorkerPool;        // ignored for coroutines and starters
  Priority priority = Priority::kDefault;   // of answers, unless the caller chooses one
  Compression compression = {};             // of answers; see the warning in compression.h
  std::vector<std::string> subroutes = {};  // several at once; each gets a copy of the function
  HandlerTypes types = {};
  HandlerLimits limits = {};
};

struct StreamSpec {
  HandlerId id;
  std::string subroute = {};
  // Messages from the caller that may wait unread; 0: the handler takes no input. Version 1 does
  // not negotiate it, so the caller's value must not be larger. With the extension `credits` it
  // only says whether there is input.
  uint32_t in_capacity = 0;
  // Messages to the caller that may be on their way unread, at least 1. Without the extension
  // `credits`, the caller's value must not be smaller.
  uint32_t out_capacity = 1;
  // With the extension `credits`, instead of in_capacity: how much from the caller may wait unread.
  StreamWindow window = {};
  Priority priority = Priority::kDefault;  // of the handler's messages, unless the caller chooses
  Compression compression = {};            // of the handler's messages; see compression.h
  // The handler reads with ReadPiece. Where both ends offer the extensions `fragments` and
  // `credits`, messages from the caller may then have any length, and arrive in pieces.
  bool read_pieces = false;
  std::vector<std::string> subroutes = {};  // several at once; each gets a copy of the function
  HandlerTypes types = {};
  HandlerLimits limits = {};
};

class Registrar {
 public:
  // Longest subroute, in bytes.
  static constexpr size_t kMaxSubroute = 4096;

  virtual ~Registrar() = default;

  // kInvalidArgument: the id is not valid, the subroute is too long, the function is empty, there
  // is no such dictionary, out_capacity, max_concurrent or a part of the window is 0, or the
  // subroute has other shared limits already.
  // kAlreadyExists: there is a handler with this id and subroute. Nothing is registered then.
  virtual absl::Status RegisterSingle(SingleSpec spec, SingleFunction function) = 0;
  virtual absl::Status RegisterSingle(SingleSpec spec, SingleCoroutine function) = 0;
  virtual absl::Status RegisterSingle(SingleSpec spec, SingleStarter function) = 0;
  virtual absl::Status RegisterStream(StreamSpec spec, StreamFunction function) = 0;
  virtual absl::Status RegisterStream(StreamSpec spec, StreamCoroutine function) = 0;
  virtual absl::Status RegisterStream(StreamSpec spec, StreamStarter function) = 0;

  // Registers all handlers that `add` gives to its argument, or none after an error. `add` may be called
  // twice. The default registers them one by one, and so stops at the first error.
  virtual absl::Status RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) {
    return add(*this);
  }
};

}  // namespace grid

#endif  // GRID_HANDLERS_REGISTRAR_H_
