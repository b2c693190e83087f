# The tests of the Python package, with gridnode as the C++ server.
add_test(NAME python_tests COMMAND "${GRID_PYTHON_PROGRAM}" "${CMAKE_CURRENT_SOURCE_DIR}/run.py" "${PROJECT_BINARY_DIR}")
set_tests_properties(python_tests PROPERTIES LABELS live TIMEOUT 900 SKIP_RETURN_CODE 77)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(with_reflection example_store)
endif()
grid_live_test(python_tests grid_python gridnode gridctl example_http_inventory ${with_reflection})
