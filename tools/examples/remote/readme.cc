// The listings of README.md: a plain class, and a handler with an id and subroutes. One process has both ends.
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <iostream>

#include "grid/client.h"
#include "grid/remote.h"

struct Info {
  std::string path;
  uint64_t size = 0;
};

// [readme-class]
struct Disk {
  virtual ~Disk() = default;
  virtual absl::StatusOr<Info> Stat(const std::string& path) = 0;
};
// [readme-class]

namespace {

using grid::asio::awaitable;

absl::StatusOr<Info> Stat(const std::string& path) { return Info{path, 7}; }

struct LocalDisk : Disk {
  absl::StatusOr<Info> Stat(const std::string& path) override { return ::Stat(path); }
};

awaitable<absl::StatusOr<Info>> CallClass(grid::Manager& server) {
  // [readme-calls]
  auto served = grid::Serve<Disk>(server, std::make_shared<LocalDisk>());  // the server

  grid::Client client("127.0.0.1:7420");  // a client
  auto info = co_await grid::As<Disk>(client).Stat("/d1");
  // [readme-calls]
  if (!served.ok()) co_return served;
  co_return info;
}

awaitable<absl::StatusOr<Info>> CallHandler(grid::Manager& server) {
  const grid::Client client(server.local());
  // [readme-handler]
  constexpr grid::SingleHandler<std::string, Info> kStat{grid::HandlerId{9}};

  auto served = kStat.Register(server, Stat, {.subroutes = {"disk1", "disk2"}});
  auto info = co_await kStat.Call(client.Subroute("disk2"), "/d1");
  // [readme-handler]
  if (!served.ok()) co_return served;
  co_return info;
}

awaitable<absl::Status> Run() {
  grid::Manager server({.local = "127.0.0.1:7420"});
  if (absl::Status status = server.StartListening().status(); !status.ok()) co_return status;
  for (const auto call : {CallClass, CallHandler}) {
    const absl::StatusOr<Info> info = co_await call(server);
    if (!info.ok()) co_return info.status();
    std::cout << info->path << " has " << info->size << " bytes\n";
  }
  co_return absl::OkStatus();
}

}  // namespace

int main() {
  grid::asio::io_context loop;
  auto result = grid::asio::co_spawn(loop, Run(), grid::asio::use_future);
  loop.run();
  const absl::Status status = result.get();
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
