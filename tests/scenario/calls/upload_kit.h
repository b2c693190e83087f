// What the tests of uploads to a quorum share: a replica's disk, with its speed and its faults.
#ifndef GRID_TESTS_SCENARIO_CALLS_UPLOAD_KIT_H_
#define GRID_TESTS_SCENARIO_CALLS_UPLOAD_KIT_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "grid/quorum_stream.h"
#include "grid/sleep.h"

namespace grid::upload_kit {

using Chunk = WithAttachment<int>;  // its number, and its bytes
// An object's name opens the stream. The result is the number of its chunks.
using Upload = StreamHandler<std::string, Chunk, size_t>;

inline Upload UploadWith(StreamWindow window) {
  return Upload(HandlerId{140}, "upload", {.window = window});
}

struct Disk {
  enum class Fault { kNone, kHangs, kFails, kReturnsEarly, kFailsToCommit, kNoResult, kTwoResults };

  asio::awaitable<absl::Status> Store(std::string name, Upload::HandlerStream& stream,
                                      RequestContext& context) {
    std::vector<int> file;
    for (;;) {
      if (file.size() == fault_after) {
        if (fault == Fault::kFails) co_return failure;
        if (fault == Fault::kReturnsEarly) co_return absl::OkStatus();
        while (fault == Fault::kHangs && !context.cancelled()) {
          const absl::Status slept = co_await Sleep(std::chrono::seconds(1));
          if (!slept.ok()) co_return slept;
        }
      }
      const auto chunk = co_await stream.Read();
      if (!chunk.ok()) co_return chunk.status();
      if (!chunk->has_value()) break;
      file.push_back((*chunk)->value);
      read[name] += (*chunk)->attachment.size();
      if (per_chunk == Duration(0)) continue;
      const absl::Status slept = co_await Sleep(TimeForAChunk());
      if (!slept.ok()) co_return slept;
    }
    if (fault == Fault::kFailsToCommit) co_return absl::InternalError("fsync has failed");
    if (commit != Duration(0)) (co_await Sleep(commit)).IgnoreError();
    if (heeds_cancellation && context.cancelled()) co_return absl::CancelledError("not committed");
    files[name] = file;
    if (fault == Fault::kNoResult) co_return absl::OkStatus();
    if (fault == Fault::kTwoResults) (co_await stream.Write(size_t{0})).IgnoreError();
    co_return co_await stream.Write(file.size());
  }
  Duration TimeForAChunk() {
    if (clock == nullptr) return per_chunk;
    free_at = std::max(free_at, clock->Now()) + per_chunk;
    return free_at - clock->Now();
  }
  absl::Status Register(Manager& manager, const Upload& upload, std::string subroute = {}) {
    const auto store = [this](const std::string& name, Upload::HandlerStream& stream,
                              RequestContext& context) { return Store(name, stream, context); };
    return upload.Register(manager, store, std::move(subroute));
  }

  Duration per_chunk{0};
  Duration commit{0};
  bool heeds_cancellation = false;  // otherwise a commit that has begun is not undone
  absl::Status failure = absl::DataLossError("bad sector");
  Fault fault = Fault::kNone;
  size_t fault_after = 0;                              // chunks
  std::map<std::string, size_t> read = {};             // bytes of each object
  std::map<std::string, std::vector<int>> files = {};  // the chunks of the committed objects
  Clock* clock = nullptr;  // with it, the disk writes one chunk at a time for all streams
  TimePoint free_at = {};
};

inline BytesView Zeros(size_t size) {
  static const std::string& zeros = *new std::string(1 << 20, '\0');
  return AsBytes(zeros).first(size);
}

}  // namespace grid::upload_kit

#endif  // GRID_TESTS_SCENARIO_CALLS_UPLOAD_KIT_H_
