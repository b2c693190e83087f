// CallTrace: a member's calls as they end, or those of all members, for operators who watch: the stream
// 247. Who reads too slowly misses some, and is told how many; no call waits.
//
//   auto calls = kTraceCalls.Open(connection, {.of_all = true, .only_errors = true});
//
// CallTrace: the same for who watches within the member's process.
#ifndef GRID_GRID_NODE_REPORTS_CALL_TRACE_H_
#define GRID_GRID_NODE_REPORTS_CALL_TRACE_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/stream_handler.h"

namespace grid::internal {

// Which calls; each condition narrows them.
struct TraceQuestion {
  bool of_all = false;    // the other members' too
  uint16_t handler = 0;   // 0: the program's, and those that carry letters
  std::string peer = {};  // whose name contains it
  bool only_errors = false;
  uint64_t slower_than_us = 0;
  uint64_t larger_than = 0;  // bytes, of the request and the answer together
  uint64_t one_of = 1;       // of so many that are left
  uint64_t most = 2'000;     // calls that wait for the reader; more are missed
  // They become spans. A call that has a trace is then chosen by its sampled flag, not by `one_of`.
  bool spans = false;
  bool confirm = false;    // the first message is empty
  bool is_public = false;  // the problems have only the kinds of errors; not sent
  MSGPACK_DEFINE_MAP(of_all, handler, peer, only_errors, slower_than_us, larger_than, one_of, most,
                     spans, confirm);
};

struct TracedCall {
  std::string member = {};
  bool served = false;  // by the member, or else called by it
  std::string peer = {};
  uint16_t handler = 0;
  std::string subroute = {};
  std::string status = {};  // "OK", "UNAVAILABLE"
  uint64_t ended_ns = 0;    // since 1970, by the member's clock
  uint64_t took_ns = 0, queued_ns = 0;
  uint64_t request_bytes = 0, response_bytes = 0;
  std::string trace = {};    // a W3C traceparent, if the call had one
  std::string name = {};     // of the handler, if it has one
  std::string address = {};  // of the peer's socket, "10.0.0.1:4711"; empty: unknown
  uint64_t span = 0;         // the id that nested calls have as their parent; 0: any may be chosen
  std::string actor = {}, message_type = {};  // of a message; the first actor if it has several
  MSGPACK_DEFINE_MAP(member, served, peer, handler, subroute, status, ended_ns, took_ns, queued_ns,
                     request_bytes, response_bytes, trace, name, address, span, actor,
                     message_type);
};

struct TracedCalls {
  std::vector<TracedCall> calls = {};
  uint64_t missed = 0;
  std::vector<std::string> problems = {};  // members that can't be watched, and why
  // All problems that hold now, if that has changed. Not sent.
  std::optional<std::vector<std::string>> unwatched = {};
  MSGPACK_DEFINE_MAP(calls, missed, problems);
};

inline constexpr StreamHandler<TraceQuestion, NoPayload, TracedCalls> kTraceCalls{
    reserved::kTraceCalls, {.out = 4}};

class CallTrace {
 public:
  // kFailedPrecondition: the manager counts no calls. `strand`: of the coroutine that reads.
  static absl::StatusOr<CallTrace> Begin(Manager& manager, TraceQuestion question,
                                         const asio::any_io_executor& strand);
  CallTrace(CallTrace&&) noexcept;
  ~CallTrace();

  // What has ended since the last time, perhaps nothing; waits a moment first.
  asio::awaitable<TracedCalls> Next();

 private:
  class Watching;
  explicit CallTrace(std::unique_ptr<Watching> watching);

  std::unique_ptr<Watching> watching_;
};

absl::Status ServeCallTrace(Manager& manager);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_CALL_TRACE_H_
