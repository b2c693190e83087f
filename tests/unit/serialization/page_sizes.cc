// The pool on kernels with larger pages. The linker routes this program's sysconf and madvise to the
// functions below.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "grid/testing/random.h"
#include "serialization/buffer_pool.h"

namespace grid {
namespace {

using Range = std::pair<uintptr_t, uintptr_t>;

size_t page_bytes = 4096;
std::vector<Range> discarded;

}  // namespace

// NOLINTBEGIN(readability-identifier-naming): the linker prescribes these names
extern "C" long __real_sysconf(int name);
extern "C" long __wrap_sysconf(int name) {
  return name == _SC_PAGESIZE ? static_cast<long>(page_bytes) : __real_sysconf(name);
}
// Like the kernel, it refuses an address within a page, and rounds the length up.
extern "C" int __wrap_madvise(void* address, size_t length, int) {
  const auto begin = reinterpret_cast<uintptr_t>(address);
  if (begin % page_bytes != 0) return -1;
  discarded.emplace_back(begin, begin + (length + page_bytes - 1) / page_bytes * page_bytes);
  return 0;
}
// NOLINTEND(readability-identifier-naming)

namespace {

class PageSizeTest : public ::testing::TestWithParam<size_t> {};

TEST_P(PageSizeTest, ThePoolReturnsTheWholePagesOfItsBlocks_AndNoOtherMemory) {
  page_bytes = GetParam();
  discarded.clear();
  const auto pool = BufferPool::Create({.budget_bytes = size_t{64} << 20});
  testing::Random random(page_bytes);
  std::vector<Buffer> backlog(200);
  std::vector<Range> blocks;
  size_t bytes = 0;
  for (Buffer& block : backlog) {
    block = pool->Take(300'000 + random.Below(600'000));
    const auto begin = reinterpret_cast<uintptr_t>(block.data());
    blocks.emplace_back(begin, begin + block.capacity());
    bytes += block.capacity();
  }
  backlog.clear();
  pool->Trim();

  size_t returned = 0;
  for (const Range& range : discarded) {
    const auto contains = [&](const Range& block) {
      return block.first <= range.first && range.second <= block.second;
    };
    EXPECT_TRUE(std::ranges::any_of(blocks, contains));
    returned += range.second - range.first;
  }
  EXPECT_GE(returned, bytes - blocks.size() * page_bytes * 2);
}

INSTANTIATE_TEST_SUITE_P(Kernels, PageSizeTest, ::testing::Values(4 << 10, 16 << 10, 64 << 10));

}  // namespace
}  // namespace grid
