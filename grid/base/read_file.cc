#include "grid/base/read_file.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/base/text_file.h"

namespace grid::internal {
namespace {

constexpr size_t kMaxSecretBytes = 4096;
constexpr size_t kFirstPart = size_t{64} << 10;

}  // namespace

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
