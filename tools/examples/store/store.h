// The interfaces of a small file store. store.cc serves them, and grid/docs/interfaces.md explains them.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "chunks.h"
#include "grid/remote_actor.h"

// [store-directory]
using Files = std::map<std::string, std::vector<Chunk>>;

struct Directory {
  virtual ~Directory() = default;
  virtual grid::asio::awaitable<absl::Status> Create(std::string name, std::vector<Chunk> chunks,
                                                     grid::ActorContext& context) = 0;
  virtual Files List() = 0;
};

struct Changes {
  virtual ~Changes() = default;
  virtual absl::Status Created(const std::string& directory, const std::string& name) = 0;
};
// [store-directory]
