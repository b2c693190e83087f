// CallWatch: tells watchers of each call that ends, at either end. While there are none, nothing is noted
// of a call but its counters.
//
//   const uint64_t number = watch->Add([](const EndedCall& call) { ... });
//   watch->Remove(number);
//
// Any thread.
#ifndef GRID_GRID_MUX_CALL_WATCH_H_
#define GRID_GRID_MUX_CALL_WATCH_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <shared_mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "serialization/bytes.h"
#include "serialization/trace_context.h"

namespace grid {

struct EndedCall {
  bool served = false;  // by us, or else called by us
  std::string peer = {};
  uint16_t handler = 0;
  std::string subroute = {};
  absl::StatusCode code = absl::StatusCode::kOk;
  Duration took{0};    // from its arrival, or its sending
  Duration queued{0};  // of that: it waited for a worker
  uint64_t request_bytes = 0, response_bytes = 0;
  TraceContext trace = {};
  std::string name = {};     // of the handler; empty: none
  std::string address = {};  // of the peer's socket; empty if the call was not sent
  uint64_t span = 0;         // CallMeta::span
  std::string actor = {}, message_type = {};  // of a message to an actor
};

class CallWatch {
 public:
  // Called on the threads of I/O and of actors, on several at a time, in the middle of their work. It must
  // neither block nor call the library.
  using Watcher = std::function<void(const EndedCall&)>;
  // Adds what only a higher layer can read from a payload, such as an error inside a response. It is
  // called like a watcher, for the request and each response of an outgoing call. A payload may be
  // compressed.
  using Inspector = void (*)(EndedCall& call, bool is_request, BytesView payload);

  // `exports_spans`: it exports a span for each served call whose trace is sampled.
  uint64_t Add(Watcher watcher, bool exports_spans = false);
  // It is not called any more.
  void Remove(uint64_t number);

  bool active() const { return active_.load(std::memory_order_relaxed); }
  // The id of the span for a served call with this trace; 0 if none is exported.
  uint64_t NewSpan(const TraceContext& trace);
  void Report(const EndedCall& call);
  void SetInspector(Inspector inspector) { inspector_ = inspector; }
  [[gnu::cold]] void Inspect(EndedCall& call, bool is_request, BytesView payload) const;

 private:
  std::atomic<bool> active_{false};
  std::atomic<Inspector> inspector_{nullptr};
  std::atomic<uint64_t> random_{0};  // seeded by the first exporter
  std::shared_mutex mutex_;
  uint64_t next_ ABSL_GUARDED_BY(mutex_) = 1;
  std::map<uint64_t, Watcher> watchers_ ABSL_GUARDED_BY(mutex_);
  std::set<uint64_t> exporters_ ABSL_GUARDED_BY(mutex_);  // of these
};

}  // namespace grid

#endif  // GRID_GRID_MUX_CALL_WATCH_H_
