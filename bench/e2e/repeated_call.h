// A typed call for the callers of callers.h, which checks the size of each response.
#ifndef GRID_BENCH_E2E_REPEATED_CALL_H_
#define GRID_BENCH_E2E_REPEATED_CALL_H_

#include <cstdint>
#include <string>
#include <utility>

#include "bench/common/listing.h"
#include "bench/e2e/callers.h"
#include "handlers/single_handler.h"

namespace grid::bench {

using Block = WithAttachment<uint64_t>;

// The size of the request, as the response reports it.
inline size_t SizeOf(const Listing& listing) { return listing.size(); }
inline size_t SizeOf(const std::string& text) { return text.size(); }
inline size_t SizeOf(const Block& block) { return block.attachment.size(); }
inline size_t SizeOf(uint64_t size) { return size; }

template <typename Req, typename Resp>
struct RepeatedCall {
  auto Blocking() const { return handler.CallBlocking(server, request); }
  auto Awaited() const { return handler.Call(server, request); }
  template <typename Callback>
  void Start(Callback done) const {
    handler.Call(server, request, {}, std::move(done));
  }
  absl::Status Check(const absl::StatusOr<Resp>& response) const {
    if (!response.ok() || SizeOf(*response) == SizeOf(request)) return response.status();
    return absl::DataLossError("the response does not have the size of the request");
  }

  SingleHandler<Req, Resp> handler;
  Connection server;
  Req request;
};

// `caller` is the value of the flag --caller.
template <typename Call>
Tally RepeatAs(const std::string& caller, const Call& call, const Workload& workload,
               const Window& window) {
  if (caller == "callback") return CallbackCallers(call, workload, window).Run();
  if (caller == "blocking") return CallFromThreads(call, workload, window);
  return CoroutineCallers(call, workload, window).Run();
}

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_REPEATED_CALL_H_
