# The program of tools/soak --compare. It is in bench/ because this folder is also built with earlier releases.
grid_program(soak_cluster SOURCES group_streams.cc main.cc traffic.cc LINK grid_testing)
# By itself, so that the compiler does not inline its operators.
target_sources(soak_cluster PRIVATE peak_heap.cc)
