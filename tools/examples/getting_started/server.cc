// The server of grid/docs/getting-started.md. tests/consumer/getting_started.py builds and runs it.

// [greet-server]
#include <iostream>

#include "greet.h"
#include "grid/serve.h"

struct EnglishGreeter : Greeter {
  std::string Greet(const std::string& name) override {
    std::cout << "greeting " + name + "\n" << std::flush;
    return "hello " + name;
  }
};

int main() {
  grid::Manager server({.local = "127.0.0.1:7420"});
  absl::Status status = grid::Serve<Greeter>(server, std::make_shared<EnglishGreeter>());
  if (status.ok()) status = grid::Serve(server);  // until SIGINT or SIGTERM
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [greet-server]
