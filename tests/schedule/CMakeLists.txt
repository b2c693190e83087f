# The order and the memory limit of tools/test. This must be the project's last folder, because it refers to the
# targets and tests of all others.

# below(<out> <folder> <property>): that property of the folder and of its subfolders.
function(below out folder property)
  get_property(all DIRECTORY "${folder}" PROPERTY ${property})
  get_property(subfolders DIRECTORY "${folder}" PROPERTY SUBDIRECTORIES)
  foreach(subfolder IN LISTS subfolders)
    below(found "${subfolder}" ${property})
    list(APPEND all ${found})
  endforeach()
  set(${out} "${all}" PARENT_SCOPE)
endfunction()

# Limit the compilers of the targets that have a unit of more than 1.5 GB. The benchmarks count as such.
if(DEFINED ENV{GRID_LARGE_JOBS})
  set(large grid_core grid_cluster grid_admin gridctl_parts fuzz_replay core_unit_tests core_scenario_tests
            core_live_tests unit_tests scenario_tests live_tests)
  if(GRID_BUILD_BENCH)
    below(benchmarks "${PROJECT_SOURCE_DIR}/bench" BUILDSYSTEM_TARGETS)
    list(APPEND large ${benchmarks})
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS "large=$ENV{GRID_LARGE_JOBS}")
  set_target_properties(${large} PROPERTIES JOB_POOL_COMPILE large)
endif()

# tools/test builds this target first. The tests of grid_live_test can then start.
get_property(programs GLOBAL PROPERTY grid_live_programs)
add_custom_target(live_test_programs)
add_dependencies(live_test_programs ${programs})

# All other tests wait for the rest of the build.
below(waiting_tests "${PROJECT_SOURCE_DIR}" TESTS)
get_property(live_tests GLOBAL PROPERTY grid_live_tests)
list(REMOVE_ITEM waiting_tests ${live_tests})
configure_file(remaining_build.cmake.in remaining_build.cmake @ONLY)
set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES "${CMAKE_CURRENT_BINARY_DIR}/remaining_build.cmake")
