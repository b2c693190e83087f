// BenchPayload: what the requests of `gridctl bench` carry.
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_PAYLOAD_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_PAYLOAD_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "tools/gridctl/typed_payloads.h"

namespace grid::tools {

class BenchPayload {
 public:
  // So many bytes each time.
  explicit BenchPayload(size_t size) : BenchPayload({std::string(size, 'x')}, false) {}
  // Each text in its turn. In `templates` {n} stands for the number of the request, from 0.
  BenchPayload(std::vector<std::string> texts, bool templates);

  // From now on the texts are converted, if the handler has a schema. kInvalidArgument: one does not fit.
  absl::Status PackJson(TypedPayloads payloads);

  // Of the next request. `room` keeps a text that had to be put together. Thread-safe.
  std::string_view Next(std::string* room) const;

 private:
  std::vector<std::string> texts_;
  const bool numbered_;
  std::optional<TypedPayloads> pack_each_;  // once it has its number
  mutable std::atomic<uint64_t> next_{0};
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_PAYLOAD_H_
