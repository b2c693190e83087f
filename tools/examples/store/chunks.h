// The interface of a server that keeps chunks. grid/docs/tutorial.md explains it.
// clang-format Language: Cpp

// clang-format off
// [chunks-interface]
#pragma once

#include "grid/remote.h"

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
// [chunks-interface]
// clang-format on
