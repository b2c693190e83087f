// The fuzz targets of the program fuzz_replay. CMakeLists.txt generates their table.
#ifndef GRID_FUZZ_REPLAY_H_
#define GRID_FUZZ_REPLAY_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace grid::fuzz {

using EntryPoint = int (*)(const uint8_t* data, size_t size);

// Returns the LLVMFuzzerTestOneInput of fuzz_<target>.cc, or null if there is no such file.
EntryPoint FindEntryPoint(std::string_view target);

}  // namespace grid::fuzz

#endif  // GRID_FUZZ_REPLAY_H_
