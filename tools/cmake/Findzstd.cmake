# zstd, by its own CMake files or else by pkg-config: only a zstd that was built with CMake has the former. An
# installed grid brings this file along.
#   grid_zstd::zstd
find_package(zstd CONFIG QUIET)
set(grid_zstd_target "")
if(TARGET zstd::libzstd_shared)
  set(grid_zstd_target zstd::libzstd_shared)
elseif(TARGET zstd::libzstd_static)
  set(grid_zstd_target zstd::libzstd_static)
else()
  find_package(PkgConfig QUIET)
  if(PkgConfig_FOUND)
    pkg_check_modules(grid_zstd QUIET IMPORTED_TARGET libzstd)
  endif()
  if(TARGET PkgConfig::grid_zstd)
    set(grid_zstd_target PkgConfig::grid_zstd)
  endif()
endif()

include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(
  zstd REQUIRED_VARS grid_zstd_target REASON_FAILURE_MESSAGE "found neither zstdConfig.cmake nor libzstd.pc"
)

if(zstd_FOUND AND NOT TARGET grid_zstd::zstd)
  add_library(grid_zstd::zstd INTERFACE IMPORTED)
  target_link_libraries(grid_zstd::zstd INTERFACE ${grid_zstd_target})
endif()
