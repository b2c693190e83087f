#include "bench/common/count_meter.h"

#include <fcntl.h>
#include <linux/perf_event.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <system_error>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace grid::bench {
namespace {

using Count = std::optional<uint64_t>;

// Empty if the process has ended.
std::filesystem::directory_iterator ProcEntries(pid_t pid, const char* folder) {
  std::error_code ended;
  return {absl::StrCat("/proc/", pid, "/", folder), ended};
}

std::vector<int> OpenAllocations(pid_t pid) {
  for (const auto& entry : ProcEntries(pid, "fd")) {
    std::error_code closed;
    if (!absl::StrContains(read_symlink(entry.path(), closed).string(), kAllocationsFile)) continue;
    if (const int fd = open(entry.path().c_str(), O_RDONLY | O_CLOEXEC); fd >= 0) return {fd};
  }
  return {};
}

// One counter for each thread, which also counts for the threads that it starts later.
std::vector<int> OpenSystemCalls(pid_t pid) {
  perf_event_attr event{};
  event.type = PERF_TYPE_TRACEPOINT;
  event.size = sizeof event;
  event.inherit = 1;
  std::ifstream id("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id");
  if (!(id >> event.config)) return {};
  std::vector<int> counters;
  for (const auto& thread : ProcEntries(pid, "task")) {
    const auto fd = syscall(SYS_perf_event_open, &event, std::stoi(thread.path().filename()),
                            /*cpu=*/-1, /*group_fd=*/-1, PERF_FLAG_FD_CLOEXEC);
    if (fd >= 0) counters.push_back(static_cast<int>(fd));
  }
  return counters;
}

Count SumOfCounters(const std::vector<int>& descriptors) {
  Count sum;
  for (const int fd : descriptors) {
    uint64_t value = 0;
    lseek(fd, 0, SEEK_SET);  // for a file; a counter of the kernel has no position
    if (read(fd, &value, sizeof value) != sizeof value) return std::nullopt;
    sum = sum.value_or(0) + value;
  }
  return sum;
}

// Voluntary and involuntary ones. Only getrusage also knows those of threads that have ended, as
// the callers' threads do at the end of the window.
Count SwitchesOf(pid_t pid) {
  if (pid == getpid()) {
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_nvcsw + usage.ru_nivcsw;
  }
  Count sum;
  for (const auto& thread : ProcEntries(pid, "task")) {
    std::ifstream status(thread.path() / "status");
    for (std::string word; status >> word;) {
      uint64_t value = 0;
      if (word.ends_with("ctxt_switches:") && status >> value) sum = sum.value_or(0) + value;
    }
  }
  return sum;
}

std::string CountFields(const char* side, const ProcessCounters::Counts& before,
                        const ProcessCounters::Counts& after) {
  const auto field = [side](const char* name, Count from, Count to) {
    const bool known = from && to && *from <= *to;
    return absl::StrCat(",\"", side, "_", name, "\":", known ? absl::StrCat(*to - *from) : "null");
  };
  return field("switches", before.switches, after.switches) +
         field("allocations", before.allocations, after.allocations) +
         field("system_calls", before.system_calls, after.system_calls);
}

}  // namespace

ProcessCounters::ProcessCounters(pid_t pid, bool system_calls)
    : pid_(pid),
      allocations_(OpenAllocations(pid)),
      system_calls_(system_calls ? OpenSystemCalls(pid) : std::vector<int>()) {}

ProcessCounters::~ProcessCounters() {
  for (const int fd : allocations_) close(fd);
  for (const int fd : system_calls_) close(fd);
}

ProcessCounters::Counts ProcessCounters::Read() const {
  return {.switches = SwitchesOf(pid_),
          .allocations = SumOfCounters(allocations_),
          .system_calls = SumOfCounters(system_calls_)};
}

CountMeter::CountMeter(std::optional<pid_t> server, bool system_calls)
    : client_(getpid(), system_calls) {
  if (server) server_.emplace(*server, system_calls);
}

void CountMeter::Start(const Window& window) {
  fields_ = std::async(std::launch::async, [this, window] { return Measure(window); });
}

std::string CountMeter::Measure(const Window& window) const {
  const auto of_server = [this] { return server_ ? server_->Read() : ProcessCounters::Counts(); };
  // Reading the server's counts allocates and makes system calls. In this order they are not
  // counted as the client's.
  std::this_thread::sleep_until(window.begin);
  const auto server_before = of_server();
  const auto client_before = client_.Read();
  std::this_thread::sleep_until(window.end);
  const auto client_after = client_.Read();
  const auto server_after = of_server();
  return CountFields("client", client_before, client_after) +
         CountFields("server", server_before, server_after);
}

}  // namespace grid::bench
