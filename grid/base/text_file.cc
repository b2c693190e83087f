#include "grid/base/text_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

constexpr std::string_view kUtf8Mark = "\xEF\xBB\xBF";
constexpr std::string_view kUtf16Marks[] = {"\xFF\xFE", "\xFE\xFF"};
constexpr size_t kMaxSecretBytes = 4096;
constexpr size_t kFirstPart = size_t{64} << 10;

absl::Status ReadError(const std::string& path, int error) {
  std::string text =
      absl::StrCat("can't read ", path, ": ", std::generic_category().message(error));
  if (std::error_code ignored; error == ENOENT && !path.starts_with('/'))
    absl::StrAppend(&text, " in the working directory ",
                    std::filesystem::current_path(ignored).string());
  return error == ENOENT ? absl::NotFoundError(text) : absl::UnavailableError(text);
}

FileVersion VersionOf(const struct stat& status) {
  return {status.st_dev, status.st_ino, static_cast<uint64_t>(status.st_size),
          status.st_mtim.tv_sec, status.st_mtim.tv_nsec};
}

}  // namespace

absl::StatusOr<FileVersion> LookAtFile(const std::string& path) {
  struct stat status = {};
  if (::stat(path.c_str(), &status) != 0) return ReadError(path, errno);
  return VersionOf(status);
}

std::string AbsolutePath(const std::string& path) {
  std::error_code error;
  const std::filesystem::path directory = std::filesystem::current_path(error);
  // Keep the path relative below a folder that is closed to this user, where no absolute path works.
  const bool reachable = !error && std::filesystem::exists(directory, error);
  return reachable && !path.empty() ? (directory / path).string() : path;
}

absl::StatusOr<TextFile> ReadTextFile(const std::string& path, size_t max_bytes) {
  // Not to be stopped by a pipe that nobody writes to.
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return ReadError(path, errno);
  const absl::Cleanup close = [fd] { ::close(fd); };
  // Before reading: what is written meanwhile is seen as a change the next time.
  struct stat status = {};
  if (::fstat(fd, &status) != 0) return ReadError(path, errno);
  if (!S_ISREG(status.st_mode)) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is not a regular file"));
  }
  TextFile file{VersionOf(status), {}};
  // A byte more than it has, to find its end; some files of the kernel's don't tell their size.
  file.text.resize(std::min(std::max<size_t>(file.version.size, 4095), max_bytes) + 1);
  size_t size = 0;
  while (size < file.text.size()) {
    const ssize_t got = ::read(fd, file.text.data() + size, file.text.size() - size);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return ReadError(path, errno);
    if (got == 0) break;
    size += static_cast<size_t>(got);
    if (size == file.text.size()) file.text.resize(std::min(2 * size, max_bytes + 1));
  }
  if (size > max_bytes) {
    return absl::InvalidArgumentError(absl::StrCat(path, " has more than ", max_bytes, " bytes"));
  }
  file.text.resize(size);
  if (absl::Status plain = MakePlainText(path, &file.text); !plain.ok()) return plain;
  return file;
}

absl::Status MakePlainText(const std::string& path, std::string* text) {
  const auto begins = [&](std::string_view mark) { return text->starts_with(mark); };
  if (std::any_of(std::begin(kUtf16Marks), std::end(kUtf16Marks), begins)) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is text in UTF-16; save it as UTF-8"));
  }
  if (begins(kUtf8Mark)) text->erase(0, kUtf8Mark.size());
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadFile(const std::string& path, size_t limit) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return absl::NotFoundError(absl::StrCat("can't open ", path));
  const auto too_large = [&] {
    return absl::InvalidArgumentError(absl::StrCat(path, " has more than ", limit, " bytes"));
  };
  std::error_code unknown;
  const uintmax_t size = std::filesystem::file_size(path, unknown);
  if (!unknown && size > limit) return too_large();
  const size_t first_part = unknown || size == 0 ? kFirstPart : static_cast<size_t>(size);
  std::string content;
  // Peek before growing, because one more byte would double the capacity.
  while (file.peek() != std::ifstream::traits_type::eof()) {
    const size_t begin = content.size();
    if (begin == limit) return too_large();
    content.resize(std::min(std::max(first_part, 2 * begin), limit));
    file.read(content.data() + begin, static_cast<std::streamsize>(content.size() - begin));
    content.resize(begin + static_cast<size_t>(file.gcount()));
  }
  if (file.bad()) return absl::UnavailableError(absl::StrCat("can't read ", path));
  return content;
}

absl::StatusOr<std::string> ReadSecret(const char* option, const std::string& path) {
  absl::StatusOr<std::string> text = ReadFile(path, kMaxSecretBytes);
  const absl::Status read = text.ok() ? MakePlainText(path, &*text) : text.status();
  if (!read.ok()) return absl::InvalidArgumentError(absl::StrCat(option, ": ", read.message()));
  const absl::string_view secret = absl::StripTrailingAsciiWhitespace(*text);
  if (secret.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(option, ": ", path, " is empty"));
  }
  return std::string(secret);
}

}  // namespace grid::internal
