// A host program with the hook at the top of its main. Run by itself it starts an actor in a
// process of its own, prints that one's pid, and waits for ever.
//
// With GRID_TEST_NODE=ADDRESS it is a Node, in which one such actor starts and calls another. With
// GRID_TEST_NO_CLIENT too, the actors have no client function, and with GRID_TEST_OWN_CLIENT they
// have options of their own. GRID_TEST_ONE_PROCESS leaves no room for the second actor.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>

#include "grid/node.h"
#include "tests/live/actors/feature_kinds.h"
#include "tests/live/actors/isolated_world.h"

namespace {

int RunNode(const char* address, grid::Kind workers) {
  const bool one_process = std::getenv("GRID_TEST_ONE_PROCESS") != nullptr;
  grid::Node node(
      {.local = address, .isolated_actors = true, .max_processes = one_process ? 1 : 2});
  workers.activation = grid::Activation::OnCall();
  node.Host(std::move(workers));
  absl::Status status = node.Start();
  // Let a call expire first. The worker must go on, although its OnCancel is the first to use system().
  status.Update(node.To("test/worker/1").CallBlocking(grid::live::kEcho, "start").status());
  (void)node.To("test/worker/1", grid::live::Within(std::chrono::milliseconds(200)))
      .CallBlocking(grid::live::kUseSystemOnCancel, "");
  status.Update(
      node.To("test/worker/1").CallBlocking(grid::live::kCallName, "test/worker/2").status());
  std::printf("%s\n", status.ToString().c_str());
  return node.Stop().ok() ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  grid::KindTable kinds = grid::live::IsolatedKinds();
  const grid::KindTable features = grid::live::features::FeatureKinds();
  for (const auto& [path, kind] : features.kinds()) {
    if (!kinds.Add(kind).ok()) return 1;
  }
  grid::IsolatedClientFunction client = grid::live::IsolatedClientOf;
  if (std::getenv("GRID_TEST_NO_CLIENT") != nullptr) client = nullptr;
  if (std::getenv("GRID_TEST_OWN_CLIENT") != nullptr) {
    client = [](const grid::IsolatedClientArguments&) {
      return grid::IsolatedClient{grid::NodeOptions{.members = {std::getenv("GRID_TEST_NODE")}}};
    };
  }
  if (const auto code = grid::RunIsolatedActor(argc, argv, kinds, client)) return *code;
  if (const char* const address = std::getenv("GRID_TEST_NODE"))
    return RunNode(address, *kinds.Find(*grid::Name::Parse("test/worker/1")));

  grid::live::IsolatedWorld world;
  const auto started = world.Start("1");
  if (!started.status.ok()) {
    std::fprintf(stderr, "%s\n", started.status.ToString().c_str());
    return 1;
  }
  const absl::StatusOr<int64_t> pid = world.Ask(*started.cell, grid::live::kPid);
  std::printf("pid %lld\n", pid.ok() ? static_cast<long long>(*pid) : -1);
  std::fflush(stdout);
  for (;;) pause();
}
