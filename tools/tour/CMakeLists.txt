# The program of tools/demo. It needs only the core and its packages. A precompiled header would cost more
# than it saves for one source.
add_executable(example_tour tour.cc)
target_link_libraries(example_tour PRIVATE grid::rpc)
set_target_properties(example_tour PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${GRID_BIN_DIR}")
# A new user waits for this source to compile, but its benchmark needs some optimization.
target_compile_options(example_tour PRIVATE "$<$<CONFIG:Release,RelWithDebInfo>:-O1>")

if(GRID_BUILD_TESTS)
  add_test(NAME example_tour COMMAND example_tour)
  set_tests_properties(example_tour PROPERTIES TIMEOUT 180 LABELS example)
else()
  set_target_properties(example_tour PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
