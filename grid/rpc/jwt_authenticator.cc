#include "grid/jwt_authenticator.h"

#include <algorithm>
#include <exception>
#include <initializer_list>
#include <jwt/jwt.hpp>
#include <map>
#include <mutex>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/runtime/access/secret_file.h"
#include "grid/transport/openssl_check.h"

namespace grid {
namespace {

using internal::SecretLines;

// Far more than a token of ours has; what is longer is not looked at.
constexpr size_t kMaxTokenBytes = size_t{8} << 10;
// Names that tokens are kept for: there is one manager, or a few.
constexpr size_t kMaxCached = 64;

absl::Status Refused(std::string_view why) {
  return absl::PermissionDeniedError(absl::StrCat("token: ", std::string(why)));
}

// Three parts of base64url, none of them empty. The library takes bytes outside that alphabet for
// indices into a table, so nothing else may reach it.
bool LooksLikeToken(std::string_view token) {
  if (token.size() > kMaxTokenBytes) return false;
  size_t dots = 0;
  size_t part = 0;
  for (const char c : token) {
    if (c == '.') {
      if (part == 0) return false;
      ++dots;
      part = 0;
      continue;
    }
    const bool known = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                       c == '-' || c == '_';
    if (!known) return false;
    ++part;
  }
  return dots == 2 && part > 0;
}

// A claim that is a number of seconds; nothing where it is missing.
absl::StatusOr<std::optional<int64_t>> Seconds(const nlohmann::json& claims, const char* name) {
  const auto claim = claims.find(name);
  if (claim == claims.end()) return std::nullopt;
  if (!claim->is_number()) return Refused(absl::StrCat(name, " is not a number"));
  // Version 8 of the standard allows fractions; years beyond what 64 bits hold are as good as ever.
  constexpr double kLimit = 1e15;
  return static_cast<int64_t>(std::clamp(claim->get<double>(), -kLimit, kLimit));
}

// The header or the claims, which begin at `begin`. The result is discarded if they are no JSON.
nlohmann::json JsonPart(std::string_view token, size_t begin) {
  const std::string text = jwt::base64_uri_decode(&token[begin], token.find('.', begin) - begin);
  return nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
}

bool IsOneOf(const nlohmann::json& header, const char* name,
             std::initializer_list<const char*> values) {
  const auto field = header.find(name);
  return field != header.end() && field->is_string() &&
         std::any_of(values.begin(), values.end(), [&](const char* value) {
           return absl::EqualsIgnoreCase(field->get<std::string>(), value);
         });
}

// An empty `audience` matches only a token that names none (RFC 7519, 4.1.3).
bool Addresses(const nlohmann::json& claims, const std::string& audience) {
  const auto claim = claims.find("aud");
  if (claim == claims.end() || claim->empty()) return audience.empty();
  if (claim->is_string()) return claim->get<std::string>() == audience;
  return claim->is_array() && std::any_of(claim->begin(), claim->end(), [&](const auto& one) {
           return one.is_string() && one.template get<std::string>() == audience;
         });
}

std::string SubjectIn(const nlohmann::json& claims) {
  for (const char* name : {"sub", "accessKey"}) {
    const auto subject = claims.find(name);
    if (subject != claims.end() && subject->is_string()) return subject->get<std::string>();
  }
  return "";
}

class JwtAuthenticator final : public internal::RevocableAuthenticator {
 public:
  JwtAuthenticator(JwtOptions options, std::shared_ptr<internal::SecretFile> file)
      : options_(std::move(options)),
        file_(std::move(file)),
        fixed_(std::make_shared<const std::vector<std::string>>(options_.secrets)) {}

  absl::StatusOr<std::string> MakeToken(std::string_view local, std::string_view) override {
    const std::string subject = options_.subject.empty() ? std::string(local) : options_.subject;
    const SecretLines secrets = Secrets();
    const WallTime now = options_.clock->WallNow();
    const std::lock_guard lock(mutex_);
    if (const auto it = made_.find(subject); it != made_.end() && now < it->second.until &&
                                             now >= it->second.made &&
                                             it->second.secret == secrets->front()) {
      return it->second.token;
    }
    absl::StatusOr<std::string> token = Make(subject, secrets->front(), now);
    if (!token.ok()) return token;
    if (made_.size() >= kMaxCached) made_.clear();
    made_[subject] = {*token, secrets->front(), now,
                      now + std::chrono::nanoseconds(options_.lifetime) / 2};
    return token;
  }

