// The server of grid/docs/tutorial.md:   replica ADDRESS
// tests/consumer/getting_started.py builds and runs it.

// [chunks-replica]
#include <iostream>

#include "grid/serve.h"
#include "memory_chunks.h"

int main(int argc, char** argv) {
  grid::Manager server({.local = argc > 1 ? argv[1] : ""});
  absl::Status status = grid::Serve<Chunks>(server, std::make_shared<MemoryChunks>());
  if (status.ok()) status = grid::Serve(server);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [chunks-replica]
