// The handler that server.cc and client.cc share. grid/docs/getting-started.md shows all three files.

// [greet-handler]
#pragma once

#include <string>

#include "handlers/single_handler.h"

constexpr grid::SingleHandler<std::string, std::string> kGreet{grid::HandlerId{1}};
// [greet-handler]
