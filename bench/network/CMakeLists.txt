# The program of tools/soak --network. It is in bench/ because this folder is also built with earlier releases.
grid_program(soak_network SOURCES main.cc neighbours.cc store.cc LINK grid)
# By itself, because the kernel's network headers conflict with those that Asio includes.
target_sources(soak_network PRIVATE delay_line.cc)
