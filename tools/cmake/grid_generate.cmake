# grid_generate(<target> <file.proto>... [IMPORT_DIRS <dir>...] [ACTORS])
#
# Has protoc write FILE.pb.h, FILE.pb.cc and FILE.grid.h for each file, and adds them and libprotobuf to the
# target, which must be one of the same folder. Link grid::rpc, grid::grid or grid::grid_shared as well.
#
#   grid_generate(server shop/cart.proto)          #include "shop/cart.grid.h"
#
#   IMPORT_DIRS   where the files' imports begin: a file in one of these folders is included by its path from
#                 there. The current source folder is always the last of them.
#   ACTORS        an error for services that actors can't serve, which are those with streaming methods
#
# A file belongs to one target of a program; others link that target.
cmake_policy(VERSION 4.4)

function(grid_generate target)
  cmake_parse_arguments(PARSE_ARGV 1 arg "ACTORS" "" "IMPORT_DIRS")
  # With a space in front CMake doesn't wrap the lines.
  if(NOT TARGET ${target})
    message(FATAL_ERROR " grid_generate: there is no target ${target} yet")
  endif()
  get_target_property(folder ${target} SOURCE_DIR)
  if(NOT folder STREQUAL CMAKE_CURRENT_SOURCE_DIR)
    message(FATAL_ERROR " grid_generate: ${target} is a target of ${folder}: call grid_generate there")
  endif()
  if(NOT arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR " grid_generate(${target}): names no .proto file")
  endif()
  if(NOT TARGET grid::protoc-gen-grid)
    message(FATAL_ERROR " grid_generate: there is no protoc-gen-grid. It is built where libprotoc-dev is installed,"
                        " and has a Debian package of its own, protoc-gen-grid")
  endif()
  if(NOT TARGET protobuf::libprotobuf OR NOT TARGET protobuf::protoc)
    # Global: others that link the target need it as well.
    find_package(Protobuf CONFIG QUIET GLOBAL)
    if(NOT Protobuf_FOUND)
      find_package(Protobuf QUIET GLOBAL)
    endif()
    if(NOT Protobuf_FOUND OR NOT TARGET protobuf::protoc)
      message(FATAL_ERROR " grid_generate: needs libprotobuf-dev and protobuf-compiler")
    endif()
  endif()

  get_property(grid_dir GLOBAL PROPERTY grid_proto_dir)
  # The option (grid.handler_id). One copy for all targets: a program may have each file once.
  if(NOT TARGET grid_handler_id_proto)
    add_library(grid_handler_id_proto STATIC EXCLUDE_FROM_ALL)
    set_target_properties(
      grid_handler_id_proto
      PROPERTIES POSITION_INDEPENDENT_CODE ON
                 CXX_CLANG_TIDY ""
                 CXX_CPPCHECK ""
                 CXX_CPPLINT ""
                 CXX_INCLUDE_WHAT_YOU_USE ""
    )
    grid_run_protoc(
      grid_handler_id_proto FILES "${grid_dir}/grid/handler_id.proto" ROOTS "${grid_dir}" WRITES .pb.cc .pb.h
    )
  endif()
  set_property(TARGET ${target} APPEND PROPERTY LINK_LIBRARIES grid_handler_id_proto)
  set_property(
    TARGET ${target} APPEND PROPERTY INTERFACE_LINK_LIBRARIES "$<BUILD_INTERFACE:grid_handler_id_proto>"
  )

  set(roots "")
  foreach(dir IN LISTS arg_IMPORT_DIRS ITEMS "${CMAKE_CURRENT_SOURCE_DIR}")
    cmake_path(ABSOLUTE_PATH dir NORMALIZE)
    list(APPEND roots "${dir}")
  endforeach()
  set(files "")
  foreach(file IN LISTS arg_UNPARSED_ARGUMENTS)
    cmake_path(ABSOLUTE_PATH file NORMALIZE)
    list(APPEND files "${file}")
    # Files elsewhere are included by their names.
    grid_proto_stem(stem "${file}" "${roots}")
    if(NOT stem)
      cmake_path(GET file PARENT_PATH dir)
      list(APPEND roots "${dir}")
    endif()
  endforeach()
  list(APPEND roots "${grid_dir}")
  list(REMOVE_DUPLICATES roots)

  set(option "")
  if(arg_ACTORS)
    set(option --grid_opt=actors)
  endif()
  # In the order of the alphabet: Ninja wants that of the list that protoc writes.
  foreach(file IN LISTS files)
    grid_run_protoc(
      ${target} FILES "${file}" ROOTS ${roots} WRITES .grid.h .pb.cc .pb.h OPTIONS ${option} IMPORTS ${files}
    )
  endforeach()
  # Ids may clash in files that don't import each other, too.
  list(LENGTH files count)
  if(count GREATER 1)
    grid_run_protoc(${target} FILES ${files} ROOTS ${roots} WRITES .ids.txt OPTIONS --grid_opt=ids)
  endif()
