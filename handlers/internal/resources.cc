#include "handlers/internal/resources.h"

#include <sched.h>
#include <unistd.h>

#include <pthread.h>
#include <algorithm>
#include <cmath>
#include <fstream>
#include <limits>
#include <numeric>
#include <sstream>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"

namespace grid::internal {
namespace {

using Words = std::vector<std::string>;

// The kernel refuses a mask that is shorter than its own, which has at most 8192 bits.
constexpr size_t kAffinitySets = 8192 / CPU_SETSIZE;

// A program may have pinned the calling thread or the main thread, so both count.
std::vector<size_t> AllowedCpus() {
  std::vector<cpu_set_t> ours(kAffinitySets), of_main(kAffinitySets);
  constexpr size_t kBytes = kAffinitySets * sizeof(cpu_set_t);
  sched_getaffinity(0, kBytes, ours.data());
  sched_getaffinity(getpid(), kBytes, of_main.data());
  std::vector<size_t> cpus;
  for (size_t cpu = 0; cpu < kAffinitySets * CPU_SETSIZE; ++cpu) {
    if (CPU_ISSET_S(cpu, kBytes, ours.data()) || CPU_ISSET_S(cpu, kBytes, of_main.data())) {
      cpus.push_back(cpu);
    }
  }
  if (cpus.empty()) {
    cpus.resize(std::thread::hardware_concurrency());
    std::iota(cpus.begin(), cpus.end(), 0);
  }
  return cpus;
}

Words LinesOfFile(const std::string& path) {
  std::ifstream in(path);
  Words lines;
  for (std::string line; std::getline(in, line);) lines.push_back(std::move(line));
  return lines;
}

Words WordsOfLine(const std::string& line) {
  return absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
}

// 0 for a word that is missing, negative or no number, such as "max".
double NumberAt(const Words& words, size_t index) {
  double number = 0;
  const bool valid = index < words.size() && absl::SimpleAtod(words[index], &number);
  return valid && std::isfinite(number) ? std::max(number, 0.0) : 0;
}

// Of the first line.
double NumberInFile(const std::string& path, size_t index = 0) {
  const Words lines = LinesOfFile(path);
  return lines.empty() ? 0 : NumberAt(WordsOfLine(lines.front()), index);
}

// In a file with lines of the form "key value".
double ValueInFile(const std::string& path, std::string_view key) {
  for (const std::string& line : LinesOfFile(path)) {
    const Words words = WordsOfLine(line);
    if (!words.empty() && words.front() == key) return NumberAt(words, 1);
  }
  return 0;
}

bool ListHas(const std::string& list, std::string_view item) {
  const Words items = absl::StrSplit(list, ',');
  return std::ranges::contains(items, item);
}

struct CgroupPath {
  std::string path;
  bool version1 = false;
};

// Lines have the form "id:controllers:path", and the path may contain colons. On a hybrid system a
// controller belongs to version 1 if that names it.
std::optional<CgroupPath> OwnCgroup(const std::string& root, std::string_view controller) {
  std::optional<CgroupPath> found;
  for (const std::string& line : LinesOfFile(root + "/proc/self/cgroup")) {
    const Words parts = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (parts.size() != 3) continue;
    if (ListHas(parts[1], controller)) return CgroupPath{parts[2], true};
    if (parts[1].empty()) found = CgroupPath{parts[2], false};
  }
  return found;
}

// mountinfo writes some characters in octal.
std::string UnescapedPath(const std::string& path) {
  const std::string plain =
      absl::StrReplaceAll(path, {{"\\040", " "}, {"\\011", "\t"}, {"\\134", "\\"}});
  return plain == "/" ? "" : plain;
}

}  // namespace

Resources::Resources() : Resources("", AllowedCpus()) {}

Resources::Resources(std::string root, std::vector<size_t> cpus)
    : root_(std::move(root)), cpus_(std::move(cpus)) {}

std::vector<std::string> Resources::CgroupsOf(std::string_view controller) const {
  const std::optional<CgroupPath> own = OwnCgroup(root_, controller);
  if (!own.has_value()) return {};
  const std::string path = own->path == "/" ? "" : own->path;
  Words best;
  for (const std::string& line : LinesOfFile(root_ + "/proc/self/mountinfo")) {
    // id parent device root mount-point options [tags] - type source super-options
    const Words words = WordsOfLine(line);
    const auto dash = std::find(words.begin(), words.end(), "-");
    if (dash - words.begin() < 5 || words.end() - dash < 4) continue;
    if (own->version1 ? dash[1] != "cgroup" || !ListHas(dash[3], controller)
                      : dash[1] != "cgroup2") {
      continue;
    }
    // A mount shows a subtree. It says nothing about a process outside of that.
    const std::string subtree = UnescapedPath(words[3]);
    if (!(path + "/").starts_with(subtree + "/")) continue;
    std::string below = path.substr(subtree.size());
    if ((below + "/").contains("/../")) continue;
    const std::string mount = root_ + UnescapedPath(words[4]);
    Words folders = {mount + below};
    for (size_t slash = 0; (slash = below.rfind('/')) != std::string::npos;) {
      below.resize(slash);
      folders.push_back(mount + below);
    }
    // Of several mounts, the one that shows the most ancestors.
    const bool exists = access(folders.front().c_str(), F_OK) == 0;
    if (exists && folders.size() > best.size()) best = std::move(folders);
  }
  return best;
}

std::optional<Resources::Quota> Resources::CpuQuota() const {
  std::optional<Quota> least;
  const Words folders = CgroupsOf("cpu");
  for (size_t level = 0; level < folders.size(); ++level) {
    const std::string& folder = folders[level];
    const double quota =
        NumberInFile(folder + "/cpu.max") + NumberInFile(folder + "/cpu.cfs_quota_us");
    const double period =
        NumberInFile(folder + "/cpu.max", 1) + NumberInFile(folder + "/cpu.cfs_period_us");
    if (quota <= 0 || period <= 0) continue;
    if (!least.has_value() || quota / period < least->cores) least = {quota / period, level};
  }
  return least;
}

double Resources::QuotaCores() const {
  const std::optional<Quota> quota = CpuQuota();
  return quota.has_value() ? quota->cores : std::numeric_limits<double>::infinity();
}

size_t Resources::Cores() const {
  const double cores = std::min(static_cast<double>(cpus_.size()), QuotaCores());
  return static_cast<size_t>(std::max(std::ceil(cores), 1.0));
}

Resources::CpuTime Resources::CpuUsed() const {
  CpuTime time;
  const auto ticks_per_second = static_cast<double>(sysconf(_SC_CLK_TCK));
  for (const std::string& line : LinesOfFile(root_ + "/proc/stat")) {
    if (!line.starts_with("cpu")) break;
    // cpuN user nice system idle iowait irq softirq steal. Further columns are part of these.
    const Words words = WordsOfLine(line);
    size_t cpu = 0;
    if (!absl::SimpleAtoi(words.front().substr(3), &cpu)) continue;
    if (!std::binary_search(cpus_.begin(), cpus_.end(), cpu)) continue;
    for (size_t i = 1; i <= 8; ++i) {
      (i == 4 || i == 5 ? time.idle : time.busy) += NumberAt(words, i) / ticks_per_second;
    }
  }
  const std::optional<Quota> quota = CpuQuota();
  if (!quota.has_value()) return time;
  // In version 1 another controller counts the time, with the same hierarchy.
  if (const Words folders = CgroupsOf("cpuacct"); quota->level < folders.size()) {
    const std::string& folder = folders[quota->level];
    const double used = ValueInFile(folder + "/cpu.stat", "usage_usec") / 1e6 +
                        NumberInFile(folder + "/cpuacct.usage") / 1e9;
    time.of_quota = used / quota->cores;
  }
  return time;
}

double Resources::MemoryInUse() const {
  const double total = ValueInFile(root_ + "/proc/meminfo", "MemTotal:");
  double most = total > 0 ? 1 - ValueInFile(root_ + "/proc/meminfo", "MemAvailable:") / total : 0;
  for (const std::string& folder : CgroupsOf("memory")) {
    const std::string stat = folder + "/memory.stat";
    // The limit in the statistics of version 1 includes those of ancestors that are not visible.
    const double limit =
        NumberInFile(folder + "/memory.max") + ValueInFile(stat, "hierarchical_memory_limit");
    const double used =
        NumberInFile(folder + "/memory.current") + NumberInFile(folder + "/memory.usage_in_bytes");
    const double evictable =
        std::max(ValueInFile(stat, "inactive_file") + ValueInFile(stat, "active_file"),
                 ValueInFile(stat, "total_inactive_file") + ValueInFile(stat, "total_active_file"));
    if (limit > 0) most = std::max(most, (used - evictable) / limit);
  }
  return std::clamp(most, 0.0, 1.0);
}

void NameThisThread(const char* name) { pthread_setname_np(pthread_self(), name); }

absl::Status CreateThreads(absl::FunctionRef<void()> create) {
  try {
    create();
    return absl::OkStatus();
  } catch (const std::system_error& error) {
    return absl::ResourceExhaustedError(
        absl::StrCat("the system refuses to create more threads: ", error.what(),
                     "; check ulimit -u and the cgroup's pids.max"));
  }
}

}  // namespace grid::internal
