// A replicated blob store in memory, which works while a majority of its replicas is up.
// README.md in this folder shows how to run it.

#include <atomic>
#include <iostream>
#include <map>
#include <mutex>

#include "grid/http_calls.h"
#include "grid/quorum_stream.h"
#include "grid/run_on_worker.h"
#include "grid/settings.h"
#include "handlers/stream_handler.h"

using boost::asio::awaitable;
using grid::HandlerId, grid::NoPayload, grid::RequestContext;

struct Blob {
  std::string name, data;
  int64_t version = 0;  // 0: no such blob
  MSGPACK_DEFINE_MAP(name, data, version);
};

// A stream has three types: its opening payload, the caller's messages and the handler's messages.
constexpr grid::SingleHandler<Blob, int64_t> kPut{HandlerId{1}, "blob.put"};
constexpr grid::SingleHandler<std::string, Blob> kGet{HandlerId{2}, "blob.get"};
constexpr grid::StreamHandler<std::string, std::string, int64_t> kUpload{HandlerId{3},
                                                                         "blob.upload"};
constexpr grid::SingleHandler<Blob, NoPayload> kWrite{HandlerId{11}, "replica.write"};
constexpr grid::SingleHandler<std::string, Blob> kRead{HandlerId{12}, "replica.read"};
constexpr grid::StreamHandler<NoPayload, NoPayload, Blob> kScan{HandlerId{13}, "replica.scan"};
constexpr grid::StreamHandler<Blob, std::string, NoPayload> kFill{HandlerId{14}, "replica.fill"};

// Stands in for a storage engine. The newer version wins, so writes may arrive twice or out of order.
class Store {
 public:
  absl::Status Write(const Blob& blob) {
    const std::lock_guard lock(mutex_);
    Blob& old = blobs_[blob.name];
    if (std::tie(blob.version, blob.data) > std::tie(old.version, old.data)) old = blob;
    size = blobs_.size();
    return absl::OkStatus();
  }
  Blob Read(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return blobs_.contains(name) ? blobs_.at(name) : Blob();
  }
  std::map<std::string, Blob> Snapshot() {
    const std::lock_guard lock(mutex_);
    return blobs_;
  }

  std::atomic<uint64_t> size{0};
  std::atomic<bool> restored{false};

 private:
  std::mutex mutex_;
  std::map<std::string, Blob> blobs_;
};

// Completes once a majority has succeeded. A failed write may still have reached some replicas. `parent`
// passes on the caller's deadline and cancellation. Coroutines run on an I/O thread, and must not block.
awaitable<absl::StatusOr<int64_t>> Put(const grid::PeerGroup& replicas, const Blob& request,
                                       RequestContext& context) {
  Blob blob = request;
  blob.version = std::chrono::system_clock::now().time_since_epoch().count();
  const grid::RequestOptions options{.parent = context};
  const auto written = co_await replicas.Quorum(kWrite, blob, {}, options);
  if (!written.ok()) co_return written.status();
  co_return blob.version;
}

// Two majorities always overlap, so a read finds the newest version.
awaitable<absl::StatusOr<Blob>> Get(const grid::PeerGroup& replicas, const std::string& name,
                                    RequestContext& context) {
  const grid::RequestOptions options{.parent = context};
  const auto copies = co_await replicas.Quorum(kRead, name, {}, options);
  if (!copies.ok()) co_return copies.status();
  Blob newest;
  for (const auto& copy : *copies) {
    if (copy.value.version > newest.version) newest = copy.value;
  }
  if (newest.version == 0) co_return absl::NotFoundError("no such blob");
  co_return newest;
}

// Passes a client's stream on to a quorum, chunk by chunk. It goes on without a failed or frozen replica.
awaitable<absl::Status> Upload(const grid::PeerGroup& replicas, const std::string& name,
                               decltype(kUpload)::HandlerStream& client, RequestContext& context) {
  const Blob blob{name, "", std::chrono::system_clock::now().time_since_epoch().count()};
  auto upload = replicas.OpenQuorum(kFill, blob, {}, {.parent = context});
  if (!upload.ok()) co_return upload.status();
  while (true) {
    const auto chunk = co_await client.Read();
    if (!chunk.ok()) co_return chunk.status();  // dropping the upload cancels it
    if (!chunk->has_value()) break;
    const absl::Status written = co_await upload->Write(**chunk);
    if (!written.ok()) co_return written;
  }
  const auto stored = co_await upload->Finish();
  if (!stored.ok()) co_return stored.status();
  co_return co_await client.Write(blob.version);
}

