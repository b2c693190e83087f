#include "bench/network/neighbours.h"

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <thread>

namespace grid::bench {
namespace {

constexpr size_t kSnapshotsInFlight = 32;

void CallHungHandler(const Job& job, const Connection& server) {
  server.Request(kHungCall, MakeMessage(job.transfer, job.transfer.up_bytes), {},
                 [](absl::StatusOr<Buffer>) {});
  // The requests must fill the server's memory, and not the caller's output queue.
  do {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  } while (server.Stats().output_bytes > job.transfer.up_bytes);
}

void LosePrimary(Manager& client) {
  Manager primary(ManagerOptions{.local = kPrimaryUrl});
  ExitOnError(primary.StartListening().status());
  ExitOnError(client.AddPeer(kPrimaryUrl));
  ExitOnError(client.Connection(kPrimaryUrl)
                  .WaitConnected(std::chrono::milliseconds(5'000), asio::use_future)
                  .get());
}

}  // namespace

bool Neighbours::Handles(const Job& job) {
  return job.kind == "hung" || job.kind == "watch" || job.kind == "unread" || job.kind == "loss";
}

void Neighbours::Add(const Job& job, StoreNode& node) {
  if (job.kind == "hung") {
    CallHungHandler(job, node.server());
  } else if (job.kind == "watch") {
    OpenWatch(job, node.server());
  } else if (job.kind == "unread") {
    // The first completion blocks the I/O thread, so that the node stops reading its socket.
    node.server().Request(kDiskCall, MakeMessage(job.transfer, 0), {}, [](absl::StatusOr<Buffer>) {
      std::this_thread::sleep_for(std::chrono::hours(1));
    });
  } else {
    LosePrimary(node.manager());
  }
}

void Neighbours::ReadSnapshots() {
  for (; snapshots_read_ < streams_.size(); ++snapshots_read_) {
    streams_[snapshots_read_].ReadBlocking().IgnoreError();
  }
}

void Neighbours::OpenWatch(const Job& job, const Connection& server) {
  Transfer transfer = job.transfer;
  if (transfer.down_bytes == 0) transfer.down_bytes = 1;  // acknowledges an upload
  auto stream = server.OpenStream(kWatchStream, transfer.bytes(), {.has_input = true});
  if (!stream.ok()) return;
  stream->WriteBlocking(MakeMessage(transfer, transfer.up_bytes)).IgnoreError();
  streams_.push_back(*std::move(stream));
  if (streams_.size() - snapshots_read_ == kSnapshotsInFlight) ReadSnapshots();
}

}  // namespace grid::bench
