# grid_existing(<out> <pattern>...): the files of the tree that match. A pattern without a match is an error,
# because a file that has moved would silently be optimized differently.
function(grid_existing out)
  set(all "")
  foreach(pattern IN LISTS ARGN)
    file(GLOB files CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/${pattern}")
    if(NOT files)
      message(FATAL_ERROR "no source matches ${pattern}")
    endif()
    list(APPEND all ${files})
  endforeach()
  list(SORT all)
  set(${out} "${all}" PARENT_SCOPE)
endfunction()

# The sources that every message passes, and those that every letter to an actor passes besides. With
# GRID_UNITE each set is compiled as one, across its folders, so that the compiler can join their many small
# functions. That saves a tenth of the instructions of a small request. Link-time optimisation would do the
# same, but tie libgrid.a to one compiler.
set(grid_message_path "")
set(grid_letter_path "")
if(GRID_UNITE)
  grid_existing(
    grid_message_path
    serialization/buffer*.cc
    serialization/checksum.cc
    serialization/merged.cc
    serialization/message.cc
    serialization/internal/msgpack_cursor.cc
    serialization/internal/pool_state.cc
    handlers/context.cc
    handlers/handler_table.cc
    handlers/stream.cc
    grid/rpc/connection.cc
    grid/runtime/manager/peer_calls.cc
    grid/mux/*.cc
    grid/runtime/scheduler/batch_meter.cc
    grid/runtime/link/call_cancellation.cc
    grid/runtime/link/link*.cc
    grid/runtime/scheduler/dispatcher.cc
    grid/runtime/scheduler/route_load.cc
    grid/runtime/link/running_call.cc
    grid/runtime/scheduler/scheduler.cc
    grid/runtime/link/stream_*.cc
    grid/runtime/scheduler/worker_pool.cc
  )
  grid_existing(
    grid_letter_path
    grid/actor/actor.cc
    grid/actor/letter.cc
    grid/actor/recipients.cc
    grid/actor/internal/send/actor_protocol.cc
    grid/actor/internal/send/call_operation.cc
    grid/actor/internal/send/message_carrier.cc
    grid/actor/internal/send/outbox.cc
    grid/actor/internal/send/target_queue.cc
    grid/actor/internal/system/router.cc
    grid/actor/internal/send/recipients_core.cc
    grid/actor/internal/locate/load_balancer.cc
    grid/actor/internal/locate/location*.cc
    grid/actor/internal/send/operations_in_flight.cc
    grid/actor/internal/topics/topic_cursor.cc
    grid/actor/internal/topics/topic_server.cc
    grid/actor/internal/send/message_operation.cc
    grid/actor/internal/host/actor_turns.cc
    grid/actor/internal/host/delivery_server.cc
    grid/actor/internal/host/letter_ledger.cc
    grid/actor/internal/host/mailbox_queue.cc
    grid/actor/internal/host/resident_box.cc
    grid/actor/internal/host/residents.cc
  )
endif()

# grid_add_path(<layer> message|letter): compiles that set as a part of the layer.
function(grid_add_path layer path)
  if(NOT grid_${path}_path)
    return()
  endif()
  string(REPLACE "${PROJECT_SOURCE_DIR}/" "" files "${grid_${path}_path}")
  set(source "${CMAKE_CURRENT_BINARY_DIR}/united/${path}_path.cc")
  grid_write_unit("${source}" ${files})
  target_sources(${layer} PRIVATE "${source}")
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    return()
  endif()
  # With its own limits g++ stops inlining in a unit of this size.
  set(options --param=inline-unit-growth=200 --param=max-inline-insns-auto=150
              --param=max-inline-insns-single=400)
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    # It clears a struct of 100 bytes with `rep stos`, whose start takes 3 % of a small request.
    list(APPEND options -mstringop-strategy=libcall)
  endif()
  # The precompiled headers are for other options; this is the one of them that is needed.
  list(APPEND options -include "${PROJECT_SOURCE_DIR}/tools/cmake/asio_config.h")
  set_source_files_properties(
    "${source}" PROPERTIES COMPILE_OPTIONS "${options}" SKIP_PRECOMPILE_HEADERS ON
  )
endfunction()
