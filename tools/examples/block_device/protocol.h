// The handlers of a disk server, which both ends share.
#ifndef GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_PROTOCOL_H_
#define GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_PROTOCOL_H_

#include <cstdint>
#include <mutex>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "serialization/attachment.h"

namespace block_device {

// The unit in which replicas are tracked and rebuilt. No request covers more than one region.
inline constexpr uint64_t kRegionBytes = 1 << 20;

struct Range {
  uint64_t offset = 0;
  uint64_t size = 0;
  MSGPACK_DEFINE(offset, size);
};

struct Operation {
  enum Kind { kNoOp, kWrite, kTrim, kFlush, kClearFlushError };

  int kind = kNoOp;
  Range range = {};
  MSGPACK_DEFINE(kind, range);
};

// A server's failed flush. Linux reports the failure once and drops the unwritten pages, but the
// client may miss that response. So flushes fail with kDataLoss until it sends kClearFlushError.
class FlushError {
 public:
  absl::Status Run(absl::FunctionRef<absl::Status()> flush) {
    const std::lock_guard lock(mutex_);
    if (error_.ok()) error_ = flush();
    return error_.ok() ? error_ : absl::DataLossError(error_.message());
  }
  void Clear() {
    const std::lock_guard lock(mutex_);
    error_ = absl::OkStatus();
  }

 private:
  std::mutex mutex_;
  absl::Status error_;
};

using Change = grid::WithAttachment<Operation>;
using Block = grid::WithAttachment<Range>;

inline constexpr grid::SingleHandler<grid::NoPayload, uint64_t> kSize{grid::HandlerId{1},
                                                                      "disk.size"};
inline constexpr grid::SingleHandler<Range, Block> kRead{grid::HandlerId{2}, "disk.read"};
// All changes share one handler, because the order of calls holds only within a handler.
inline constexpr grid::SingleHandler<Change, grid::NoPayload> kChange{grid::HandlerId{3}.Ordered(),
                                                                      "disk.change"};
// Streams a range in small blocks, for a rebuild.
inline constexpr grid::StreamHandler<Range, grid::NoPayload, Block> kScan{grid::HandlerId{4},
                                                                          "disk.scan"};

}  // namespace block_device

#endif  // GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_PROTOCOL_H_