  absl::Status CheckToken(std::string_view token, std::string_view host) override {
    return Identify(token, host).status();
  }

  absl::StatusOr<CallerIdentity> Identify(std::string_view token, std::string_view host) override {
    if (token.empty()) return Refused("none was sent");
    if (!LooksLikeToken(token)) return Refused("not a JSON Web Token");
    // The signature comes first: nothing that a stranger made is taken apart.
    if (!SignedByUs(token)) return Refused("not signed with a known secret");
    const nlohmann::json header = JsonPart(token, 0), claims = JsonPart(token, token.find('.') + 1);
    if (header.is_discarded() || claims.is_discarded()) return Refused("malformed JSON Web Token");
    absl::Status checked = CheckHeader(header);
    checked.Update(CheckClaims(claims, host));
    if (!checked.ok()) return checked;
    return CallerIdentity{.source = IdentitySource::kJwt, .subject = SubjectIn(claims)};
  }

  std::shared_ptr<internal::SecretFile> file() const override { return file_; }
  bool Knows(std::string_view token) override { return LooksLikeToken(token) && SignedByUs(token); }

 private:
  struct Made {
    std::string token;
    std::string secret;
    WallTime made;
    WallTime until;  // when the next one is made
  };

  const char* Name() const {
    return options_.algorithm == JwtAlgorithm::kHs256 ? "HS256" : "HS512";
  }
  SecretLines Secrets() { return file_ == nullptr ? fixed_ : file_->Content(); }

  absl::StatusOr<std::string> Make(const std::string& subject, const std::string& secret,
                                   WallTime now) const {
    using std::chrono::duration_cast;
    const auto issued = duration_cast<std::chrono::seconds>(now.time_since_epoch());
    try {
      jwt::jwt_object token{jwt::params::algorithm(Name()), jwt::params::secret(secret)};
      token.add_claim("sub", subject);
      token.add_claim("iat", static_cast<int64_t>(issued.count()));
      token.add_claim("exp", static_cast<int64_t>((issued + options_.lifetime).count()));
      if (!options_.audience.empty()) token.add_claim("aud", options_.audience);
      std::error_code ec;
      std::string text = token.signature(ec);
      if (ec)
        return internal::NoOpenSslProvider(absl::StrCat(Name(), " for a token: ", ec.message()));
      return text;
    } catch (const std::exception&) {
      // Names that are no UTF-8, for one.
      return absl::InternalError("making a token: the subject or the audience can't be encoded");
    }
  }

  bool SignedByUs(std::string_view token) {
    const size_t end = token.rfind('.');
    const jwt::string_view data(token.data(), end);
    const std::string_view shown = token.substr(end + 1);
    bool ours = false;
    // All are tried, so that the time does not tell which one it was.
    const SecretLines secrets = Secrets();
    for (const std::string& secret : *secrets) {
      auto [digest, failed] = options_.algorithm == JwtAlgorithm::kHs256
                                  ? jwt::HMACSign<jwt::algo::HS256>::sign(secret, data)
                                  : jwt::HMACSign<jwt::algo::HS512>::sign(secret, data);
      if (failed) continue;
      std::string text = jwt::base64_encode(digest.data(), digest.size());
      text.resize(jwt::base64_uri_encode(text.data(), text.size()));
      if (internal::SameSecret(text, shown)) ours = true;
    }
    return ours;
  }

