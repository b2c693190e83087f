// bench_file: copies a file between two processes again and again, by grid or by plain TCP.
//
//   bench_file serve ADDRESS --by grid
//   bench_file run ADDRESS --by grid --direction get --mode oneway --size 1048576 --server-pid PID
//
// One side reads its file and the other writes its own. Both files are in memory, so that no disk
// is measured. Each --size bytes count as one request.
#include <sys/mman.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <cerrno>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "bench/common/address.h"
#include "bench/common/insecure.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "grid/manager.h"
#include "handlers/stream_handler.h"

namespace grid::bench {
namespace {

using boost::asio::ip::tcp;

// Each call is told how many bytes were copied since the last one. False ends the copy.
using Progress = std::function<bool(size_t bytes)>;
bool Forever(size_t /*bytes*/) { return true; }

class MemoryFile {
 public:
  explicit MemoryFile(size_t size) : fd_(memfd_create("bench_file", MFD_CLOEXEC)), size_(size) {
    const std::vector<uint8_t> block(size_t{1} << 20, 'x');
    for (size_t at = 0; at < size; at += block.size()) Write(block, at);
  }
  ~MemoryFile() { close(fd_); }
  MemoryFile(const MemoryFile&) = delete;
  MemoryFile& operator=(const MemoryFile&) = delete;

  int fd() const { return fd_; }
  // The offset behind `bytes` bytes at `at`; the end leads back to the beginning.
  uint64_t Behind(uint64_t at, size_t bytes) const { return at + bytes < size_ ? at + bytes : 0; }
  void Write(BytesView bytes, uint64_t at) const {
    Check(pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(at)));
  }
  size_t Read(MutableBytes into, uint64_t at) const {
    return Check(pread(fd_, into.data(), into.size(), static_cast<off_t>(at)));
  }

 private:
  static size_t Check(ssize_t result) {
    if (result < 0) throw std::system_error(errno, std::generic_category(), "the file");
    return static_cast<size_t>(result);
  }

  const int fd_;
  const size_t size_;
};

// --- By plain TCP: through one buffer that stays in the cache ---

constexpr size_t kTcpBuffer = size_t{256} << 10;

void SendByTcp(const MemoryFile& file, tcp::socket& socket, const Progress& progress) {
  std::vector<uint8_t> buffer(kTcpBuffer);
  boost::system::error_code ended;
  size_t size = 0;
  for (uint64_t at = 0; !ended && progress(size); at = file.Behind(at, size)) {
    size = file.Read(buffer, at);
    for (size_t sent = 0; !ended && sent < size;) {
      sent += socket.write_some(boost::asio::buffer(buffer.data() + sent, size - sent), ended);
    }
  }
}

void ReceiveByTcp(const MemoryFile& file, tcp::socket& socket, const Progress& progress) {
  std::vector<uint8_t> buffer(kTcpBuffer);
  boost::system::error_code ended;
  size_t size = 0;
  for (uint64_t at = 0; !ended && progress(size); at = file.Behind(at, size)) {
    size = socket.read_some(boost::asio::buffer(buffer), ended);
    file.Write({buffer.data(), size}, at);
  }
}

// --- By grid: blocking streams with the default options ---

using Range = WithAttachment<uint64_t>;                                  // with its offset
constexpr StreamHandler<uint64_t, NoPayload, Range> kGet{HandlerId{1}};  // the size of a range
constexpr StreamHandler<NoPayload, Range, uint64_t> kPut{HandlerId{2}};

template <typename Out>
absl::Status SendByGrid(const MemoryFile& file, Out& stream, size_t size, bool unchecked,
                        const Progress& progress) {
  for (uint64_t at = 0; progress(size); at = file.Behind(at, size)) {
    absl::StatusOr<Attachment> range = unchecked ? Attachment::OfFileUnchecked(file.fd(), at, size)
                                                 : Attachment::OfFile(file.fd(), at, size);
    if (!range.ok()) return range.status();
    if (absl::Status sent = stream.WriteBlocking({at, *std::move(range)}); !sent.ok()) return sent;
  }
  return absl::OkStatus();
}

template <typename In>
absl::Status ReceiveByGrid(const MemoryFile& file, In& stream, const Progress& progress) {
  for (;;) {
    const absl::StatusOr<std::optional<Range>> range = stream.ReadBlocking();
    if (!range.ok() || !range->has_value()) return range.status();
    file.Write((*range)->attachment.view(), (*range)->value);
    if (!progress((*range)->attachment.size())) return absl::OkStatus();
  }
}

struct FileFlags {
  std::string by = "grid";
  std::string direction = "get";
  size_t bytes = size_t{1} << 30;
  bool unchecked = false;
};

class FileClient final : public Client {
 public:
  FileClient(FileFlags flags, std::string address, const Workload& workload)
      : flags_(std::move(flags)),
        address_(std::move(address)),
        workload_(workload),
        file_(flags_.bytes) {}

