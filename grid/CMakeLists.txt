grid_glob(sources *.cc)
list(FILTER sources EXCLUDE REGEX "/grid/(testing/|admin[./]|settings[./]|plugin[./])")
# An optional package has one source that uses it, and one that takes its place.
if(spdlog_FOUND)
  list(FILTER sources EXCLUDE REGEX "/log_without_spdlog\\.cc$")
else()
  list(FILTER sources EXCLUDE REGEX "/log_spdlog\\.cc$")
endif()
if(CppJwt_FOUND)
  list(FILTER sources EXCLUDE REGEX "/jwt_without_cpp_jwt\\.cc$")
else()
  list(FILTER sources EXCLUDE REGEX "/jwt_authenticator\\.cc$")
endif()

# A program that uses only a Manager links nothing of what stands on it.
grid_glob(cluster_sources actor/*.cc directory/*.cc membership/*.cc node/*.cc node*.cc service.cc)
list(REMOVE_DUPLICATES cluster_sources)
list(FILTER cluster_sources EXCLUDE REGEX "/grid/(admin|settings)/")
list(REMOVE_ITEM sources ${cluster_sources})
grid_layer(grid_core SOURCES ${sources})
grid_add_path(grid_core message)
grid_precompile(grid_core library)
if(CppJwt_FOUND)
  target_include_directories(grid_core SYSTEM PRIVATE ${CppJwt_INCLUDE_DIRS})
endif()
grid_layer(grid_cluster SOURCES ${cluster_sources})
grid_add_path(grid_cluster letter)
grid_precompile(grid_cluster library)

# A program links one of these: grid::rpc is libgrid_rpc.a, which has the Manager and what is below it.
# grid::grid is libgrid.a, which adds names, membership and actors. grid::grid_shared is libgrid.so.
foreach(layer grid_serialization grid_handlers grid_core)
  list(APPEND objects "$<TARGET_OBJECTS:${layer}>")
endforeach()
add_library(grid_rpc STATIC ${objects})
add_library(grid::rpc ALIAS grid_rpc)
target_link_libraries(grid_rpc PUBLIC grid_usage PRIVATE ${grid_private})

list(APPEND objects "$<TARGET_OBJECTS:grid_cluster>")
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
