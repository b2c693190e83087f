// A blob store with three replicas on disk, which works while any one of them is down.
//
//   gridctl certificates certs --member 10.0.0.1 --member 10.0.0.2 --member 10.0.0.3 ...
//                              --client writer --client reader
//   R=10.0.0.1:7430,10.0.0.2:7430,10.0.0.3:7430
//   example_blob_store certs/member-10.0.0.1 $R serve 10.0.0.1:7430 /var/lib/blobs ...
//                              --admin 127.0.0.1:9100
//   example_blob_store certs/client-writer $R put NAME < FILE
//   example_blob_store certs/client-reader $R get NAME > FILE
//   example_blob_store certs/client-reader $R list
//   curl --cacert certs/ca.pem --cert certs/client-reader.pem --key certs/client-reader.key ...
//        -X POST https://10.0.0.1:7430/call/blob.list
//
// A client streams a blob to or from any replica, which coordinates the call. The coordinator
// writes each chunk to a majority, and then a manifest that makes the blob visible. It reads the
// manifests of a majority, so it sees the newest one, and each chunk from the first replica that
// returns it.
//
// Left out: repairing a replica that has missed writes, and removing chunks that are no longer
// used. Of two puts of one name, the later one by the coordinators' clocks wins.
#include <fcntl.h>
#include <unistd.h>

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <mutex>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/authorization.h"
#include "grid/http_calls.h"
#include "grid/peer_group.h"
#include "grid/settings.h"
#include "handlers/stream_handler.h"

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using grid::BorrowedBytes;
using grid::HandlerId;
using grid::NoPayload;
using grid::RequestContext;

struct Manifest {
  std::string name = {};
  int64_t version = 0;  // 0: there is no such blob
  uint64_t id = 0, chunks = 0, bytes = 0;
  void KeepNewer(const Manifest& other) { *this = other.version > version ? other : *this; }
  MSGPACK_DEFINE_MAP(name, version, id, chunks, bytes);
};
using Manifests = std::vector<Manifest>;
struct Chunk {
  uint64_t blob = 0, index = 0;
  BorrowedBytes data = {};
  MSGPACK_DEFINE_MAP(blob, index, data);
};

// For clients.
constexpr grid::StreamHandler<std::string, BorrowedBytes, Manifest> kPut{HandlerId{1}, "blob.put"};
constexpr grid::StreamHandler<std::string, NoPayload, BorrowedBytes> kGet{HandlerId{2}, "blob.get"};
constexpr grid::StreamHandler<NoPayload, NoPayload, Manifest> kList{HandlerId{3}, "blob.list"};
// Between replicas.
constexpr grid::SingleHandler<Chunk, NoPayload> kWrite{HandlerId{11}, "replica.write"};
constexpr grid::SingleHandler<Chunk, BorrowedBytes> kRead{HandlerId{12}, "replica.read"};
constexpr grid::SingleHandler<Manifest, NoPayload> kCommit{HandlerId{13}, "replica.commit"};
constexpr grid::SingleHandler<std::string, Manifest> kStat{HandlerId{14}, "replica.stat"};
constexpr grid::SingleHandler<NoPayload, Manifests> kScan{HandlerId{15}, "replica.scan"};

// Exceptions of handlers reach the caller as errors.
void Require(bool holds, const std::string& otherwise) {
  if (!holds) throw std::runtime_error(otherwise);
}
void Check(const absl::Status& status) { Require(status.ok(), status.ToString()); }
uint64_t RandomId() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

// The files of one replica.
class Disk {
 public:
  explicit Disk(const fs::path& root) : root_(root) {
    for (const char* folder : {"blobs", "chunks", "new"}) fs::create_directories(root / folder);
  }

  absl::Status Write(const Chunk& chunk) const { return Store(PathOf(chunk), chunk.data.view()); }
  absl::StatusOr<BorrowedBytes> Read(const Chunk& chunk) const { return Load(PathOf(chunk)); }
  absl::Status Commit(const Manifest& blob) {
    const std::lock_guard lock(commit_mutex_);
    if (blob.version <= Stat(blob.name).version) return absl::OkStatus();
    grid::Buffer bytes;
    Check(grid::Encode(blob, bytes));
    return Store(PathOf(blob.name), bytes);
  }
  Manifest Stat(const std::string& name) const { return ManifestIn(PathOf(name)); }
  Manifests Scan() const {
    Manifests all;
    for (const auto& at : fs::directory_iterator(root_ / "blobs")) all.push_back(ManifestIn(at));
    return all;
  }

 private:
  fs::path PathOf(const Chunk& of) const {
    return root_ / "chunks" / absl::StrCat(of.blob, "-", of.index);
  }
  fs::path PathOf(const std::string& name) const {
    return root_ / "blobs" / absl::BytesToHexString(name);
  }

