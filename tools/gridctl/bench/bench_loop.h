// BenchLoop: keeps requests or stream messages in flight over one connection, and measures them.
//
// Everything but the constructor runs on the connection's I/O thread, which is the one thread that
// runs `io`.
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_LOOP_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_LOOP_H_

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "grid/connection.h"
#include "tools/gridctl/bench/bench_payload.h"
#include "tools/gridctl/bench/bench_result.h"

namespace grid::tools {

struct BenchOptions {
  HandlerId handler{78};
  bool echoes = true;  // the handler gives back what it gets; otherwise any answer will do
  int inflight = 1;
  uint32_t capacity = 1;  // streams: the handler's, both ways
  size_t size = 0;        // streams: bytes of a message
  // Single requests: what they carry, and how many are to begin in a second, whether others are
  // answered or not; 0: each begins when one is answered.
  std::shared_ptr<const BenchPayload> payload;
  double rate = 0;
  bool retry = false;  // a request that has certainly not run
};

class BenchLoop {
 public:
  using Clock = std::chrono::steady_clock;

  struct Window {
    Clock::time_point begin;
    Clock::time_point end;
  };

  virtual ~BenchLoop() = default;
  // Starts everything; what is completed inside the window counts. Nothing new is begun after its
  // end, and `done` is called once when nothing is in flight any more.
  virtual void Start(Window window, std::function<void()> done) = 0;
  // The window ends sooner.
  virtual void EndAt(Clock::time_point end) { window_.end = std::min(window_.end, end); }
  const BenchCounts& counts() const { return counts_; }

 protected:
  // `at` decides whether it counts.
  void CountAnswer(Clock::time_point at, std::chrono::nanoseconds took, size_t bytes) {
    if (at < window_.begin || at >= window_.end) return;
    ++counts_.requests;
    counts_.bytes += bytes;
    counts_.latency.Record(took);
  }
  void CountError(const absl::Status& status) {
    ++counts_.errors;
    if (counts_.first_error.ok()) counts_.first_error = status;
  }

  Window window_;

 private:
  BenchCounts counts_;
};

// Single requests, `inflight` at a time.
std::unique_ptr<BenchLoop> MakeEchoLoop(boost::asio::io_context& io,
                                        std::unique_ptr<const Requester> peer,
                                        const BenchOptions& options);
// Two-way streams with together `inflight` messages in flight, at most `capacity` each.
std::unique_ptr<BenchLoop> MakeStreamLoop(Connection peer, const BenchOptions& options);
// Streams that the peer fills: `inflight` is the sum of their capacities. The latency is the time
// between one message of a stream and the next; the payloads are the handler's.
std::unique_ptr<BenchLoop> MakeOneWayLoop(Connection peer, const BenchOptions& options);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_LOOP_H_
