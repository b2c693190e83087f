// Implements chunks.h in memory. The listings of grid/docs/tutorial.md are this whole file.

// [chunks-attachments]
#pragma once

#include <map>
#include <mutex>

#include "chunks.h"

class MemoryChunks : public Chunks {
 public:
  absl::Status Put(const std::string& id, const grid::Attachment& data) override {
    const std::lock_guard lock(mutex_);
    chunks_[id] = data;  // keeps the received memory, without a copy
    return absl::OkStatus();
  }
  absl::StatusOr<grid::Attachment> Get(const std::string& id) override {
    const std::lock_guard lock(mutex_);
    const auto found = chunks_.find(id);
    if (found == chunks_.end()) return absl::NotFoundError("no chunk " + id);
    return found->second;
  }
  // [chunks-attachments]
  // [store-streams]
  absl::Status Scan(const std::string& prefix, grid::Writer<Chunk>& out) override {
    for (const Chunk& chunk : WithPrefix(prefix)) {
      if (absl::Status sent = out.WriteBlocking(chunk); !sent.ok()) return sent;
    }
    return absl::OkStatus();
  }
  absl::StatusOr<uint64_t> Upload(const std::string& id,
                                  grid::Reader<grid::Attachment>& in) override {
    auto whole = std::make_shared<std::string>();
    absl::Status status = in.ResultsBlocking([&](const grid::Attachment& piece) {
      whole->append(piece.text());
      return absl::OkStatus();
    });
    if (status.ok()) status = Put(id, grid::Attachment(grid::AsBytes(*whole), [whole] {}));
    if (!status.ok()) return status;
    return whole->size();
  }
  // [store-streams]
  // [chunks-rest]
  absl::Status Has(grid::TypedStream<bool, std::string>& ids) override {
    return ids.ResultsBlocking(
        [&](const std::string& id) { return ids.WriteBlocking(Get(id).ok()); });
  }

 private:
  std::vector<Chunk> WithPrefix(const std::string& prefix) {
    std::vector<Chunk> found;
    const std::lock_guard lock(mutex_);
    for (const auto& [id, data] : chunks_) {
      if (id.starts_with(prefix)) found.push_back({id, data.size()});
    }
    return found;
  }

  std::mutex mutex_;
  std::map<std::string, grid::Attachment> chunks_;
};
// [chunks-rest]