endfunction()

# For grid_generate: the path of `file` from the first of `roots` that holds it, without .proto; or nothing.
function(grid_proto_stem out file roots)
  set(stem "")
  foreach(root IN LISTS roots)
    cmake_path(IS_PREFIX root "${file}" inside)
    if(inside)
      cmake_path(RELATIVE_PATH file BASE_DIRECTORY "${root}" OUTPUT_VARIABLE stem)
      string(REGEX REPLACE "\\.proto$" "" stem "${stem}")
      break()
    endif()
  endforeach()
  set(${out} "${stem}" PARENT_SCOPE)
endfunction()

# For grid_generate: adds what one run of protoc makes of FILES to the target. It is named after the first of
# them, with the endings WRITES. IMPORTS are files that may be imported.
function(grid_run_protoc target)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "FILES;ROOTS;WRITES;OPTIONS;IMPORTS")
  set(out "${CMAKE_CURRENT_BINARY_DIR}/grid_generate/${target}")
  list(GET arg_FILES 0 first)
  grid_proto_stem(stem "${first}" "${arg_ROOTS}")
  set(written ${arg_WRITES})
  list(TRANSFORM written PREPEND "${out}/${stem}")

  set(options ${arg_OPTIONS})
  foreach(root IN LISTS arg_ROOTS)
    if(IS_DIRECTORY "${root}")
      list(APPEND options "--proto_path=${root}")
    endif()
  endforeach()
  if(.pb.cc IN_LIST arg_WRITES)
    list(APPEND options "--cpp_out=${out}")
  endif()
  set(plugin "")
  if(NOT target STREQUAL "grid_handler_id_proto")
    set(plugin "$<TARGET_FILE:grid::protoc-gen-grid>")
    list(APPEND options "--plugin=protoc-gen-grid=${plugin}" "--grid_out=${out}")
  endif()
  # protoc tells what it has read, of one file, and spoils names with spaces.
  list(LENGTH arg_FILES count)
  if(count GREATER 1 OR "${options};${first}" MATCHES " ")
    set(imports DEPENDS ${arg_IMPORTS})
  else()
    list(APPEND options "--dependency_out=${out}/${stem}.d")
    set(imports DEPFILE "${out}/${stem}.d")
  endif()

  file(MAKE_DIRECTORY "${out}")
  add_custom_command(
    OUTPUT ${written}
    COMMAND protobuf::protoc ${options} ${arg_FILES}
    DEPENDS ${arg_FILES} ${plugin} ${imports}
    COMMENT "protoc: ${stem}"
    VERBATIM
  )
  target_sources(${target} PRIVATE ${written})
  # What protoc writes is not the project's: no warnings and no linters.
  set_source_files_properties(
    "${out}/${stem}.pb.cc" PROPERTIES COMPILE_OPTIONS -w SKIP_UNITY_BUILD_INCLUSION ON SKIP_LINTING ON
  )
  # Once for each target.
  get_target_property(folders ${target} INCLUDE_DIRECTORIES)
  if(NOT "$<BUILD_INTERFACE:${out}>" IN_LIST folders)
    target_include_directories(${target} SYSTEM PUBLIC "$<BUILD_INTERFACE:${out}>")
    # As properties: target_link_libraries could be in use with or without keywords.
    set_property(TARGET ${target} APPEND PROPERTY LINK_LIBRARIES protobuf::libprotobuf)
    set_property(TARGET ${target} APPEND PROPERTY INTERFACE_LINK_LIBRARIES protobuf::libprotobuf)
  endif()
endfunction()
