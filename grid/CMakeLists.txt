grid_glob(sources *.cc)
list(FILTER sources EXCLUDE REGEX "/grid/testing/")
# A program that uses only a Manager links nothing of what stands on it.
grid_glob(cluster_sources actor/*.cc directory/*.cc membership/*.cc node/*.cc node*.cc serve.cc service.cc)
list(REMOVE_DUPLICATES cluster_sources)
list(REMOVE_ITEM sources ${cluster_sources})
grid_layer(grid_core SOURCES ${sources})
grid_add_path(grid_core message)
grid_precompile(grid_core library)
file(
  CONFIGURE OUTPUT release.cc
  CONTENT [=[#include "grid/node/release.h"
const char grid::internal::kRelease[] = "@PROJECT_VERSION@";
]=]
)
grid_layer(grid_cluster SOURCES ${cluster_sources} "${CMAKE_CURRENT_BINARY_DIR}/release.cc")
grid_add_path(grid_cluster letter)
grid_precompile(grid_cluster library)

# The library, from the objects of every layer: grid::grid is libgrid.a, which the programs and tests
# link, grid::grid_shared is libgrid.so. A program links one of them, never both.
foreach(layer grid_serialization grid_handlers grid_core grid_cluster)
  list(APPEND objects "$<TARGET_OBJECTS:${layer}>")
endforeach()
add_library(grid STATIC ${objects})
add_library(grid::grid ALIAS grid)
target_link_libraries(grid PUBLIC grid_usage PRIVATE ${grid_private})

# A sanitizer's own functions are in the program, so a library would have undefined ones.
if(GRID_SHARED AND NOT GRID_SANITIZE)
  add_library(grid_shared SHARED ${objects})
  add_library(grid::grid_shared ALIAS grid_shared)
  target_link_libraries(grid_shared PUBLIC grid_usage PRIVATE ${grid_private})
  target_link_options(grid_shared PRIVATE -Wl,--no-undefined -Wl,--as-needed)
  # Releases are compatible for sources, not for binaries: each has a soname of its own, and a program
  # is never started with a library of another release.
  set_target_properties(
    grid_shared
    PROPERTIES
      OUTPUT_NAME grid
      LINKER_LANGUAGE CXX
      VERSION ${PROJECT_VERSION}
      SOVERSION ${PROJECT_VERSION}
  )
endif()

grid_glob(testing_sources testing/*.cc)
grid_library(grid_testing SOURCES ${testing_sources} LINK grid)
add_library(grid::testing ALIAS grid_testing)
grid_position_independent(grid_testing)
# With the flags of the core, whose precompiled headers it shares.
target_link_libraries(grid_testing PRIVATE ${grid_private})
grid_precompile(grid_testing library)