  absl::Status CheckHeader(const nlohmann::json& header) const {
    if (!IsOneOf(header, "alg", {Name()})) return Refused("alg is not the configured algorithm");
    // Access tokens have a type of their own (RFC 9068).
    if (header.contains("typ") && !IsOneOf(header, "typ", {"JWT", "at+jwt", "application/at+jwt"}))
      return Refused("typ is neither JWT nor at+jwt");
    // What must be understood (RFC 7515, 4.1.11) is nothing that we know.
    return header.contains("crit") ? Refused("crit is not supported") : absl::OkStatus();
  }

  absl::Status CheckClaims(const nlohmann::json& claims, std::string_view host) const {
    if (!claims.is_object()) return Refused("its claims are not a JSON object");
    using std::chrono::duration_cast;
    const int64_t now =
        duration_cast<std::chrono::seconds>(options_.clock->WallNow().time_since_epoch()).count();
    const int64_t leeway = options_.leeway.count();
    const auto expiry = Seconds(claims, "exp");
    if (!expiry.ok()) return expiry.status();
    if (!expiry->has_value()) return Refused("exp is missing: the token would never expire");
    if (now >= **expiry) {
      return Refused(absl::StrCat("exp passed ", now - **expiry,
                                  " s ago; either the token is old, or the clocks differ"));
    }
    for (const char* name : {"nbf", "iat"}) {
      const auto from = Seconds(claims, name);
      if (!from.ok()) return from.status();
      if (from->has_value() && now < **from - leeway) {
        return Refused(absl::StrCat(name, " is ", **from - now, " s ahead: the clocks differ"));
      }
    }
    if (!Addresses(claims, options_.audience)) {
      return Refused(options_.audience.empty()
                         ? "it has an aud, but this node has no audience; if the token is meant "
                           "for this node, set --jwt-audience (JwtOptions::audience)"
                         : absl::StrCat("aud is not ", options_.audience));
    }
    if (host.empty() || !options_.check_subject) return absl::OkStatus();
    for (const char* name : {"sub", "accessKey"}) {
      const auto subject = claims.find(name);
      if (subject == claims.end() || !subject->is_string()) continue;
      if (IsSubject(subject->get<std::string>(), host)) return absl::OkStatus();
    }
    return Refused("sub is not the host that connects");
  }

  bool IsSubject(const std::string& subject, std::string_view host) const {
    const std::vector<std::string>& others = options_.subjects;
    return NormalName(subject) == NormalName(host) ||
           std::find(others.begin(), others.end(), subject) != others.end();
  }

  const JwtOptions options_;
  const std::shared_ptr<internal::SecretFile> file_;  // null: fixed_
  const SecretLines fixed_;
  std::mutex mutex_;
  std::map<std::string, Made> made_ ABSL_GUARDED_BY(mutex_);  // by subject
};

absl::Status Wrong(std::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("JwtOptions::", std::string(what)));
}

}  // namespace

absl::StatusOr<std::shared_ptr<Authenticator>> MakeJwtAuthenticator(JwtOptions options) {
  if (options.clock == nullptr) options.clock = RealClock();
  if (options.secrets.empty() == options.secret_file.empty()) {
    return Wrong("secrets or secret_file: exactly one of them is needed");
  }
  for (const std::string& secret : options.secrets) {
    if (secret.empty()) return Wrong("secrets must not be empty");
  }
  // Bounds that keep sums of seconds far from overflow.
  constexpr auto kMost = std::chrono::hours(24 * 365 * 100);
  if (options.lifetime < std::chrono::seconds(1) || options.lifetime > kMost) {
    return Wrong("lifetime must be a second to a hundred years");
  }
  if (options.leeway < std::chrono::seconds(0) || options.leeway > kMost) {
    return Wrong("leeway must be zero to a hundred years");
  }
  std::shared_ptr<internal::SecretFile> file;
  if (!options.secret_file.empty()) {
    auto opened = internal::OpenSecretFile({options.secret_file, options.clock, options.log});
    if (!opened.ok()) {
      return absl::Status(opened.status().code(),
                          absl::StrCat("JwtOptions::secret_file: ", opened.status().message()));
    }
    file = *std::move(opened);
  }
  internal::KeepOpenSslAtExit();
  return std::make_shared<JwtAuthenticator>(std::move(options), std::move(file));
}

}  // namespace grid
