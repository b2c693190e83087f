# Read by cpack: all files in a package get the time of the commit, so that one commit always gives the same
# packages.
if(NOT DEFINED ENV{SOURCE_DATE_EPOCH})
  execute_process(
    COMMAND git -C "${CMAKE_CURRENT_LIST_DIR}" log -1 --format=%ct
    OUTPUT_VARIABLE time
    OUTPUT_STRIP_TRAILING_WHITESPACE
    ERROR_QUIET
  )
  if(time)
    set(ENV{SOURCE_DATE_EPOCH} "${time}")
  endif()
endif()

# Make no empty package if only other targets than the Python module were built.
if(CPACK_GRID_PYTHON_FOLDER AND NOT CPACK_COMPONENTS_ALL STREQUAL "python3-grid")
  file(GLOB_RECURSE python_module "${CPACK_GRID_PYTHON_FOLDER}/*.so")
  if(NOT python_module)
    list(REMOVE_ITEM CPACK_COMPONENTS_ALL python3-grid)
  endif()
endif()
