// One replica of the block device: serves an existing file until SIGTERM.
//
//   disk_server http://127.0.0.1:7701 disk1.img
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <iostream>
#include <memory>

#include "grid/manager.h"
#include "grid/serve.h"
#include "tools/examples/block_device/protocol.h"

namespace block_device {
namespace {

struct Disk {
  absl::Status Check(Range range) const {
    if (range.offset <= size && range.size <= std::min(kRegionBytes, size - range.offset)) {
      return absl::OkStatus();
    }
    return absl::OutOfRangeError("the range exceeds the disk, or the size of a region");
  }

  absl::StatusOr<Block> Read(Range range) const {
    if (absl::Status valid = Check(range); !valid.ok()) return valid;
    const auto bytes = grid::Attachment::OfFile(fd, range.offset, range.size);
    if (!bytes.ok()) return bytes.status();
    if (bytes->size() != range.size) return absl::DataLossError("the file has shrunk");
    return Block{range, *bytes};
  }

  absl::Status Apply(const Change& change) const {
    const Range range = change.value.range;
    if (absl::Status valid = Check(range); !valid.ok()) return valid;
    const auto status = [](int result, const char* function) {
      return result == 0 ? absl::OkStatus() : absl::ErrnoToStatus(errno, function);
    };
    switch (change.value.kind) {
      case Operation::kNoOp:
        return absl::OkStatus();
      case Operation::kWrite:
        return Write(range, change.attachment);
      case Operation::kTrim:
        return status(
            fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, range.offset, range.size),
            "fallocate");
      case Operation::kFlush:
        return flush_error->Run([&] { return status(fdatasync(fd), "fdatasync"); });
      case Operation::kClearFlushError:
        flush_error->Clear();
        return absl::OkStatus();
      default:
        return absl::InvalidArgumentError("unknown kind of operation");
    }
  }

  absl::Status Write(Range range, const grid::Attachment& bytes) const {
    if (bytes.size() != range.size)
      return absl::InvalidArgumentError("the bytes do not fit the range");
    for (uint64_t done = 0; done < range.size;) {
      const ssize_t written =
          pwrite(fd, bytes.data() + done, range.size - done, range.offset + done);
      if (written < 0) return absl::ErrnoToStatus(errno, "pwrite");
      done += written;
    }
    return absl::OkStatus();
  }

  absl::Status Scan(Range range, decltype(kScan)::HandlerStream& stream) const {
    constexpr uint64_t kBlockBytes = 256 << 10;
    absl::Status status = Check(range);
    for (uint64_t done = 0; status.ok() && done < range.size; done += kBlockBytes) {
      const auto block = Read({range.offset + done, std::min(kBlockBytes, range.size - done)});
      status = block.ok() ? stream.WriteBlocking(*block) : block.status();
    }
    return status;
  }

  int fd;
  uint64_t size;
  std::shared_ptr<FlushError> flush_error = std::make_shared<FlushError>();
};

absl::Status ServeDisk(const char* url, const char* file, const grid::TlsFiles& tls) {
  const int fd = open(file, O_RDWR | O_CLOEXEC);
  const off_t size = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
  if (size < 0) return absl::ErrnoToStatus(errno, file);
  const Disk disk{fd, static_cast<uint64_t>(size)};

  grid::Manager manager({.local = url, .tls = tls});
  absl::Status status =
      kSize.Register(manager, [disk](const grid::NoPayload&) { return disk.size; });
  status.Update(kRead.Register(manager, [disk](const Range& range) { return disk.Read(range); }));
  status.Update(
      kChange.Register(manager, [disk](const Change& change) { return disk.Apply(change); }));
  const auto scan = [disk](const Range& range, decltype(kScan)::HandlerStream& stream,
                           grid::RequestContext&) { return disk.Scan(range, stream); };
  status.Update(kScan.Register(manager, scan));
  return status.ok() ? grid::Serve(manager) : status;
}

}  // namespace
}  // namespace block_device

int main(int argc, char** argv) {
  if (argc != 3 && argc != 6) {
    std::cerr << "usage: disk_server URL FILE [CERTIFICATE KEY CA]\n";
    return 2;
  }
  grid::TlsFiles tls;
  if (argc == 6) {
    tls = {.certificate_file = argv[3],
           .key_file = argv[4],
           .ca_file = argv[5],
           .require_client_certificate = true};
  }
  const absl::Status status = block_device::ServeDisk(argv[1], argv[2], tls);
  if (!status.ok()) std::cerr << "disk_server: " << status.message() << "\n";
  return status.ok() ? 0 : 1;
}
