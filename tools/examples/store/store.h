// The interfaces of a small file store. store.cc implements them, and grid/docs/interfaces.md explains them.
// clang-format Language: Cpp
#pragma once

#include <map>
#include <string>
#include <vector>

#include "grid/remote_actor.h"

// clang-format off
// [store-chunks]
struct Chunk {
  std::string id;
  uint64_t size = 0;
};

struct Chunks {
  virtual ~Chunks() = default;
  virtual absl::Status Put(const std::string& id, const grid::Attachment& data) = 0;
  [[=grid::MethodOptions{.idempotent = true}]]
  virtual absl::StatusOr<grid::Attachment> Get(const std::string& id) = 0;
  virtual absl::Status Scan(const std::string& prefix, grid::Writer<Chunk>& out) = 0;
  virtual absl::StatusOr<uint64_t> Upload(const std::string& id,
                                          grid::Reader<grid::Attachment>& in) = 0;
  virtual absl::Status Has(grid::TypedStream<bool, std::string>& ids) = 0;
};
// [store-chunks]
// clang-format on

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
