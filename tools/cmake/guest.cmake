# When grid is a part of another project, the host: keeps the host's settings for its own sources away from
# ours. Everything here is valid in this folder and below only.

# The host's warnings, in our sources and in our headers when the host's sources include them.
if(NOT GRID_WERROR)
  add_compile_options(-w)
endif()
set_directory_properties(PROPERTIES SYSTEM ON)
# The host's linters.
foreach(check CLANG_TIDY CPPCHECK CPPLINT INCLUDE_WHAT_YOU_USE)
  unset(CMAKE_CXX_${check})
endforeach()
# targets.cmake unites sources by folder; sources of different folders can't be compiled together.
unset(CMAKE_UNITY_BUILD)
# libgrid.so exports all symbols.
unset(CMAKE_CXX_VISIBILITY_PRESET)
# Without a build type the compiler does not optimize.
get_property(grid_multi_config GLOBAL PROPERTY GENERATOR_IS_MULTI_CONFIG)
if(NOT CMAKE_BUILD_TYPE AND NOT grid_multi_config AND NOT CMAKE_CXX_FLAGS MATCHES "(^| )-O")
  message(STATUS "grid: there is no CMAKE_BUILD_TYPE, so grid itself is compiled with -O2")
  add_compile_options(-O2)
endif()
