// Prints the size of a file of server.cc:   client ADDRESS PATH
#include <iostream>

#include "disk.h"
#include "grid/client.h"

// [remote-client]
absl::StatusOr<Info> Stat(const std::string& address, const std::string& path) {
  const grid::Client client(address);
  const auto disk = grid::As<Disk>(client);
  return disk.Stat.Blocking(path);  // or co_await disk.Stat(path)
}
// [remote-client]

int main(int argc, char** argv) {
  const absl::StatusOr<Info> info =
      argc == 3 ? Stat(argv[1], argv[2]) : absl::InvalidArgumentError("usage: client ADDRESS PATH");
  if (!info.ok()) {
    std::cerr << info.status() << "\n";
    return 1;
  }
  std::cout << info->size << "\n";
}
