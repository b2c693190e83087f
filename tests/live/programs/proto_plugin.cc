// A plugin for plugins_test.cc, which is linked with the messages of proto_plugin.proto in two ways.
#include <cstdlib>
#include <fstream>
#include <string>

#include "grid/plugin.h"

[[gnu::constructor]] static void RecordLoad() {
  if (const char* const path = std::getenv("PROTO_PLUGIN_LOG")) {
    std::ofstream(path, std::ios::app) << "loaded\n";
  }
}

GRID_PLUGIN([](grid::Node&, const std::string&) { return absl::OkStatus(); });
