// The server of grid/docs/getting-started.md. tests/consumer/getting_started.py builds and runs it.

// [greet-server]
#include <iostream>

#include "greet.h"
#include "grid/serve.h"

int main() {
  grid::Manager server({.local = "http://127.0.0.1:7420"});
  absl::Status status = kGreet.Register(server, [](const std::string& name) {
    std::cout << "greeting " + name + "\n" << std::flush;
    return "hello " + name;
  });
  if (status.ok()) status = grid::Serve(server);  // until SIGINT or SIGTERM
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [greet-server]
