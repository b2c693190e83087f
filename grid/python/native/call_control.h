// What Python gives each call: its destination, its metadata, and a parent that limits and cancels it.
#ifndef GRID_GRID_PYTHON_NATIVE_CALL_CONTROL_H_
#define GRID_GRID_PYTHON_NATIVE_CALL_CONTROL_H_

#include "grid/python/native/attachments.h"

#include <boost/asio/bind_executor.hpp>

#include "handlers/cancellation.h"
#include "handlers/requester.h"

namespace grid::python {

using CancelHandle = std::shared_ptr<Cancellation>;

// A connection, or any member of a group; with or without a subroute.
using Destination = std::pair<std::shared_ptr<const Requester>, std::shared_ptr<const Streamer>>;
using DestinationHandle = std::shared_ptr<Destination>;

template <typename Peer>
DestinationHandle DestinationOf(Peer peer) {
  const auto shared = std::make_shared<Peer>(std::move(peer));
  return std::make_shared<Destination>(shared, shared);
}

// The completion of a request, which the thread of `reader` may run. `reader` may be null.
template <typename Completion>
ReplyHandler OnAnyThread(Completion completion, internal::ReplyReader* reader) {
  ReplyHandler handler(asio::bind_executor(asio::system_executor(), std::move(completion)));
  handler.set_reader(reader);
  return handler;
}

// In Python it is the metadata, or a pair of that and the result of TraceForNestedCalls.
struct OwnedMeta {
  CallMeta view() const { return {trace, metadata, trace_state}; }

  Metadata metadata = {};
  TraceContext trace = {};
  std::string trace_state = {};
};

// The traceparent, and behind it the tracestate. Empty without a trace.
inline std::string TraceForNestedCalls(const CallMeta& served) {
  return served.trace ? served.Nested().trace.ToString().append(served.trace_state) : "";
}

inline void Read(PyObject* object, Label label, OwnedMeta& out) {
  if (!PyTuple_Check(object) || PyTuple_Size(object) != 2) return Read(object, label, out.metadata);
  Read(PyTuple_GetItem(object, 0), label, out.metadata);
  Read(PyTuple_GetItem(object, 1), label, out.trace_state);
  constexpr size_t kParentBytes = std::tuple_size_v<TraceContext::Text>;
  out.trace = Checked(TraceContext::Parse(out.trace_state.substr(0, kParentBytes)));
  out.trace_state.erase(0, kParentBytes);
}

// In Python a handler is an id, or the name of a method, whose id is derived and has its fingerprint.
struct HandlerRef {
  HandlerId id{0};
};

inline void Read(PyObject* object, Label label, HandlerRef& out) {
  if (PyUnicode_Check(object)) {
    std::string method;
    Read(object, label, method);
    out.id = HandlerId(internal::DerivedId(method), method);
  } else {
    int number = 0;
    Read(object, label, number);
    out.id = HandlerId(number);
  }
}

// The parent of a call (handlers/parent_call.h).
struct CallControl {
  Inheritance ForNestedCall() const {
    return {.deadline = deadline, .meta = meta.view(), .cancellation = cancellation};
  }
  // They refer to this object.
  RequestOptions Options() const { return {.deadline = deadline, .parent = *this}; }
  Loan::User Canceller() const {
    return {[call = cancellation] { call->Cancel(absl::CancelledError("cancelled")); }};
  }

  Deadline deadline = Deadline::max();
  OwnedMeta meta = {};
  CancelHandle cancellation = std::make_shared<Cancellation>();
};

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_CALL_CONTROL_H_
