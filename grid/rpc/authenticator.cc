#include "grid/authenticator.h"

#include <utility>

#include "grid/runtime/access/secret_file.h"

namespace grid {
namespace {

// All are compared, so that the time does not tell which one it was.
absl::Status CheckAgainst(const std::vector<std::string>& tokens, std::string_view token) {
  bool known = false;
  for (const std::string& candidate : tokens) {
    if (internal::SameSecret(candidate, token)) known = true;
  }
  if (known) return absl::OkStatus();
  return absl::PermissionDeniedError(token.empty() ? "no token"
                                                   : "the token differs from this node's");
}

class StaticAuthenticator final : public Authenticator {
 public:
  explicit StaticAuthenticator(std::vector<std::string> tokens) : tokens_(std::move(tokens)) {}

  absl::StatusOr<std::string> MakeToken(std::string_view, std::string_view) override {
    return tokens_.empty() ? std::string() : tokens_[0];
  }
  absl::Status CheckToken(std::string_view token, std::string_view) override {
    return is_open() ? absl::OkStatus() : CheckAgainst(tokens_, token);
  }
  absl::StatusOr<CallerIdentity> Identify(std::string_view token, std::string_view host) override {
    return is_open() ? CallerIdentity() : Authenticator::Identify(token, host);
  }
  const std::vector<std::string>& tokens() const { return tokens_; }
  bool is_open() const { return tokens_.empty() || tokens_[0].empty(); }

 private:
  const std::vector<std::string> tokens_;
};

class FileAuthenticator final : public internal::RevocableAuthenticator {
 public:
  explicit FileAuthenticator(std::shared_ptr<internal::SecretFile> file) : file_(std::move(file)) {}

  absl::StatusOr<std::string> MakeToken(std::string_view, std::string_view) override {
    const internal::SecretLines tokens = file_->Content();
    if (tokens->empty()) return absl::FailedPreconditionError("the token file has no token");
    return tokens->front();
  }
  absl::Status CheckToken(std::string_view token, std::string_view) override {
    return CheckAgainst(*file_->Content(), token);
  }
  std::shared_ptr<internal::SecretFile> file() const override { return file_; }
  bool Knows(std::string_view token) override { return CheckToken(token, {}).ok(); }

 private:
  const std::shared_ptr<internal::SecretFile> file_;
};

}  // namespace

bool internal::AcceptsNoToken(const Authenticator* authenticator) {
  const auto* const fixed = dynamic_cast<const StaticAuthenticator*>(authenticator);
  return fixed != nullptr && (fixed->is_open() || CheckAgainst(fixed->tokens(), "").ok());
}

bool internal::SendsNoToken(const Authenticator* authenticator) {
  const auto* const fixed = dynamic_cast<const StaticAuthenticator*>(authenticator);
  return fixed != nullptr && fixed->is_open();
}

absl::StatusOr<CallerIdentity> Authenticator::Identify(std::string_view token,
                                                       std::string_view host) {
  if (absl::Status checked = CheckToken(token, host); !checked.ok()) return checked;
  return CallerIdentity{token.empty() ? IdentitySource::kNone : IdentitySource::kSharedToken};
}

std::shared_ptr<Authenticator> MakeStaticAuthenticator(std::vector<std::string> tokens) {
  return std::make_shared<StaticAuthenticator>(std::move(tokens));
}

absl::StatusOr<std::shared_ptr<Authenticator>> MakeFileAuthenticator(TokenFileOptions options) {
  auto file = internal::OpenSecretFile(std::move(options));
  if (!file.ok()) return file.status();
  return std::make_shared<FileAuthenticator>(*std::move(file));
}

}  // namespace grid
