// Resources: the CPUs and the memory that this process may use, and how much of them is in use.
//
// A process often gets only a part of its machine: by its affinity or cpuset, or by the quotas of
// its cgroup and that cgroup's ancestors, in version 1 or 2. A file that is missing or can't be
// parsed sets no limit. Each function reads the present values. Any thread.
#ifndef GRID_HANDLERS_INTERNAL_RESOURCES_H_
#define GRID_HANDLERS_INTERNAL_RESOURCES_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"

namespace grid::internal {

class Resources {
 public:
  // CPU time since some point in the past, in seconds. Only differences have a meaning.
  struct CpuTime {
    double busy = 0, idle = 0;  // of the CPUs that the process may run on, whoever has used them
    double of_quota = 0;        // used by the cgroup that has the quota, divided by that quota
  };

  // Of this process.
  Resources();
  // `root` stands in front of every path, such as /proc/self/cgroup. `cpus`: the affinity.
  Resources(std::string root, std::vector<size_t> cpus);

  // At least 1. A quota is rounded up.
  size_t Cores() const;
  // The smallest quota of the cgroups, in cores; infinite if there is none.
  double QuotaCores() const;
  CpuTime CpuUsed() const;
  // 0 to 1, of the machine's memory or of a cgroup's limit, whichever is fuller. Page cache that
  // the kernel can evict counts as free.
  double MemoryInUse() const;

 private:
  struct Quota {
    double cores;
    size_t level;  // of its cgroup: 0 for the process's own, 1 for its parent
  };

  // The folders of the process's cgroup and of its ancestors, from the innermost.
  std::vector<std::string> CgroupsOf(std::string_view controller) const;
  std::optional<Quota> CpuQuota() const;

  const std::string root_;
  const std::vector<size_t> cpus_;
};

// Runs `create`. Returns kResourceExhausted if that throws because the system refuses a thread.
absl::Status CreateThreads(absl::FunctionRef<void()> create);

// Sets the name that debuggers and `top -H` show. At most 15 bytes.
void NameThisThread(const char* name);
template <typename Function>
std::thread NamedThread(const char* name, Function function) {
  return std::thread([name, function = std::move(function)]() mutable {
    NameThisThread(name);
    function();
  });
}

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_RESOURCES_H_
