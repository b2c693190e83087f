# `cpack`, run in the build folder, makes Debian packages of the components of install.cmake, in packages/:
#   libgrid      libgrid.so
#   libgrid-dev  headers, static libraries, files for CMake and pkg-config, documents
#   grid-tools   gridnode and gridctl
#   protoc-gen-grid   the plug-in of protoc, for grid_generate
#   python3-grid      the Python package
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_DIRECTORY "${PROJECT_BINARY_DIR}/packages")
set(CPACK_PACKAGE_CONTACT "The maintainers of grid <root@localhost>")
set(CPACK_STRIP_FILES ON)
set(CPACK_PROJECT_CONFIG_FILE "${CMAKE_CURRENT_LIST_DIR}/package_time.cmake")

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_GROUPING IGNORE)
set(CPACK_COMPONENTS_ALL libgrid-dev grid-tools)
if(TARGET grid_shared)
  list(PREPEND CPACK_COMPONENTS_ALL libgrid)
endif()
if(TARGET protoc-gen-grid)
  list(APPEND CPACK_COMPONENTS_ALL protoc-gen-grid)
endif()
if(TARGET grid_python AND TARGET grid_shared)
  list(APPEND CPACK_COMPONENTS_ALL python3-grid)
  set(CPACK_GRID_PYTHON_FOLDER "${PROJECT_BINARY_DIR}/python/grid")
endif()
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_COMPRESSION_TYPE zstd)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

# grid_package(<component> <section> <description>)
macro(grid_package component section description)
  string(TOUPPER ${component} name)
  set(CPACK_DEBIAN_${name}_PACKAGE_NAME ${component})
  set(CPACK_DEBIAN_${name}_PACKAGE_SECTION ${section})
  set(CPACK_DEBIAN_${name}_DESCRIPTION "${description}")
endmacro()
grid_package(libgrid libs "RPC over one WebSocket per peer: shared library, for the runtime of GCC 16")
grid_package(libgrid-dev libdevel "RPC over one WebSocket per peer: headers, libraries, documents")
grid_package(grid-tools net "RPC over one WebSocket per peer: gridnode and gridctl")
grid_package(protoc-gen-grid devel "RPC over one WebSocket per peer: interfaces from .proto files")
grid_package(python3-grid python "RPC over one WebSocket per peer: Python package")

# dpkg-shlibdeps finds the packages of the libraries that our binaries are linked to. The other way round,
# a package with a program linked to libgrid.so depends on this very version of libgrid. cpack could write
# that file itself, but would look at a thousand headers for it.
set(CPACK_DEBIAN_LIBGRID_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_GRID-TOOLS_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PROTOC-GEN-GRID_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_GRID-TOOLS_PACKAGE_CONTROL_EXTRA "${PROJECT_SOURCE_DIR}/tools/gridnode/postinst")
set(CPACK_DEBIAN_PYTHON3-GRID_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PYTHON3-GRID_PACKAGE_DEPENDS "python3 (>= 3.11), python3-msgpack")
set(CPACK_DEBIAN_PYTHON3-GRID_PACKAGE_CONTROL_EXTRA "${PROJECT_SOURCE_DIR}/grid/python/prerm")
set(shlibs "${PROJECT_BINARY_DIR}/shlibs")
file(CONFIGURE OUTPUT "${shlibs}" CONTENT "libgrid @PROJECT_VERSION@ libgrid (= @PROJECT_VERSION@)\n" @ONLY)
set(CPACK_DEBIAN_LIBGRID_PACKAGE_CONTROL_EXTRA "${shlibs}" "${CMAKE_CURRENT_LIST_DIR}/libgrid/postinst")
set(CPACK_DEBIAN_LIBGRID_PACKAGE_RECOMMENDS "libstdc++6 (>= 16)")

# libgrid-dev depends on the packages of the files that its headers include and gridConfig.cmake looks for.
# dpkg knows their names, which differ between releases of Debian.
set(depends "")
if(TARGET grid_shared)
  list(APPEND depends "libgrid (= ${PROJECT_VERSION})")
endif()
set(files
    "${OPENSSL_INCLUDE_DIR}/openssl/ssl.h"
    "${Boost_INCLUDE_DIRS}/boost/version.hpp"
    "${boost_json_DIR}/boost_json-config.cmake"
    "${absl_DIR}/abslConfig.cmake"
    "${zstd_DIR}/zstdConfig.cmake"
    "${xxhash_INCLUDEDIR}/xxhash.h"
    "${PKG_CONFIG_EXECUTABLE}"
)
if(grid_zstd_FOUND)
  list(APPEND files "${grid_zstd_INCLUDEDIR}/zstd.h")
endif()
if(NOT third_party)
  list(APPEND files "${MsgpackCxx_INCLUDE_DIR}/msgpack.hpp")
endif()
execute_process(COMMAND dpkg-query -S ${files} OUTPUT_VARIABLE owners ERROR_QUIET)
string(REGEX MATCHALL "[^\n]+" owners "${owners}")
list(TRANSFORM owners REPLACE "[:,].*" "")
list(REMOVE_DUPLICATES owners)
list(SORT owners)
list(APPEND depends ${owners})
list(JOIN depends ", " CPACK_DEBIAN_LIBGRID-DEV_PACKAGE_DEPENDS)
# What grid_generate runs and links.
set(CPACK_DEBIAN_PROTOC-GEN-GRID_PACKAGE_DEPENDS
    "libgrid-dev (= ${PROJECT_VERSION}), libprotobuf-dev, protobuf-compiler"
)
if(grid_has_programs)
  # For grid::admin and grid::http.
  set(CPACK_DEBIAN_LIBGRID-DEV_PACKAGE_RECOMMENDS "libyaml-cpp-dev, libprotobuf-dev")
endif()
# For the test kit's probe.h.
set(CPACK_DEBIAN_LIBGRID-DEV_PACKAGE_SUGGESTS libgtest-dev)

include(CPack)