  // After a crash the file is either complete or unchanged.
  absl::Status Store(const fs::path& path, grid::BytesView bytes) const {
    const fs::path fresh = root_ / "new" / absl::StrCat(RandomId());
    std::ofstream file(fresh, std::ios::binary);
    Require((file << grid::AsText(bytes)).flush().good(), "can't write " + fresh.string());
    Sync(fresh);
    fs::rename(fresh, path);
    Sync(path.parent_path());
    return absl::OkStatus();
  }
  static void Sync(const fs::path& path) {
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    const bool synced = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0) close(fd);
    Require(synced, "can't sync " + path.string());
  }
  static absl::StatusOr<BorrowedBytes> Load(const fs::path& path) {
    if (!fs::is_regular_file(path)) return absl::NotFoundError("no file " + path.string());
    grid::Buffer bytes = grid::Buffer::Unpooled(fs::file_size(path));
    std::ifstream file(path, std::ios::binary);
    file.read(reinterpret_cast<char*>(bytes.data()), std::ssize(bytes));
    Require(file.good(), "can't read " + path.string());
    return BorrowedBytes(std::move(bytes));
  }
  static Manifest ManifestIn(const fs::path& path) {
    Manifest blob;
    if (const auto bytes = Load(path); bytes.ok()) Check(grid::Decode(bytes->view(), blob));
    return blob;
  }

  const fs::path root_;
  std::mutex commit_mutex_;
};

// --- The coordinator. {.parent = context} passes on the deadline, cancellation and request id. ---

constexpr grid::QuorumOptions kReadMajority{.rest = grid::QuorumOptions::Rest::kCancel};

absl::Status Put(const grid::PeerGroup& replicas, const std::string& name,
                 decltype(kPut)::HandlerStream& stream, RequestContext& context) {
  if (name.empty() || name.size() > 120) return absl::InvalidArgumentError("name: 1 to 120 bytes");
  Manifest blob{.name = name, .id = RandomId()};
  absl::Status status = stream.ResultsBlocking([&](const BorrowedBytes& data) {
    blob.bytes += data.size();
    return replicas.QuorumBlocking(kWrite, {blob.id, blob.chunks++, data}, {}, {.parent = context})
        .status();
  });
  blob.version = std::chrono::system_clock::now().time_since_epoch().count();
  if (!status.ok()) return status;
  status = replicas.QuorumBlocking(kCommit, blob, {}, {.parent = context}).status();
  return status.ok() ? stream.WriteBlocking(blob) : status;
}

absl::Status Get(const grid::PeerGroup& replicas, const std::string& name,
                 decltype(kGet)::HandlerStream& stream, RequestContext& context) {
  const auto manifests = replicas.QuorumBlocking(kStat, name, kReadMajority, {.parent = context});
  if (!manifests.ok()) return manifests.status();
  Manifest blob;
  for (const auto& response : *manifests) blob.KeepNewer(response.value);
  if (blob.version == 0) return absl::NotFoundError("no such blob");
  // A replica that was down during the put lacks the chunks, so its error leads to the next one.
  const grid::AnyPeer any = replicas.Hedged({}, grid::Routing::LocalFirst()).SkippingErrors();
  absl::Status status;
  for (uint64_t index = 0; index < blob.chunks && status.ok(); ++index) {
    const auto data = kRead.CallBlocking(any, {blob.id, index}, {.parent = context});
    status = data.ok() ? stream.WriteBlocking(*data, 30s) : data.status();
  }
  return status;
}

absl::Status List(const grid::PeerGroup& replicas, decltype(kList)::HandlerStream& stream,
                  RequestContext& context) {
  const auto scans = replicas.QuorumBlocking(kScan, {}, kReadMajority, {.parent = context});
  if (!scans.ok()) return scans.status();
  std::map<std::string, Manifest> blobs;
  for (const auto& response : *scans) {
    for (const Manifest& blob : response.value) blobs[blob.name].KeepNewer(blob);
  }
  for (const auto& [name, blob] : blobs) {
    if (absl::Status sent = stream.WriteBlocking(blob, 30s); !sent.ok()) return sent;
  }
  return absl::OkStatus();
}

absl::Status LogCall(grid::InterceptedCall& call) {
  if (call.route().handler.name().empty()) return absl::OkStatus();  // one of the library's
  const std::string id(call.metadata().Find("request-id").value_or("-"));
  std::cerr << absl::StrCat(absl::CHexEscape(id), " ", std::string(call.route().handler.name()),
                            " from ", call.peer().host, "\n");
  return absl::OkStatus();
}

