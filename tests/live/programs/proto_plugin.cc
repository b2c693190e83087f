// A plugin for plugins_test.cc, which is linked with the messages of proto_plugin.proto in two ways.
#include <string>

#include "grid/plugin.h"

GRID_PLUGIN([](grid::Node&, const std::string&) { return absl::OkStatus(); });
