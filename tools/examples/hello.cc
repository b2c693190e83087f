// Two nodes in one process, one typed request. It needs no reflection, so clang compiles it too.

#include <cstdlib>
#include <iostream>

#include "grid/manager.h"
#include "handlers/single_handler.h"

// One definition for both ends: the request type, the response type and an id.
constexpr grid::SingleHandler<std::string, std::string> kHello{grid::HandlerId{9}};

void Check(const absl::Status& status) {
  if (status.ok()) return;
  std::cerr << status << "\n";
  std::quick_exit(1);
}

int main() {
  grid::Manager server({.local = "http://127.0.0.1:7420"});
  Check(kHello.Register(server, [](const std::string& name) { return "hello " + name; }));
  Check(server.StartListening().status());

  grid::Manager client({.client = true});
  Check(client.AddPeer(server.local()));
  Check(client.Start());

  const auto greeting =
      kHello.CallBlocking(client.Connection(server.local()), "grid", {.wait_for_ready = true});
  Check(greeting.status());
  std::cout << *greeting << "\n";
}
