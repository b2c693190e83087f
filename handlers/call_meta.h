// CallMeta: the trace and the metadata that a call carries besides its payload.
// KeptCallMeta: the same with its own copy of the bytes.
//
// Plain values. Any thread.
#ifndef GRID_HANDLERS_CALL_META_H_
#define GRID_HANDLERS_CALL_META_H_

#include <cstdint>
#include <string_view>

#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/metadata.h"
#include "serialization/trace_context.h"

namespace grid {

// Does not own the bytes that it refers to.
struct CallMeta {
  TraceContext trace = {};
  MetadataView metadata = {};
  // A W3C tracestate. Sent only together with `trace`.
  std::string_view trace_state = {};
  // The id of the span that this node exports for the call; 0: none. It is not sent.
  uint64_t span = 0;

  // For a nested call, whose parent is that span.
  CallMeta Nested() const { return {span != 0 ? trace.Child(span) : trace, metadata, trace_state}; }
  bool empty() const { return !trace && metadata.empty(); }
};

class KeptCallMeta {
 public:
  KeptCallMeta() = default;
  // Copies the bytes into a block of `pool`, or of the heap if that is null.
  explicit KeptCallMeta(const CallMeta& meta, BufferPool* pool = nullptr) {
    if (!meta.empty()) Keep(meta, pool);
  }

  // Copies `meta` like the constructor, but returns false if that would exceed the pool's budget.
  // This object must be empty.
  bool TryKeep(const CallMeta& meta, BufferPool& pool, Overdraft overdraft = Overdraft::kRefused) {
    return meta.empty() || TryKeepBytes(meta, pool, overdraft);
  }

  // Valid until this object is changed or destroyed. Moving the object keeps the view valid.
  CallMeta view() const {
    return bytes_.is_nil() ? CallMeta{.trace = trace_, .span = span_} : ViewBytes();
  }

 private:
  // Out of line: most calls have none.
  void Keep(const CallMeta& meta, BufferPool* pool);
  bool TryKeepBytes(const CallMeta& meta, BufferPool& pool, Overdraft overdraft);
  CallMeta ViewBytes() const;
  void Fill(const CallMeta& meta);

  TraceContext trace_;
  uint64_t span_ = 0;
  Buffer bytes_;  // the metadata, and behind it the tracestate; nil without either
  uint32_t state_bytes_ = 0;
};

}  // namespace grid

#endif  // GRID_HANDLERS_CALL_META_H_
