// The parts of the overload benchmark that every system shares: a simulated disk, which is the
// server's bottleneck, and an open-loop client whose calls have a deadline.
//
//   bench_<system>_overload serve ADDRESS --slots 8 --service-time 5ms
//   bench_<system>_overload run ADDRESS --rate 3200 --deadline 200ms
//
// A call that times out or is rejected is a result here, not an error. The report's `rps` is the
// goodput, and its percentiles are those of successful calls. It has two more keys:
//
//   p99_all_us    the p99 of all calls, where a failed call counts as at least the whole deadline
//   on_schedule   the share of the calls that the client sent on time
#ifndef GRID_BENCH_COMMON_OVERLOAD_H_
#define GRID_BENCH_COMMON_OVERLOAD_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "bench/common/program.h"

namespace grid::bench {

// Serves `slots` operations at a time in order of arrival, each for `service_time`. It uses no CPU,
// and more threads do not make it faster, so every server has the same capacity. Thread-safe.
//
// An operation waits for a slot no longer than until its deadline, as with a timed semaphore.
// Otherwise a server with a thread for each call would collect tens of thousands of threads. An
// operation that finds a free slot always runs: to skip expired calls is left to the RPC system.
class Disk {
 public:
  Disk(size_t slots, std::chrono::nanoseconds service_time)
      : service_time_(service_time), free_at_(slots) {}

  // Blocks until the operation is done (true), or has waited for a slot until `deadline` (false).
  bool Use(Clock::time_point deadline);
  // The same without blocking: when the operation will be done, or nullopt if it gets no slot.
  std::optional<Clock::time_point> Reserve(Clock::time_point now, Clock::time_point deadline);

 private:
  const std::chrono::nanoseconds service_time_;
  std::mutex mutex_;
  // Guarded by mutex_. All operations take equally long, so the slots become free in turn.
  std::vector<Clock::time_point> free_at_;
  size_t next_ = 0;
};

// A period in which another rate applies.
struct LoadBurst {
  double rate = 0;                    // calls/s
  std::chrono::nanoseconds begin{0};  // from the start of the run
  std::chrono::nanoseconds length{0};
};

// How many calls are due in the first `elapsed` of a run at `rate` calls/s.
uint64_t CallsDue(double rate, const LoadBurst& burst, std::chrono::nanoseconds elapsed);

// A connection to the server.
class DiskCaller {
 public:
  // The destructor may complete the calls that are still in flight.
  virtual ~DiskCaller() = default;
  // Starts a call. `done` runs once, on any thread. `payload` stays valid until then.
  virtual void Call(const std::string& payload, std::chrono::milliseconds timeout,
                    std::function<void(absl::Status)> done) = 0;
};

// A system supplies a server whose handler calls Disk::Use and echoes the request, and a caller.
class OverloadSystem : public System {
 public:
  std::set<Mode> modes() const final { return {Mode::kEcho}; }
  void AddServeFlags(CLI::App& serve) final;
  void AddRunFlags(CLI::App& run) final;
  absl::Status Serve(const Place& place) final;
  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) final;

 protected:
  // Starts the server, which the system keeps. SIGTERM ends the process without stopping it.
  virtual absl::Status Listen(const std::string& address, Disk& disk) = 0;
  virtual absl::StatusOr<std::unique_ptr<DiskCaller>> Dial(const std::string& address) = 0;

 private:
  size_t slots_ = 8;
  std::chrono::nanoseconds service_time_ = std::chrono::milliseconds(5);
  std::chrono::nanoseconds deadline_ = std::chrono::milliseconds(200);
  LoadBurst burst_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_OVERLOAD_H_
