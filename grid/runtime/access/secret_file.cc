#include "grid/runtime/access/secret_file.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <iterator>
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

// Whether the line has white space, or is markup with at most a short word, as "[tokens]" and "---" are.
bool LooksLikeText(absl::string_view secret) {
  constexpr absl::string_view kMarkup = "[]{}<>:;/*-`";
  constexpr size_t kLongestWord = 12;
  absl::string_view word =
      secret.substr(std::min(secret.find_first_not_of(kMarkup), secret.size()));
  word = word.substr(0, word.find_last_not_of(kMarkup) + 1);
  if (word.size() < secret.size() && word.size() <= kLongestWord &&
      std::all_of(word.begin(), word.end(), absl::ascii_isalpha))
    return true;
  return std::any_of(secret.begin(), secret.end(), absl::ascii_isspace) ||
         std::any_of(std::begin(kOddSpaces), std::end(kOddSpaces),
                     [&](absl::string_view space) { return absl::StrContains(secret, space); });
}

// Empty: the line is blank, or a comment.
absl::string_view SecretIn(absl::string_view line) {
  for (size_t before = 0; std::exchange(before, line.size()) != line.size();) {
    line = absl::StripAsciiWhitespace(line);
    for (const absl::string_view space : kOddSpaces) {
      line = absl::StripSuffix(absl::StripPrefix(line, space), space);
    }
  }
  return absl::StartsWith(line, "#") ? "" : line;
}

absl::StatusOr<std::vector<std::string>> SecretsIn(const std::string& path,
                                                   const std::string& text) {
  std::vector<std::string> secrets;
  size_t number = 0, first_text = 0;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    for (const absl::string_view part : absl::StrSplit(line, '\r')) {
      const absl::string_view secret = SecretIn(part);
      if (!secret.empty()) secrets.emplace_back(secret);
      if (first_text == 0 && LooksLikeText(secret)) first_text = number;
    }
  }
  // A lone passphrase is valid. Beside other lines, such a line is a heading that strangers can guess.
  if (first_text == 0 || secrets.size() == 1) return secrets;
  return absl::InvalidArgumentError(absl::StrCat(
      path, ":", first_text,
      ": this line has white space or markup, like a heading or a PEM file; write one secret "
      "on each line, and begin comments with #"));
}

}  // namespace

absl::StatusOr<std::shared_ptr<SecretFile>> OpenSecretFile(TokenFileOptions options) {
  using Secrets = std::vector<std::string>;
  options.file = AbsolutePath(options.file);
  const auto load = [path = options.file, may_be_empty = options.may_be_empty](
                        const Secrets*,
                        std::vector<std::string>& warnings) -> absl::StatusOr<Secrets> {
    absl::StatusOr<TextFile> file = ReadTextFile(path, kMaxBytes);
    if (!file.ok()) return file.status();
    absl::StatusOr<Secrets> secrets = SecretsIn(path, file->text);
    const char* const but =
        file->text.contains('#') ? " except for comments, which begin with #" : "";
    OPENSSL_cleanse(file->text.data(), file->text.size());
    if (!secrets.ok() || !secrets->empty()) return secrets;
    if (!may_be_empty) return absl::InvalidArgumentError(absl::StrCat(path, " is empty", but));
    warnings.push_back(absl::StrCat(path, " has no token", but, ", so it admits no caller"));
    return secrets;
  };
  return SecretFile::Open({{options.file}, std::move(options.clock), std::move(options.log)}, load);
}

bool SameSecret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace grid::internal
