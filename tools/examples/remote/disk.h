// The interface that server.cc and client.cc share. grid/docs/interfaces.md shows all three files.

// [remote-interface]
#pragma once

#include "grid/remote.h"

struct Info {
  std::string path;
  uint64_t size = 0;
};

struct Disk {
  virtual ~Disk() = default;
  virtual absl::StatusOr<Info> Stat(const std::string& path) = 0;
};
// [remote-interface]