// `flags` are those of gridnode, such as --admin HOST:PORT and --config FILE.
int Serve(grid::ManagerOptions options, const std::vector<std::string>& hosts,
          const fs::path& folder, std::span<char*> flags) {
  // Every client may get and list. Only "writer" may put, and only replicas and operators reach the disks.
  constexpr grid::CallAction kCall = grid::CallAction::kCall;
  options.server_interceptors = {
      LogCall, grid::MakeAuthorizer({{.caller = "member"},
                                     {.caller = "operator"},
                                     {.caller = "CN=writer", .actions = {kCall}, .target = "1"},
                                     {.caller = "client", .actions = {kCall}, .target = "2"},
                                     {.caller = "client", .actions = {kCall}, .target = "3"}})
                   .value()};
  const grid::NodeOptions defaults{
      .local = options.local, .members = hosts, .directory = "none", .manager = options};
  const grid::Settings settings = grid::ReadSettings(static_cast<int>(flags.size()), flags.data(),
                                                     {.name = "blob_store", .defaults = defaults});
  if (settings.exit_status) return *settings.exit_status;
  Disk disk(folder);
  grid::Node node(settings.node);
  grid::Manager& manager = node.manager();
  const grid::PeerGroup replicas = grid::PeerGroup::Of(manager, hosts).value();
  Check(kWrite.Register(manager, [&](const Chunk& chunk) { return disk.Write(chunk); }));
  Check(kRead.Register(manager, [&](const Chunk& chunk) { return disk.Read(chunk); }));
  Check(kCommit.Register(manager, [&](const Manifest& blob) { return disk.Commit(blob); }));
  Check(kStat.Register(manager, [&](const std::string& name) { return disk.Stat(name); }));
  Check(kScan.Register(manager, [&](NoPayload) { return disk.Scan(); }));
  Check(kPut.Register(manager, std::bind_front(Put, replicas)));
  Check(kGet.Register(manager, std::bind_front(Get, replicas)));
  Check(kList.Register(manager, std::bind_front(List, replicas)));
  Check(grid::EnableHttpCalls(node));
  return settings.Finish(grid::Serve(node, settings));
}

// --- The client ---

absl::Status RunClient(const grid::AnyPeer& any, const std::string& command,
                       const std::string& name) {
  grid::Metadata metadata;
  const std::string id = absl::StrCat("request-", absl::Hex(RandomId()));
  Check(metadata.Add("request-id", id));
  std::cerr << id << "\n";
  const grid::OpenOptions options{.timeout = 10min, .metadata = metadata};
  const auto print = [](const Manifest& blob) {
    std::cout << blob.bytes << " " << absl::CHexEscape(blob.name) << "\n";
    return absl::OkStatus();
  };
  if (command == "list") return kList.Open(any, options).value().ResultsBlocking(print);
  if (command == "get") {
    return kGet.Open(any, name, options).value().ResultsBlocking([](const BorrowedBytes& data) {
      const bool written = (std::cout << data.text()).flush().good();
      return written ? absl::OkStatus() : absl::DataLossError("can't write the output");
    });
  }
  auto stream = kPut.Open(any, name, options).value();
  std::string block(size_t{1} << 20, '\0');
  while (std::cin.read(block.data(), std::ssize(block)).gcount() > 0) {
    const grid::BytesView data = grid::AsBytes(block).first(static_cast<size_t>(std::cin.gcount()));
    if (!stream.WriteBlocking(data).ok()) break;  // the end of the stream says why
  }
  if (std::cin.bad()) return absl::DataLossError("can't read the input");
  stream.CloseSend();
  return stream.ResultsBlocking(print);
}

}  // namespace

int main(int argc, char** argv) try {
  const std::vector<std::string> args(argv + 1, argv + argc);
  const std::map<std::string, size_t> lengths = {{"serve", 5}, {"put", 4}, {"get", 4}, {"list", 3}};
  if (args.size() < 3 || !lengths.contains(args[2]) || args.size() < lengths.at(args[2]) ||
      (args[2] != "serve" && args.size() > lengths.at(args[2]))) {
    std::cerr
        << "usage: CERTIFICATE REPLICAS serve SELF FOLDER [FLAG...] | put NAME | get NAME | list\n";
    return 2;
  }
  std::vector<std::string> hosts = absl::StrSplit(args[1], ',');
  for (std::string& host : hosts) host.insert(0, "https://");
  grid::ManagerOptions options{.client = args[2] != "serve"};
  const fs::path authority = fs::path(args[0]).replace_filename("ca.pem");
  options.tls = {args[0] + ".pem", args[0] + ".key", authority, /*mutual TLS*/ true};
  if (!options.client) {
    options.local = "https://" + args[3];
    // FOLDER stands where ReadSettings expects the program's name.
    return Serve(std::move(options), hosts, args[4], {argv + 5, argv + argc});
  }
  grid::Manager manager(std::move(options));
  const grid::PeerGroup replicas = grid::PeerGroup::Of(manager, hosts).value();
  Check(manager.Start());
  Check(replicas.WaitConnected(10s, boost::asio::use_future).get());
  Check(RunClient(replicas.Any(grid::Routing::Random()), args[2], args.back()));
  return 0;
} catch (const std::exception& error) {
  std::cerr << "blob_store: " << error.what() << "\n";
  return 1;
}
