# One program for each fuzz_<target>.cc. With GRID_FUZZ it is a libFuzzer binary, and its test
# searches on from corpus/<target>/, for GRID_FUZZ_SECONDS and by GRID_FUZZ_SEED of its environment; without, a
# small main runs every file of the corpus.
file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/fuzz_*.cc")
add_custom_target(fuzzers)
foreach(source IN LISTS sources)
  get_filename_component(program "${source}" NAME_WE)
  string(REPLACE "fuzz_" "" target "${program}")
  set(corpus "${CMAKE_CURRENT_SOURCE_DIR}/corpus/${target}")
  add_executable(${program} "${source}")
  target_link_libraries(${program} PRIVATE grid_testing)
  add_dependencies(fuzzers ${program})
  if(GRID_FUZZ)
    target_link_options(${program} PRIVATE -fsanitize=fuzzer)
    # What is found goes to the build tree; the committed corpus is only read.
    file(MAKE_DIRECTORY "${CMAKE_CURRENT_BINARY_DIR}/found/${target}")
    add_test(
      NAME fuzz_run_${target}
      COMMAND
        sh -c "exec \"$@\" -max_total_time=\${GRID_FUZZ_SECONDS:-20} -seed=\${GRID_FUZZ_SEED:-1}" -
        ${CMAKE_CROSSCOMPILING_EMULATOR} "$<TARGET_FILE:${program}>"
        -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 -verbosity=0 -reload=0
        "${CMAKE_CURRENT_BINARY_DIR}/found/${target}" "${corpus}"
    )
    set_tests_properties(fuzz_run_${target} PROPERTIES LABELS fuzz)
  else()
    target_sources(${program} PRIVATE replay_main.cc)
    grid_test_code(${program} example)
    add_test(NAME fuzz_replay_${target} COMMAND ${program} "${corpus}")
    set_tests_properties(fuzz_replay_${target} PROPERTIES LABELS fuzz)
  endif()
endforeach()

target_link_libraries(fuzz_admin PRIVATE grid_admin)
target_link_libraries(fuzz_configuration PRIVATE gridctl_parts)
target_link_libraries(fuzz_json PRIVATE grid_http protobuf::libprotobuf)
