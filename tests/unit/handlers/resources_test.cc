// The CPUs and the memory of a process, from files as the kernel writes them.
#include "handlers/internal/resources.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <numeric>

#include "tests/temp_dir.h"

namespace grid::internal {
namespace {

class ResourcesTest : public ::testing::Test {
 protected:
  void Write(const std::string& path, const std::string& text) {
    const std::filesystem::path file = root_.File(path);
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
  }
  // The process is in `cgroup`, and the subtree `shown` is mounted.
  void Version2(const std::string& cgroup, const std::string& shown = "/") {
    Write("proc/self/cgroup", "0::" + cgroup + "\n");
    Write("proc/self/mountinfo", "20 1 8:1 / / rw - ext4 /dev/sda rw\n30 20 0:26 " + shown +
                                     " /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n");
  }
  Resources With(size_t cpus = 64) {
    std::vector<size_t> allowed(cpus);
    std::iota(allowed.begin(), allowed.end(), 0);
    return {root_.File(""), allowed};
  }

  test::TempDir root_;
};

TEST_F(ResourcesTest, WithoutFiles_TheAffinityCounts) {
  EXPECT_EQ(With(3).Cores(), 3u);
  EXPECT_EQ(With(0).Cores(), 1u);
  EXPECT_EQ(With().MemoryInUse(), 0);
  EXPECT_GE(Resources().Cores(), 1u);
}

TEST_F(ResourcesTest, AQuotaIsRoundedUp_AndOneThatCannotBeReadIsNone) {
  Version2("/");
  const std::pair<const char*, size_t> cases[] = {
      {"150000 100000\n", 2}, {"50000 100000\n", 1}, {"9900000 100000\n", 64}, {"max 100000\n", 64},
      {"100000 0\n", 64},     {"100000\n", 64},      {"-1 100000\n", 64},      {"", 64}};
  for (const auto& [text, cores] : cases) {
    Write("sys/fs/cgroup/cpu.max", text);
    EXPECT_EQ(With().Cores(), cores) << text;
  }
}

TEST_F(ResourcesTest, TheQuotaOfAnAncestorCounts_ButNothingAboveTheMount) {
  Version2("/a.slice:cri:1/b");
  Write("sys/fs/cpu.max", "100000 100000\n");
  Write("sys/fs/cgroup/a.slice:cri:1/cpu.max", "400000 100000\n");
  Write("sys/fs/cgroup/a.slice:cri:1/b/cpu.max", "max 100000\n");
  EXPECT_EQ(With().Cores(), 4u);
}

TEST_F(ResourcesTest, AMountedSubtreeCounts_OnlyIfTheProcessIsInIt) {
  Write("sys/fs/cgroup/cpu.max", "400000 100000\n");
  Write("sys/fs/cgroup/c/cpu.max", "200000 100000\n");
  const std::pair<const char*, size_t> cases[] = {
      {"/pod1", 4}, {"/pod1/c", 2}, {"/pod12/c", 64}, {"/pod1/../c", 64}};
  for (const auto& [cgroup, cores] : cases) {
    Version2(cgroup, "/pod1");
    EXPECT_EQ(With().Cores(), cores) << cgroup;
  }
}

TEST_F(ResourcesTest, Version1_BesideOtherHierarchies) {
  Write("proc/self/cgroup",
        "9:name=systemd:/other\n5:cpuset:/\n4:cpu,cpuacct:/docker/1\n3:memory:/docker/1\n0::/\n");
  Write("proc/self/mountinfo",
        "29 20 0:25 / /cg/unified rw - cgroup2 cgroup2 rw\n"
        "30 20 0:26 / /cg/cpuset rw - cgroup cgroup rw,cpuset\n"
        "31 20 0:27 /docker/1 /cg/my\\040cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
        "32 20 0:28 /docker/1 /cg/memory rw - cgroup cgroup rw,memory\n");
  Write("cg/my cpu/cpu.cfs_quota_us", "200000\n");
  Write("cg/my cpu/cpu.cfs_period_us", "100000\n");
  Write("cg/my cpu/cpuacct.usage", "6000000000\n");
  Write("cg/memory/memory.limit_in_bytes", "9223372036854771712\n");
  Write("cg/memory/memory.usage_in_bytes", "600\n");
  Write("cg/memory/memory.stat", "hierarchical_memory_limit 1000\ntotal_inactive_file 100\n");
  EXPECT_EQ(With().Cores(), 2u);
  EXPECT_EQ(With().CpuUsed().of_quota, 3);
  EXPECT_EQ(With().MemoryInUse(), 0.5);
}

TEST_F(ResourcesTest, Memory_IsThatOfTheMachineOrTheCgroup_WhicheverIsFuller) {
  Version2("/");
  Write("proc/meminfo", "MemTotal:    1000 kB\nMemFree: 10 kB\nMemAvailable:   750 kB\n");
  Write("sys/fs/cgroup/memory.max", "max\n");
  Write("sys/fs/cgroup/memory.current", "950\n");
  Write("sys/fs/cgroup/memory.stat", "anon 750\ninactive_file 150\nactive_file 50\n");
  EXPECT_EQ(With().MemoryInUse(), 0.25);
  Write("sys/fs/cgroup/memory.max", "1000\n");
  EXPECT_EQ(With().MemoryInUse(), 0.75);
}

TEST_F(ResourcesTest, CpuTime_IsThatOfTheAllowedCpus) {
  Write("proc/stat",
        "cpu  900 0 100 1000 0 0 0 0\ncpu0 200 0 100 50 50 0 0 0 7 0\ncpu1 700 0 0 950 0 0 0 "
        "0\nintr 5\n");
  const Resources::CpuTime time = With(1).CpuUsed();
  EXPECT_DOUBLE_EQ(time.busy / (time.busy + time.idle), 0.75);
}

}  // namespace
}  // namespace grid::internal
