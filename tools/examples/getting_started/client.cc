// The client of grid/docs/getting-started.md. tests/consumer/getting_started.py builds and runs it.

// [greet-client]
#include "grid/client.h"

#include <iostream>

#include "greet.h"

int main(int argc, char** argv) {
  const grid::Client client("127.0.0.1:7420");
  const auto greeter = grid::As<Greeter>(client);
  const absl::StatusOr<std::string> greeting = greeter.Greet.Blocking(argc > 1 ? argv[1] : "grid");
  if (!greeting.ok()) {
    std::cerr << greeting.status() << "\n";
    return 1;
  }
  std::cout << *greeting << "\n";
}
// [greet-client]
