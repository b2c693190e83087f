// bench_grid_overload: the overload benchmark (bench/common/overload.h) over grid. Both managers
// have the default options.
#include <boost/asio/use_future.hpp>
#include <memory>
#include <string>
#include <utility>

#include "bench/common/insecure.h"
#include "bench/common/overload.h"
#include "grid/manager.h"

namespace grid::bench {
namespace {

constexpr HandlerId kUseDisk{100};

class GridCaller final : public DiskCaller {
 public:
  absl::Status Connect(const std::string& server) {
    absl::Status status = manager_.AddPeer(server);
    status.Update(manager_.Start());
    if (!status.ok()) return status;
    peer_ = manager_.Connection(server);
    return peer_.WaitConnected(std::chrono::seconds(10), boost::asio::use_future).get();
  }

  void Call(const std::string& payload, std::chrono::milliseconds timeout,
            std::function<void(absl::Status)> done) override {
    peer_.Request(kUseDisk, AsBytes(payload), {.timeout = timeout},
                  [done = std::move(done)](absl::StatusOr<Buffer> reply) { done(reply.status()); });
  }

 private:
  Manager manager_{ManagerOptions{.local = "bench", .client = true}};
  Connection peer_;
};

class GridOverload final : public OverloadSystem {
 public:
  std::string name() const override { return "grid_overload"; }

 private:
  absl::Status Listen(const std::string& address, Disk& disk) override {
    server_ = std::make_unique<Manager>(Insecure(ManagerOptions{.local = "http://" + address}));
    const auto handler = [&disk](BytesView request,
                                 RequestContext& context) -> absl::StatusOr<Buffer> {
      if (!disk.Use(context.deadline())) return absl::DeadlineExceededError("the disk is busy");
      return Buffer::CopyOf(request);
    };
    const absl::Status status = server_->RegisterSingle({.id = kUseDisk}, SingleFunction(handler));
    return status.ok() ? server_->StartListening().status() : status;
  }

  absl::StatusOr<std::unique_ptr<DiskCaller>> Dial(const std::string& address) override {
    auto caller = std::make_unique<GridCaller>();
    if (absl::Status status = caller->Connect("http://" + address); !status.ok()) return status;
    return std::unique_ptr<DiskCaller>(std::move(caller));
  }

  std::unique_ptr<Manager> server_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridOverload grid;
  return grid::bench::Main(grid, argc, argv);
}
