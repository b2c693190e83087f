# The toolchain file of tools/dev/setup_portable. It adapts the presets to packages other than Debian's.

# lld may be missing, and other versions of the compiler and the libraries have other warnings.
set(CMAKE_LINKER_TYPE DEFAULT)
set(GRID_WERROR OFF)

# Cached, because a build may run CMake again from a shell without this variable.
set(GRID_CONDA_PREFIX "$ENV{GRID_CONDA_PREFIX}" CACHE PATH "The environment of conda-forge, if any")
if(GRID_CONDA_PREFIX)
  list(APPEND CMAKE_PREFIX_PATH "${GRID_CONDA_PREFIX}")
  # An optional package from /usr would mix the machine's C headers with those of this compiler.
  set(CMAKE_FIND_USE_CMAKE_SYSTEM_PATH OFF)
endif()
