// A plugin for plugins_test.cc, which is linked with the messages of proto_plugin.proto in two ways.
#include <linux/futex.h>
#include <pthread.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <string>
#include <string_view>
#include <thread>

#include "grid/plugin.h"

[[gnu::constructor]] static void RecordLoad() {
  if (const char* const path = std::getenv("PROTO_PLUGIN_LOG")) {
    std::ofstream(path, std::ios::app) << "loaded\n";
  }
}

static long PageFaultsOfEndedChildren() {
  rusage usage{};
  getrusage(RUSAGE_CHILDREN, &usage);
  return usage.ru_minflt;
}

// The lock of stdin stands for any lock that all plugins share, such as the allocator's.
static void HoldLockUntilAChildEnds() {
  static std::atomic<bool> held{false};
  std::thread([before = PageFaultsOfEndedChildren()] {
    flockfile(stdin);
    held = true;
    while (PageFaultsOfEndedChildren() == before) std::this_thread::yield();
    funlockfile(stdin);
  }).detach();
  while (!held) std::this_thread::yield();
}

// The priority makes this run before Protobuf registers the messages.
[[gnu::constructor(101)]] static void ActLikeALibraryWithThreads() {
  const char* const value = std::getenv("PROTO_PLUGIN_ACTION");
  const std::string_view action = value != nullptr ? value : "";
  if (action == "forbid fork") pthread_atfork([] { std::abort(); }, nullptr, nullptr);
  if (action == "hold lock") HoldLockUntilAChildEnds();
  if (action == "wait for own lock") {
    const int already_released = 0;
    syscall(SYS_futex, &already_released, FUTEX_WAIT_PRIVATE, 1, nullptr);
  }
}

GRID_PLUGIN([](grid::Node&, const std::string&) { return absl::OkStatus(); });
