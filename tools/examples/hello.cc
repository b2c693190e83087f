// Two nodes in one process, one typed request. README.md and grid/docs/getting-started.md show the
// lines between the markers.

// [hello]
#include <iostream>

#include "grid/manager.h"
#include "handlers/single_handler.h"

// One definition for both ends: the request type, the response type and an id.
constexpr grid::SingleHandler<std::string, std::string> kHello{grid::HandlerId{9}};

int main() {
  grid::Manager server({.local = "http://127.0.0.1:7420"});
  grid::Manager client({.local = "greeter", .client = true});

  absl::Status status =
      kHello.Register(server, [](const std::string& name) { return "hello " + name; });
  status.Update(server.Start());
  status.Update(server.Listen().status());
  status.Update(client.AddPeer(server.local()));
  status.Update(client.Start());

  const auto greeting =
      kHello.CallBlocking(client.Connection(server.local()), "grid", {.wait_for_ready = true});
  status.Update(greeting.status());
  std::cout << (status.ok() ? *greeting : status.ToString()) << "\n";
  return status.ok() ? 0 : 1;
}
// [hello]
