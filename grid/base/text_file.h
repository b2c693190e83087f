// Reads the files that options name, such as tokens, certificates and settings. ReadTextFile also
// returns the file's version, by which a later change is noticed.
//
//   absl::StatusOr<TextFile> file = ReadTextFile(path, 64 << 10);
//   ... LookAtFile(path) != file->version ...         // it has been written or replaced
#ifndef GRID_GRID_BASE_TEXT_FILE_H_
#define GRID_GRID_BASE_TEXT_FILE_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace grid::internal {

// Differs where the file is another one, or has been written to.
struct FileVersion {
  uint64_t device = 0, inode = 0, size = 0;
  int64_t modified_s = 0, modified_ns = 0;
  bool operator==(const FileVersion&) const = default;
};

struct TextFile {
  FileVersion version;
  std::string text;  // without a byte order mark
};

// Errors name the file. kNotFound: there is none; kInvalidArgument: it is no regular file, larger
// than `max_bytes` or in UTF-16.
absl::StatusOr<TextFile> ReadTextFile(const std::string& path, size_t max_bytes);
absl::StatusOr<FileVersion> LookAtFile(const std::string& path);

// For a path that is opened again later, when the working directory may be another. Links and dots stay,
// so that the system resolves them at each use. An empty path stays empty.
std::string AbsolutePath(const std::string& path);

// Takes the byte order mark off `text`, which was read from `path`. kInvalidArgument: UTF-16.
absl::Status MakePlainText(const std::string& path, std::string* text);

// Reads a file, a pipe or a terminal to its end, byte for byte. Errors name it; kInvalidArgument:
// it has more than `limit` bytes.
absl::StatusOr<std::string> ReadFile(const std::string& path, size_t limit);

// Reads a password of at most 4 KiB from a file or a pipe, without white space at its end.
// kInvalidArgument names the file and `option`.
absl::StatusOr<std::string> ReadSecret(const char* option, const std::string& path);

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_TEXT_FILE_H_