  Tally Run(const Window& window) override {
    Load load(workload_, window);
    size_t uncounted = 0;
    const Progress progress = [&](size_t bytes) {
      const Clock::time_point now = Clock::now();
      uncounted += bytes;
      load.Arrived(now, uncounted / workload_.size);
      uncounted %= workload_.size;
      return !load.Over(now);
    };
    const absl::Status status = flags_.by == "grid" ? ByGrid(progress) : ByTcp(progress);
    if (!status.ok()) load.Failed(status);
    return load.tally();
  }

 private:
  absl::Status ByGrid(const Progress& progress) {
    Manager manager({.client = true, .log = NullLog()});
    absl::Status status = manager.AddPeer("http://" + address_);
    status.Update(manager.Start());
    if (!status.ok()) return status;
    const Connection server = manager.Connection("http://" + address_);
    if (flags_.direction == "get") {
      auto stream = kGet.Open(server, uint64_t{workload_.size}, {.wait_for_ready = true});
      return stream.ok() ? ReceiveByGrid(file_, *stream, progress) : stream.status();
    }
    auto stream = kPut.Open(server, {}, {.wait_for_ready = true});
    if (!stream.ok()) return stream.status();
    return SendByGrid(file_, *stream, workload_.size, flags_.unchecked, progress);
  }

  absl::Status ByTcp(const Progress& progress) {
    const auto endpoint = ParseEndpoint(address_);
    if (!endpoint.ok()) return endpoint.status();
    boost::asio::io_context io;
    tcp::socket socket(io);
    socket.connect(*endpoint);
    boost::asio::write(socket, boost::asio::buffer(flags_.direction.data(), 1));
    (flags_.direction == "get" ? ReceiveByTcp : SendByTcp)(file_, socket, progress);
    return progress(0) ? absl::UnavailableError("the connection has ended") : absl::OkStatus();
  }

  const FileFlags flags_;
  const std::string address_;
  const Workload workload_;
  const MemoryFile file_;
};

class FileSystem final : public System {
 public:
  std::string name() const override { return "file"; }
  std::set<Mode> modes() const override { return {Mode::kOneWay}; }

  void AddServeFlags(CLI::App& command) override {
    command.add_option("--by", flags_.by, "what copies")->check(CLI::IsMember({"grid", "tcp"}));
    command.add_option("--file-size", flags_.bytes, "bytes of the file");
    command.add_flag("--unchecked", flags_.unchecked, "this side sends without grid's checksum");
  }
  void AddRunFlags(CLI::App& run) override {
    AddServeFlags(run);
    run.add_option("--direction", flags_.direction, "get: to the client; put: to the server")
        ->check(CLI::IsMember({"get", "put"}));
  }

  absl::Status Serve(const Place& place) override {
    const MemoryFile file(flags_.bytes);
    return flags_.by == "grid" ? ServeGrid(place, file) : ServeTcp(place, file);
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    if (workload.size == 0) return absl::InvalidArgumentError("--size must not be 0");
    return std::make_unique<FileClient>(flags_, place.address, workload);
  }

 private:
  absl::Status ServeGrid(const Place& place, const MemoryFile& file) const {
    BlockStop();
    Manager manager(Insecure(ManagerOptions{.local = "http://" + place.address, .log = NullLog()}));
    absl::Status status = kGet.Register(
        manager, [&](const uint64_t& size, TypedStream<Range, NoPayload>& out, RequestContext&) {
          return SendByGrid(file, out, size, flags_.unchecked, Forever);
        });
    status.Update(
        kPut.Register(manager, [&file](TypedStream<uint64_t, Range>& in, RequestContext&) {
          return ReceiveByGrid(file, in, Forever);
        }));
    status.Update(manager.StartListening(place.address).status());
    if (!status.ok()) return status;
    PrintReady(place.address);
    WaitForStop();
    return absl::OkStatus();
  }

  static absl::Status ServeTcp(const Place& place, const MemoryFile& file) {
    ExitOnStop();
    const auto endpoint = ParseEndpoint(place.address);
    if (!endpoint.ok()) return endpoint.status();
    boost::asio::io_context io;
    tcp::acceptor acceptor(io, *endpoint);
    PrintReady(place.address);
    for (;;) {
      tcp::socket socket = acceptor.accept();
      char direction = 0;
      boost::asio::read(socket, boost::asio::buffer(&direction, 1));
      (direction == 'g' ? SendByTcp : ReceiveByTcp)(file, socket, Forever);
    }
  }

  FileFlags flags_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::FileSystem file;
  return grid::bench::Main(file, argc, argv);
}
