// Pages: memory for large payloads. It is aligned to pages, because the kernel then copies several
// times as fast on some CPUs.
#ifndef GRID_BENCH_COMMON_PAGES_H_
#define GRID_BENCH_COMMON_PAGES_H_

#include <array>
#include <cstddef>
#include <vector>

namespace grid::bench {

class Pages {
 public:
  explicit Pages(size_t size) : pages_(size / sizeof(Page) + 1) {}
  char* data() { return pages_.front().bytes.data(); }

 private:
  struct alignas(4096) Page {
    std::array<char, 4096> bytes;
  };
  std::vector<Page> pages_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_PAGES_H_
