# libedit, the line editor of gridctl shell.
#   PkgConfig::Libedit
find_package(PkgConfig QUIET)
if(PkgConfig_FOUND)
  pkg_check_modules(Libedit QUIET IMPORTED_TARGET libedit)
endif()
