# What the two programs and their tests share.
grid_glob(common_sources common/*.cc ../grid/admin/*.cc)
grid_library(
  grid_tools SOURCES ${common_sources} LINK grid Boost::json CLI11::CLI11 ${grid_yaml}
)
grid_precompile(grid_tools program)

# tool_program(<name> SOURCES <file>... LINK <library>...): the program of the folder <name>. All of it but
# main.cc is the library <name>_parts, which tests and fuzzers link.
function(tool_program name)
  cmake_parse_arguments(arg "" "" "SOURCES;LINK" ${ARGN})
  grid_glob(sources ${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  grid_library(${name}_parts SOURCES ${sources} ${arg_SOURCES} LINK grid_tools ${arg_LINK})
  grid_precompile(${name}_parts program)
  grid_program(${name} SOURCES "${CMAKE_CURRENT_SOURCE_DIR}/${name}/main.cc" LINK ${name}_parts)
  grid_precompile(${name} program)
endfunction()

# The page stands in a file of its own, which editors and browsers can open, and in the program.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ../grid/admin/console.html)
file(READ ../grid/admin/console.html console_page)
set(console_source "${CMAKE_CURRENT_BINARY_DIR}/console_page.cc")
file(
  CONFIGURE OUTPUT "${console_source}" @ONLY
  CONTENT [=[#include "grid/admin/console_page.h"
const char grid::tools::kConsolePage[] = R"console_page(@console_page@)console_page";
]=]
)
tool_program(gridnode SOURCES "${console_source}")
tool_program(gridctl LINK OpenSSL::Crypto)

if(GRID_BUILD_TESTS)
  # Each example is a program that runs to its end by itself; running it is its test.
  grid_glob(example_sources examples/*.cc)
  list(FILTER example_sources EXCLUDE REGEX "/blob_store/")
  if(NOT TARGET grid::protoc-gen-grid)
    list(FILTER example_sources EXCLUDE REGEX "/service\\.cc$")
  endif()
  foreach(source IN LISTS example_sources)
    get_filename_component(name "${source}" NAME_WE)
    if(name STREQUAL "hello")
      # tools/demo runs it before the rest of the library is compiled.
      grid_program(example_hello SOURCES "${source}" LINK grid_rpc)
    else()
      grid_program(example_${name} SOURCES "${source}" LINK grid)
      grid_test_code(example_${name} example)
    endif()
    add_test(NAME example_${name} COMMAND example_${name})
    set_tests_properties(
      example_${name} PROPERTIES TIMEOUT 180 LABELS example RESOURCE_LOCK example_${name}
    )
  endforeach()

  # A server and its client; tests/live runs them.
  grid_program(example_blob_store SOURCES examples/blob_store/blob_store.cc LINK grid)
  grid_test_code(example_blob_store example)

  # What protoc writes is not ours: no warnings in it, nor in whoever includes it.
  add_library(example_messages STATIC)
  protobuf_generate(TARGET example_messages APPEND_PATH PROTOS examples/disk.proto)
  target_compile_options(example_messages PRIVATE -w)
  target_include_directories(example_messages SYSTEM PUBLIC "${CMAKE_CURRENT_BINARY_DIR}")
  target_link_libraries(example_messages PUBLIC protobuf::libprotobuf)
  target_link_libraries(example_protobuf PRIVATE example_messages)
  if(TARGET grid::protoc-gen-grid)
    grid_generate(example_messages examples/shop.proto IMPORT_DIRS examples)
    target_link_libraries(example_service PRIVATE example_messages)
  endif()
endif()
