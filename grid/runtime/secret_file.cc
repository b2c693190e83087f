#include "grid/runtime/secret_file.h"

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

absl::StatusOr<std::vector<std::string>> SecretsIn(const std::string& path, const std::string& text,
                                                   LogSink& log) {
  std::vector<std::string> secrets;
  size_t number = 0;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    for (const absl::string_view part : absl::StrSplit(line, '\r')) {
      const absl::string_view secret = SecretIn(part);
      if (!secret.empty()) secrets.emplace_back(secret);
      if (!absl::StartsWith(secret, "#")) continue;
      // Files of earlier releases may have such a token, so it can't be a comment.
      log.Log(LogLevel::kWarning,
              absl::StrCat(path, ":", number,
                           ": this line is a valid token although it begins with #; to retire it, "
                           "delete it or put a space after the #"));
    }
  }
  if (secrets.empty()) return absl::InvalidArgumentError(absl::StrCat(path, " is empty"));
  return secrets;
}

}  // namespace

absl::StatusOr<std::unique_ptr<SecretFile>> OpenSecretFile(TokenFileOptions options) {
  const std::shared_ptr<LogSink> log = GuardedLog(std::move(options.log));
  return SecretFile::Open({options.file, kMaxBytes, std::move(options.clock), log},
                          [path = options.file, log](std::string& text) {
                            auto secrets = SecretsIn(path, text, *log);
                            OPENSSL_cleanse(text.data(), text.size());
                            return secrets;
                          });
}

bool SameSecret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace grid::internal
