// Serves the interface of disk.h:   server ADDRESS
#include <filesystem>
#include <iostream>

#include "disk.h"
#include "grid/serve.h"

// [remote-server]
struct LocalDisk : Disk {
  absl::StatusOr<Info> Stat(const std::string& path) override {
    std::error_code error;
    const uint64_t size = std::filesystem::file_size(path, error);
    if (error) return absl::NotFoundError(path + ": " + error.message());
    return Info{path, size};
  }
};

absl::Status Run(const std::string& address) {
  grid::Manager server({.local = address});
  const absl::Status status = grid::Serve<Disk>(server, std::make_shared<LocalDisk>());
  return status.ok() ? grid::Serve(server) : status;  // until SIGINT or SIGTERM
}
// [remote-server]

int main(int argc, char** argv) {
  const absl::Status status = Run(argc > 1 ? argv[1] : "127.0.0.1:7420");
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
