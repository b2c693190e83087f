// The client of three servers in grid/docs/tutorial.md. tests/consumer/getting_started.py builds and runs it.

// [chunks-read]
#include <iostream>

#include "chunks.h"
#include "grid/client.h"

absl::Status Read(const grid::PeerGroup& replicas, const std::string& id) {
  const auto data = grid::As<Chunks>(replicas.Hedged().SkippingErrors()).Get.Blocking(id);
  if (data.ok()) std::cout << "read " << data->text() << "\n";
  return data.status();
}
// [chunks-read]

// [chunks-write]
absl::Status Write(const grid::PeerGroup& replicas, const std::string& id, const char* text) {
  const grid::Attachment data(grid::AsBytes(text), nullptr);  // the text outlives the client
  const auto stored = grid::As<Chunks>(replicas).Put.QuorumBlocking(id, data);
  if (stored.ok()) std::cout << "stored on " << stored->size() << " replicas\n";
  return stored.status();
}

int main(int argc, char** argv) {
  const grid::Client client({"127.0.0.1:7451", "127.0.0.1:7452", "127.0.0.1:7453"});
  const absl::StatusOr<grid::PeerGroup> replicas = client.Group();
  absl::Status status = absl::InvalidArgumentError("usage: replicated ID [TEXT]");
  if (!replicas.ok()) status = replicas.status();
  if (replicas.ok() && argc == 2) status = Read(*replicas, argv[1]);
  if (replicas.ok() && argc == 3) status = Write(*replicas, argv[1], argv[2]);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [chunks-write]
