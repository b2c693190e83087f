#include "grid/base/read_file.h"

#include <algorithm>
#include <fstream>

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
  std::string content;
  while (file && content.size() <= limit) {
    const size_t begin = content.size();
    content.resize(std::min(std::max(kFirstPart, 2 * begin), limit + 1));
    file.read(content.data() + begin, static_cast<std::streamsize>(content.size() - begin));
    content.resize(begin + static_cast<size_t>(file.gcount()));
  }
  if (file.bad()) return absl::UnavailableError(absl::StrCat("can't read ", path));
  if (content.size() > limit) {
    return absl::InvalidArgumentError(absl::StrCat(path, " has more than ", limit, " bytes"));
  }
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
