grid_glob(sources *.cc)
list(FILTER sources EXCLUDE REGEX "/checksum_avx2\\.cc$")
grid_layer(grid_serialization SOURCES ${sources})
# Compiled alone, because no other code may use these instructions.
target_sources(grid_serialization PRIVATE internal/checksum_avx2.cc)
if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|amd64|AMD64)$")
  set_source_files_properties(
    internal/checksum_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2 SKIP_PRECOMPILE_HEADERS ON
  )
endif()
