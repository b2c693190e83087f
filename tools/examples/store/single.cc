// The client of one server in grid/docs/tutorial.md. tests/consumer/getting_started.py builds and runs it.

// [chunks-single]
#include <iostream>

#include "chunks.h"
#include "grid/client.h"

absl::Status Run(const grid::Remote<Chunks>& chunks) {
  const grid::Attachment hello(grid::AsBytes("hello"), nullptr);
  if (absl::Status put = chunks.Put.Blocking("a-0", hello); !put.ok()) return put;

  auto upload = chunks.Upload("a-1");
  if (!upload.ok()) return upload.status();
  for (int i = 0; i < 3; ++i) {
    if (!upload->WriteBlocking(hello).ok()) break;  // FinishBlocking has the reason
  }
  if (const auto size = upload->FinishBlocking(); !size.ok()) return size.status();

  auto scan = chunks.Scan("a-");
  if (!scan.ok()) return scan.status();
  return scan->ResultsBlocking([](const Chunk& chunk) {
    std::cout << chunk.id << " has " << chunk.size << " bytes\n";
    return absl::OkStatus();
  });
}

int main() {
  const absl::Status status = Run(grid::As<Chunks>(grid::Client("127.0.0.1:7451")));
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [chunks-single]
