// A server as grid/settings.h shows it, which also loads plugins. It calls the plugin's handler,
// and ends with the signal that an operator would send.
#include <csignal>
#include <string>

#include "grid/plugin.h"
#include "grid/settings.h"
#include "handlers/single_handler.h"

int main(int argc, char** argv) {
  std::string plugins;
  grid::Settings settings = grid::ReadSettings(argc, argv, {.flags = {{"--plugins", &plugins}}});
  if (settings.exit_status) return *settings.exit_status;
  grid::Node node(settings.node);
  absl::Status status = grid::LoadPlugins(node, plugins).status();
  if (!status.ok()) return settings.Finish(status);
  settings.on_ready = [&] {
    constexpr grid::SingleHandler<std::string, std::string> kGreet{grid::HandlerId{1000}};
    status = kGreet.CallBlocking(node.manager().Connection(node.name()), "Ada").status();
    std::raise(SIGTERM);
  };
  const absl::Status served = grid::Serve(node, settings);
  return settings.Finish(served.ok() ? status : served);
}
