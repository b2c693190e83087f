#include "tools/gridctl/bench/bench_run.h"

#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <optional>
#include <set>

#include "absl/strings/str_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/admin/settings/command_line.h"
#include "grid/base/host_url.h"
#include "tools/common/process_cpu.h"

namespace grid::tools {
namespace {

using Clock = BenchLoop::Clock;

// For what is in flight when the time is up.
constexpr std::chrono::seconds kFinish{15};

// Processor time at one moment; the servers' where all run on this machine.
struct CpuTimes {
  double client = 0;
  std::optional<double> servers = std::nullopt;
};
CpuTimes ReadCpu(const std::set<std::optional<pid_t>>& servers) {
  CpuTimes times{.client = OwnCpuSeconds(), .servers = 0};
  for (const std::optional<pid_t> server : servers) {
    const std::optional<double> seconds = server.has_value() ? CpuSecondsOf(*server) : std::nullopt;
    if (!seconds.has_value()) return {.client = times.client};
    *times.servers += *seconds;
  }
  return times;
}

std::optional<pid_t> LocalServer(const std::string& remote) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(remote);
  if (!url.ok() ||
      (url->host != "localhost" && url->host != "::1" && url->host.substr(0, 4) != "127.")) {
    return std::nullopt;
  }
  return FindListener(url->port);
}

// Sleeps until a time or the first signal that ends the program; the second ends it at once.
class Sleeper {
 public:
  Sleeper() {
    signals_.async_wait([this](boost::system::error_code, int) { signals_.clear(); });
  }
  // False when there was a signal.
  bool SleepUntil(Clock::time_point time) {
    io_.run_until(time);
    return !io_.stopped();
  }

 private:
  boost::asio::io_context io_;
  boost::asio::signal_set signals_{io_, SIGINT, SIGTERM};
};

BenchCounts CountsOf(const BenchLinks& links) {
  BenchCounts counts;
  for (const auto& link : links) counts.Add(link->Counts());
  return counts;
}

// One line on the terminal, in place of the last.
void ShowProgress(const BenchLinks& links, Clock::duration time) {
  const BenchCounts counts = CountsOf(links);
  const double seconds = std::chrono::duration<double>(time).count();
  absl::FPrintF(stderr, "\r\x1b[K%.0f s: %.0f calls/s, %d errors, p99 %s", seconds,
                static_cast<double>(counts.requests) / seconds, counts.errors,
                admin::ShortTime(counts.latency.Percentile(99)));
}

// Waits until the measured time is over. Returns when that was: a signal ends it sooner.
Clock::time_point AwaitEnd(const BenchLinks& links, Sleeper& sleeper, Clock::time_point begin,
                           Clock::time_point end) {
  const bool terminal = isatty(STDERR_FILENO) != 0;
  bool undisturbed = true;
  for (Clock::time_point next = begin; undisturbed && next < end;) {
    next += std::chrono::seconds(1);
    undisturbed = sleeper.SleepUntil(std::min(next, end));
    if (terminal && undisturbed && next < end) ShowProgress(links, next - begin);
  }
  if (terminal) absl::FPrintF(stderr, "\r\x1b[K");
  return undisturbed ? end : std::min(end, Clock::now());
}

}  // namespace

absl::StatusOr<BenchResult> MeasureLinks(
    const BenchLinks& links, const std::function<std::unique_ptr<BenchLoop>(BenchLink&)>& make_loop,
    const BenchRun& run) {
  std::set<std::optional<pid_t>> servers;
  for (const auto& link : links) servers.insert(LocalServer(link->peer().host()));
  std::optional<Sleeper> sleeper(std::in_place);
  const Clock::time_point begin = Clock::now() + run.warm_up;
  Clock::time_point end = begin + run.duration;
  for (const auto& link : links) link->Start(make_loop(*link), {.begin = begin, .end = end});

  const bool warm = sleeper->SleepUntil(begin);
  const CpuTimes before = ReadCpu(servers);
  end = warm ? AwaitEnd(links, *sleeper, begin, end) : begin;
  const CpuTimes after = ReadCpu(servers);
  sleeper.reset();  // from now on a signal ends the program
  for (const auto& link : links) link->EndAt(end);
  const Clock::time_point limit = Clock::now() + kFinish;
  for (const auto& link : links) {
    if (link->Finish(limit)) continue;
    return absl::DeadlineExceededError("some requests were never answered");
  }
  if (end <= begin) return absl::CancelledError("ended before anything was measured");
  BenchResult result{.counts = CountsOf(links),
                     .seconds = std::chrono::duration<double>(end - begin).count(),
                     .client_cpu_s = after.client - before.client};
  if (result.counts.requests == 0 && result.counts.errors == 0)
    admin::PrintError("gridctl",
                      "warning: no request was measured; lower --rate, or raise --duration");
  if (before.servers && after.servers) result.server_cpu_s = *after.servers - *before.servers;
  return result;
}

}  // namespace grid::tools
