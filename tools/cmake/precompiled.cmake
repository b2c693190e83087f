# Precompiled headers: what nearly every file of a kind includes. They save more than half of a cold
# build. A file still includes what it uses: tools/dev/headers and tools/dev/alone compile without them.

set(grid_common_headers
    <algorithm>
    <atomic>
    <chrono>
    <cstdint>
    <deque>
    <filesystem>
    <functional>
    <future>
    <map>
    <memory>
    <mutex>
    <optional>
    <random>
    <set>
    <string>
    <string_view>
    <thread>
    <utility>
    <vector>
    <absl/container/flat_hash_map.h>
    <absl/functional/any_invocable.h>
    <absl/status/statusor.h>
    <boost/asio/async_result.hpp>
    <boost/asio/co_spawn.hpp>
    <boost/asio/io_context.hpp>
    <boost/asio/steady_timer.hpp>
    <boost/asio/use_awaitable.hpp>
)
set(grid_library_headers <tools/cmake/asio_config.h> ${grid_common_headers})
# Examples and plugins are small, so parsing grid's own headers would take most of their time.
set(grid_example_headers ${grid_common_headers} <grid/node.h> <handlers/single_handler.h>)
set(grid_plugin_headers <grid/plugin.h> <handlers/single_handler.h>)
# Only headers of the core, because its tests use names that the cluster layers have too.
set(grid_test_headers ${grid_common_headers} <boost/json.hpp> <gmock/gmock.h> <grid/manager.h>
                      <handlers/single_handler.h> <handlers/stream_handler.h>)
# Not CLI11: its global validators are compiled into every object that sees them, 4 s each.
set(grid_program_headers ${grid_common_headers} <boost/json.hpp>)

# grid_precompile(<target> <kind>): kind is library, example, plugin, test or program. The first target of a kind
# compiles its headers, the others share them; all of a kind are compiled with the same flags.
function(grid_precompile target kind)
  if(CMAKE_DISABLE_PRECOMPILE_HEADERS)
    if(kind STREQUAL "library")
      target_compile_options(${target} PRIVATE "SHELL:-include tools/cmake/asio_config.h")
    endif()
    return()
  endif()
  get_property(owner GLOBAL PROPERTY grid_precompile_${kind})
  if(owner)
    target_precompile_headers(${target} REUSE_FROM ${owner})
  else()
    target_precompile_headers(${target} PRIVATE ${grid_${kind}_headers})
    set_property(GLOBAL PROPERTY grid_precompile_${kind} ${target})
    # With clang ccache hashes this in place of the precompiled header: see compiler.cmake.
    file(CONFIGURE OUTPUT CMakeFiles/${target}.dir/cmake_pch.hxx.pch.sum CONTENT ${kind})
  endif()
endfunction()
