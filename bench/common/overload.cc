#include "bench/common/overload.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cmath>
#include <condition_variable>
#include <future>
#include <thread>
#include <utility>

#include "absl/strings/str_format.h"
#include "bench/common/flags.h"
#include "bench/common/stop.h"

namespace grid::bench {
namespace {

// The calls of one tick are sent together. A wake-up for each call would take much of the client's
// core at the highest rates.
constexpr std::chrono::milliseconds kOverloadTick{1};
// A call that is sent later than this after its tick is not on schedule.
constexpr std::chrono::milliseconds kOverloadLag{20};
// The limit for the first call, and for the last calls to end after their deadline.
constexpr std::chrono::seconds kOverloadPatience{10};

// The outcomes of a run. The completions share it, because they may outlive a run that failed.
struct OverloadOutcomes {
  std::mutex mutex;
  std::condition_variable all_ended;
  uint64_t in_flight = 0;
  Tally successes;
  tools::LatencyHistogram all;
};

class OverloadClient final : public Client {
 public:
  OverloadClient(std::unique_ptr<DiskCaller> caller, const Workload& workload,
                 const LoadBurst& burst, std::chrono::milliseconds deadline)
      : rate_(workload.rate),
        burst_(burst),
        deadline_(deadline),
        payload_(workload.size, 'x'),
        caller_(std::move(caller)) {}

  // One call that must succeed, so that a broken setup is not mistaken for overload.
  absl::Status Probe() {
    const auto result = std::make_shared<std::promise<absl::Status>>();
    std::future<absl::Status> status = result->get_future();
    caller_->Call(payload_, kOverloadPatience,
                  [result](absl::Status ended) { result->set_value(std::move(ended)); });
    return status.get();
  }

  Tally Run(const Window& window) override {
    uint64_t sent = 0;
    uint64_t on_time = 0;
    for (Clock::time_point tick = window.start; tick < window.end; tick += kOverloadTick) {
      std::this_thread::sleep_until(tick);
      const uint64_t due = CallsDue(rate_, burst_, tick + kOverloadTick - window.start);
      const Clock::time_point now = Clock::now();
      if (now > window.end + kOverloadLag) break;  // the client is too slow for this rate
      if (now <= tick + kOverloadLag) on_time += due - sent;
      for (; sent < due; ++sent) Send(tick, window);
    }
    const uint64_t planned = std::max(sent, CallsDue(rate_, burst_, window.end - window.start));
    on_schedule_ = planned == 0 ? 1 : static_cast<double>(on_time) / static_cast<double>(planned);
    return Finish();
  }

  std::string MoreOfReport() const override {
    const std::string p99 = p99_all_us_ ? absl::StrFormat("%.1f", *p99_all_us_) : "null";
    return absl::StrFormat(",\"p99_all_us\":%s,\"on_schedule\":%.3f", p99, on_schedule_);
  }

 private:
  void Send(Clock::time_point due, const Window& window) {
    {
      std::lock_guard lock(outcomes_->mutex);
      ++outcomes_->in_flight;
    }
    auto done = [out = outcomes_, due, window, deadline = deadline_](const absl::Status& status) {
      const Clock::time_point now = Clock::now();
      const Clock::duration latency = now - due;
      std::lock_guard lock(out->mutex);
      // Goodput counts by the time of the response. A backlog that is served after the load has
      // stopped would otherwise raise it above the capacity.
      if (status.ok() && window.Contains(now)) {
        ++out->successes.requests;
        out->successes.latency.Record(latency);
      }
      if (window.Contains(due)) {
        out->all.Record(status.ok() ? latency : std::max<Clock::duration>(latency, deadline));
      }
      if (--out->in_flight == 0) out->all_ended.notify_one();
    };
    caller_->Call(payload_, deadline_, std::move(done));
  }

  Tally Finish() {
    OverloadOutcomes& out = *outcomes_;
    std::unique_lock lock(out.mutex);
    out.all_ended.wait_for(lock, deadline_ + kOverloadPatience, [&] { return out.in_flight == 0; });
    if (out.all.count() > 0) {
      p99_all_us_ = std::chrono::duration<double, std::micro>(out.all.Percentile(99)).count();
    }
    Tally tally = out.successes;
    if (out.in_flight > 0) {
      tally.errors = out.in_flight;
      tally.first_error = absl::InternalError("a call did not end after its deadline");
    }
    return tally;
  }

  const double rate_;
  const LoadBurst burst_;
  const std::chrono::milliseconds deadline_;
  const std::string payload_;
  const std::shared_ptr<OverloadOutcomes> outcomes_ = std::make_shared<OverloadOutcomes>();
  std::optional<double> p99_all_us_;
  double on_schedule_ = 0;
  const std::unique_ptr<DiskCaller> caller_;  // last, because its calls refer to payload_
};

}  // namespace

std::optional<Clock::time_point> Disk::Reserve(Clock::time_point now, Clock::time_point deadline) {
  std::lock_guard lock(mutex_);
  Clock::time_point& free_at = free_at_[next_];
  if (free_at > std::max(now, deadline)) return std::nullopt;
  free_at = std::max(now, free_at) + service_time_;
  next_ = (next_ + 1) % free_at_.size();
  return free_at;
}

bool Disk::Use(Clock::time_point deadline) {
  const std::optional<Clock::time_point> done = Reserve(Clock::now(), deadline);
  std::this_thread::sleep_until(done.value_or(deadline));
  return done.has_value();
}

uint64_t CallsDue(double rate, const LoadBurst& burst, std::chrono::nanoseconds elapsed) {
  using Seconds = std::chrono::duration<double>;
  const std::chrono::nanoseconds in_burst =
      std::min(std::max(elapsed - burst.begin, std::chrono::nanoseconds(0)), burst.length);
  return static_cast<uint64_t>(std::llround(rate * Seconds(elapsed - in_burst).count() +
                                            burst.rate * Seconds(in_burst).count()));
}

void OverloadSystem::AddServeFlags(CLI::App& serve) {
  serve.add_option("--slots", slots_, "operations that the disk serves at a time")
      ->check(CLI::Range(1, 4096));
  AddDurationFlag(serve, "--service-time", &service_time_, "time of one operation, as 5ms");
}

void OverloadSystem::AddRunFlags(CLI::App& run) {
  AddDurationFlag(run, "--deadline", &deadline_, "timeout of each call, as 200ms");
  run.add_option("--burst-rate", burst_.rate, "calls/s during the burst")
      ->check(CLI::PositiveNumber);
  AddDurationFlag(run, "--burst-begin", &burst_.begin, "time from the start to the burst");
  AddDurationFlag(run, "--burst-length", &burst_.length, "length of the burst; without it none");
}

absl::Status OverloadSystem::Serve(const Place& place) {
  ExitOnStop();
  Disk disk(slots_, service_time_);
  if (absl::Status status = Listen(place.address, disk); !status.ok()) return status;
  PrintReady(place.address);
  for (;;) pause();
}

absl::StatusOr<std::unique_ptr<Client>> OverloadSystem::Connect(const Place& place,
                                                                const Workload& workload) {
  if (workload.rate <= 0) return absl::InvalidArgumentError("--rate is required");
  auto caller = Dial(place.address);
  if (!caller.ok()) return caller.status();
  auto client =
      std::make_unique<OverloadClient>(*std::move(caller), workload, burst_,
                                       std::chrono::ceil<std::chrono::milliseconds>(deadline_));
  if (absl::Status status = client->Probe(); !status.ok()) return status;
  return std::unique_ptr<Client>(std::move(client));
}

}  // namespace grid::bench
