// The interface that server.cc and client.cc share. grid/docs/getting-started.md shows all three files.

// [greet-interface]
#pragma once

#include "grid/remote.h"

struct Greeter {
  virtual ~Greeter() = default;
  virtual std::string Greet(const std::string& name) = 0;
};
// [greet-interface]
