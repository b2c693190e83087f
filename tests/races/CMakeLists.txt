# The programs of tools/dev/races. The target `races` builds them.

add_library(races_preload MODULE preload.cc)
target_link_libraries(races_preload PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(races_preload PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY "${GRID_BIN_DIR}")

grid_program(races_managers SOURCES managers.cc LINK grid_rpc)
grid_program(races_nodes SOURCES nodes.cc LINK grid)
foreach(program races_managers races_nodes)
  target_compile_options(${program} PRIVATE -O0)
  # Addresses at run time must be those that nm and addr2line know.
  target_link_options(${program} PRIVATE -no-pie)
endforeach()

add_custom_target(races)
add_dependencies(races races_preload races_managers races_nodes)
