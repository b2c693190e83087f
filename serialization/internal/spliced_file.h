// SplicedFile: a range of a file whose pages are held in pipes, so that they can go to a socket without
// entering the process.
//
// The pages are read from the disk, and put into the pipes, by the thread that creates it. After that
// nothing waits for the disk, and the pipes keep their size even if the file shrinks. So a connection
// can always finish a frame that it has begun. Thread-safe.
#ifndef GRID_SERIALIZATION_INTERNAL_SPLICED_FILE_H_
#define GRID_SERIALIZATION_INTERNAL_SPLICED_FILE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "serialization/attachment.h"
#include "serialization/buffer.h"

namespace grid::internal {

// The reading end of a pipe to which nothing more is written.
class FilledPipe {
 public:
  // What a user other than root may ask for.
  static constexpr size_t kCapacity = size_t{1} << 20;
  // For the whole process. Half of the pipe memory that Linux gives a user by default: beyond that,
  // every new pipe of that user is tiny.
  static constexpr int kMostPipes = 32;

  FilledPipe(FilledPipe&& other) noexcept : fd_(std::exchange(other.fd_, -1)), size_(other.size_) {}
  FilledPipe& operator=(FilledPipe&&) = delete;
  ~FilledPipe();

  // As much of the range as fits; less where the file ends. Nothing after any error.
  static std::optional<FilledPipe> OfFile(int fd, uint64_t offset, size_t size);
  // Another pipe with the same pages. Nothing after any error.
  std::optional<FilledPipe> Copy() const;

  int fd() const { return fd_; }
  size_t size() const { return size_; }  // before anything was read

 private:
  explicit FilledPipe(int fd) : fd_(fd) {}
  // `fill` gets the writing end, and returns the bytes that it has written, or -1. Leaves `spare` of
  // kMostPipes to others.
  template <typename Fill>
  static std::optional<FilledPipe> Make(int spare, Fill fill);

  int fd_;
  size_t size_ = 0;
};

class SplicedFile final : public AttachmentOwner {
 public:
  // Smaller ranges are cheaper to copy. Larger ones would take too many of the pipes.
  static constexpr size_t kLeastBytes = size_t{64} << 10, kMostBytes = size_t{8} << 20;

  // Null if the range can't be spliced, for whatever reason. It is shorter where the file ends.
  static std::shared_ptr<const SplicedFile> Of(int fd, uint64_t offset, size_t size);

  size_t size() const { return size_; }
  // Pipes with the bytes in their order, for one reader. Empty if there are none: use Read then.
  std::vector<FilledPipe> Copy() const;
  // The same without a copy, for the last reader.
  std::vector<FilledPipe> Take() const;
  // Moves the bytes into aligned memory, unless they are there already.
  BytesView Read() const;

 private:
  size_t size_ = 0;
  mutable std::mutex mutex_;
  mutable std::vector<FilledPipe> pipes_;  // empty after Take and Read
  mutable Buffer bytes_;
};

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_SPLICED_FILE_H_
