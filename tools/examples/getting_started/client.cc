// The client of grid/docs/getting-started.md. tests/consumer/getting_started.py builds and runs it.

// [greet-client]
#include <iostream>

#include "greet.h"
#include "grid/manager.h"

absl::StatusOr<std::string> Greet(const std::string& server, const std::string& name) {
  grid::Manager client({.client = true});
  absl::Status status = client.AddPeer(server);
  if (status.ok()) status = client.Start();
  if (!status.ok()) return status;
  const grid::RequestOptions options{.timeout = std::chrono::seconds(10), .wait_for_ready = true};
  return kGreet.CallBlocking(client.Connection(server), name, options);
}

int main(int argc, char** argv) {
  const auto greeting = Greet("http://127.0.0.1:7420", argc > 1 ? argv[1] : "grid");
  if (!greeting.ok()) {
    std::cerr << greeting.status() << "\n";
    return 1;
  }
  std::cout << *greeting << "\n";
}
// [greet-client]
