// Handlers of endless streams of items, in either direction, as functions and as coroutines.
#ifndef GRID_BENCH_E2E_ITEM_STREAMS_H_
#define GRID_BENCH_E2E_ITEM_STREAMS_H_

#include <optional>
#include <string>

#include "handlers/stream_handler.h"

namespace grid::bench {

using ItemWriter = TypedStream<std::string, NoPayload>;
using ItemReader = TypedStream<NoPayload, std::string>;

inline absl::Status StatusOfItem(const absl::StatusOr<std::optional<std::string>>& read) {
  return read.ok() && !read->has_value() ? absl::OutOfRangeError("the stream has ended")
                                         : read.status();
}

inline absl::Status WriteItems(const std::string& item, ItemWriter& stream, RequestContext&) {
  absl::Status status;
  while (status.ok()) status = stream.WriteBlocking(item);
  return status;
}
inline absl::Status ReadItems(ItemReader& stream, RequestContext&) {
  return stream.ResultsBlocking([](const std::string&) { return absl::OkStatus(); });
}

inline asio::awaitable<absl::Status> WriteItemsAwaited(std::string item, ItemWriter& stream,
                                                       RequestContext&) {
  absl::Status status;
  while (status.ok()) status = co_await stream.Write(item);
  co_return status;
}
inline asio::awaitable<absl::Status> ReadItemsAwaited(ItemReader& stream, RequestContext&) {
  co_return co_await stream.Results([](const std::string&) { return absl::OkStatus(); });
}

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_ITEM_STREAMS_H_