awaitable<absl::Status> Fill(Store* store, Blob blob, decltype(kFill)::HandlerStream& stream,
                             RequestContext&) {
  const auto append = [&](const std::string& chunk) {
    blob.data += chunk;
    const bool readable = blob.data.size() <= grid::DecodeLimits().max_length;
    return readable ? absl::OkStatus() : absl::InvalidArgumentError("a blob has at most 32 MiB");
  };
  const absl::Status complete = co_await stream.Results(append);
  co_return complete.ok() ? store->Write(blob) : complete;  // never store a part
}

// Streams all blobs, and waits whenever the receiver falls behind. It runs on a worker, so it may block.
absl::Status Scan(Store* store, decltype(kScan)::HandlerStream& stream, RequestContext&) {
  for (const auto& entry : store->Snapshot()) {
    if (absl::Status sent = stream.WriteBlocking(entry.second); !sent.ok()) return sent;
  }
  return absl::OkStatus();
}

// Reads the Scan of `host` on a worker.
void Restore(grid::Manager& manager, Store& store, const std::string& host) {
  const auto fetch = [&store, peer = manager.Connection(host)]() -> absl::Status {
    const grid::OpenOptions options{.timeout = std::chrono::minutes(10)};
    auto stream = kScan.Open(peer, options);
    if (!stream.ok()) return stream.status();
    return stream->ResultsBlocking([&](const Blob& blob) { return store.Write(blob); });
  };
  grid::RunOnWorker(manager, fetch, [&store, host](const absl::Status& status) {
    if (status.ok()) store.restored = true;
    std::cerr << "snapshot from " + host + ": " + status.ToString() + "\n";
  });
}

int main(int argc, char** argv) {
  // To read a flag of your own into a string, add `.flags = {{"--data", &folder}}` before `.version`.
  grid::Settings settings = grid::ReadSettings(
      argc, argv, {.name = "blob_store", .defaults = {.directory = "none"}, .version = "1.0"});
  if (settings.exit_status) return *settings.exit_status;
  Store store;  // must outlive the node
  grid::Node node(settings.node);
  // This works before Start only because the node has no directory. Don't make the group from
  // settings.node.members, which lists only the others.
  const auto replicas = node.Group();
  if (!replicas.ok()) return settings.Finish(replicas.status());

  grid::Manager& manager = node.manager();
  absl::Status status = kPut.Register(manager, std::bind_front(Put, *replicas));
  status.Update(kGet.Register(manager, std::bind_front(Get, *replicas)));
  status.Update(kUpload.Register(manager, std::bind_front(Upload, *replicas)));
  status.Update(kFill.Register(manager, std::bind_front(Fill, &store)));
  status.Update(kWrite.Register(manager, [&](const Blob& blob) { return store.Write(blob); }));
  status.Update(kRead.Register(manager, [&](const std::string& name) { return store.Read(name); }));
  status.Update(kScan.Register(manager, std::bind_front(Scan, &store)));
  status.Update(grid::EnableHttpCalls(node));
  // Each new connection is reported, so both ends catch up after a restart or a partition. The function
  // must not block.
  const grid::PeerWatch watch = manager.WatchPeers([&](const grid::PeerEvent& event) {
    if (event.peer.is_client || event.kind == grid::PeerEvent::Kind::kDisconnected) return;
    Restore(manager, store, event.peer.host);
  });

  // These functions feed /readyz, /metrics, the console and `gridctl status`. They must not block either.
  store.restored = settings.node.members.empty();
  settings.admin.ready = [&] {
    return store.restored ? absl::OkStatus() : absl::UnavailableError("waiting for a snapshot");
  };
  settings.admin.metrics = [&](grid::MetricsSink& sink) {
    static constexpr grid::MetricFamily kBlobs{"blobs", grid::MetricKind::kGauge, "Stored blobs"};
    sink.Sample(kBlobs, {}, store.size.load());
  };
  // Starts the node and its admin port. SIGHUP reloads the peers, and SIGTERM drains and stops.
  return settings.Finish(status.ok() ? grid::Serve(node, settings) : status);
}
