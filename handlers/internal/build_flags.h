// Compares the compiler flags of each source that includes this header with those of the library.
//
// Asio, Abseil's containers and the standard library are mostly inline code, and the linker keeps
// one copy of each function for both the program and the library. A flag that changes this code
// therefore breaks a program or not, depending on the functions that the program uses. See
// "Compiler flags" in grid/docs/embedding.md.
#ifndef GRID_HANDLERS_INTERNAL_BUILD_FLAGS_H_
#define GRID_HANDLERS_INTERNAL_BUILD_FLAGS_H_

#include <boost/asio/io_context.hpp>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"

// These flags change the layout of every options struct, so no program works with them unless the
// library has them too. Only such a library defines the function, whose name is the linker's message.
#if defined(_GLIBCXX_DEBUG)
#define GRID_INTERNAL_LAYOUT grid_must_also_be_built_with_GLIBCXX_DEBUG
#elif defined(_GLIBCXX_USE_CXX11_ABI) && !_GLIBCXX_USE_CXX11_ABI
#define GRID_INTERNAL_LAYOUT grid_must_also_be_built_with_GLIBCXX_USE_CXX11_ABI_0
#elif defined(_LIBCPP_VERSION)
#define GRID_INTERNAL_LAYOUT grid_must_also_be_built_with_stdlib_libcxx
#endif
#ifdef GRID_INTERNAL_LAYOUT
extern "C" void GRID_INTERNAL_LAYOUT();
#endif

namespace grid::internal {

// One flag in each line. Not inline, because each source has its own value.
constexpr char kBuildFlags[] =
#ifdef _GLIBCXX_DEBUG
    "_GLIBCXX_DEBUG\n"
#endif
#ifdef ABSL_SWISSTABLE_ENABLE_GENERATIONS
    "-fsanitize (which changes Abseil's hash tables)\n"
#endif
#ifdef BOOST_ASIO_NO_TYPEID
    "-fno-rtti or BOOST_ASIO_NO_TYPEID\n"
#endif
#ifndef BOOST_ASIO_HAS_THREADS
    "BOOST_ASIO_DISABLE_THREADS or BOOST_DISABLE_THREADS\n"
#endif
#if defined(BOOST_ASIO_ENABLE_HANDLER_TRACKING) || defined(BOOST_ASIO_CUSTOM_HANDLER_TRACKING)
    "BOOST_ASIO_ENABLE_HANDLER_TRACKING or BOOST_ASIO_CUSTOM_HANDLER_TRACKING\n"
#endif
#if defined(BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE) && \
    BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE != 2
    "BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE\n"
#endif
#ifdef BOOST_ASIO_HAS_IO_URING
    "BOOST_ASIO_HAS_IO_URING\n"
#endif
#ifdef BOOST_ASIO_DISABLE_EPOLL
    "BOOST_ASIO_DISABLE_EPOLL\n"
#endif
#ifdef BOOST_ASIO_DISABLE_EVENTFD
    "BOOST_ASIO_DISABLE_EVENTFD\n"
#endif
#ifdef BOOST_ASIO_DISABLE_THREAD_KEYWORD_EXTENSION
    "BOOST_ASIO_DISABLE_THREAD_KEYWORD_EXTENSION\n"
#endif
#ifdef BOOST_ASIO_DISABLE_STD_ALIGNED_ALLOC
    "BOOST_ASIO_DISABLE_STD_ALIGNED_ALLOC\n"
#endif
#ifdef BOOST_ASIO_DISABLE_SMALL_BLOCK_RECYCLING
    "BOOST_ASIO_DISABLE_SMALL_BLOCK_RECYCLING\n"
#endif
#ifdef BOOST_ASIO_ENABLE_BUFFER_DEBUGGING
    "BOOST_ASIO_ENABLE_BUFFER_DEBUGGING\n"
#endif
#ifdef BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT
    "BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT\n"
#endif
    "";

// Writes one warning to standard error for each flag that only `flags` or only the library has,
// once in a process. Thread-safe. Weak, so that a program may use the headers without the library.
[[gnu::weak]] void CompareBuildFlags(const char* flags);

// Returns kFailedPrecondition if flags differ and have broken the library's sockets or timers.
// Thread-safe. If flags differ, it may block for a second.
absl::Status CheckBuildFlags();

#ifndef GRID_NO_FLAG_CHECK
// Runs before the constructors of the program's globals, which may already use the library.
[[gnu::constructor(101)]] static void ReportBuildFlags() {
#ifdef GRID_INTERNAL_LAYOUT
  GRID_INTERNAL_LAYOUT();
#endif
  if (auto* const compare = &CompareBuildFlags) compare(kBuildFlags);
}
#endif

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_BUILD_FLAGS_H_
