#include "grid/internal/secret_file.h"

#include <openssl/crypto.h>

#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace grid::internal {
namespace {

constexpr size_t kMaxBytes = size_t{64} << 10;
constexpr auto kLookEvery = std::chrono::seconds(1);

// What is copied along unseen from web pages and word processors: no-break and zero-width spaces.
constexpr absl::string_view kOddSpaces[] = {"\u00A0", "\u202F", "\u200B", "\uFEFF"};

// Empty: the line is blank, or a comment.
absl::string_view SecretIn(absl::string_view line) {
  for (size_t before = 0; std::exchange(before, line.size()) != line.size();) {
    line = absl::StripAsciiWhitespace(line);
    for (const absl::string_view space : kOddSpaces) {
      line = absl::StripSuffix(absl::StripPrefix(line, space), space);
    }
  }
  return line == "#" || absl::StartsWith(line, "# ") ? "" : line;
}

}  // namespace

SecretFile::SecretFile(TokenFileOptions options) : options_(std::move(options)) {}

absl::StatusOr<std::unique_ptr<SecretFile>> SecretFile::Open(TokenFileOptions options) {
  if (options.clock == nullptr) options.clock = RealClock();
  if (options.log == nullptr) options.log = NullLog();
  auto file = std::unique_ptr<SecretFile>(new SecretFile(std::move(options)));
  absl::StatusOr<Content> content = file->Read();
  if (!content.ok()) return content.status();
  const std::lock_guard lock(file->mutex_);
  file->content_ = *std::move(content);
  file->next_look_ = file->options_.clock->Now() + kLookEvery;
  return file;
}

SecretLines SecretFile::Lines() {
  const std::lock_guard lock(mutex_);
  if (options_.clock->Now() >= next_look_) Refresh();
  return content_.lines;
}

void SecretFile::Refresh() {
  next_look_ = options_.clock->Now() + kLookEvery;
  absl::StatusOr<FileVersion> version = LookAtFile(options_.file);
  if (version.ok() && *version == content_.version) {
    warned_.clear();
    return;
  }
  absl::StatusOr<Content> content = version.ok() ? Read() : version.status();
  if (content.ok()) {
    content_ = *std::move(content);
    warned_.clear();
    return;
  }
  const std::string warning =
      absl::StrCat(content.status().message(), "; its previous content stays in use");
  if (warning == warned_) return;
  warned_ = warning;
  options_.log->Log(LogLevel::kWarning, warning);
}

absl::StatusOr<SecretFile::Content> SecretFile::Read() const {
  absl::StatusOr<TextFile> file = ReadTextFile(options_.file, kMaxBytes);
  if (!file.ok()) return file.status();
  auto lines = std::make_shared<std::vector<std::string>>();
  for (const absl::string_view line : absl::StrSplit(file->text, absl::ByAnyChar("\r\n"))) {
    const absl::string_view secret = SecretIn(line);
    if (!secret.empty()) lines->emplace_back(secret.data(), secret.size());
  }
  OPENSSL_cleanse(file->text.data(), file->text.size());
  if (lines->empty()) return absl::InvalidArgumentError(absl::StrCat(options_.file, " is empty"));
  return Content{file->version, std::move(lines)};
}

bool SameSecret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace grid::internal
