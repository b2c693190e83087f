#include "grid/node/access_options.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/authenticator.h"
#include "grid/base/env_file.h"
#include "grid/base/text_file.h"
#include "grid/jwt_authenticator.h"
#include "grid/runtime/access/access_rules.h"

namespace grid::internal {
namespace {

absl::Status Invalid(const char* option, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat("NodeOptions::", option, ": ", why));
}

enum class IfEmpty { kFail, kAdmitNone };

absl::Status ReadTokens(const char* option, const std::string& file, IfEmpty if_empty,
                        const ManagerOptions& manager, std::shared_ptr<Authenticator>* tokens) {
  if (file.empty()) return absl::OkStatus();
  auto made =
      MakeFileAuthenticator({file, manager.clock, manager.log, if_empty == IfEmpty::kAdmitNone});
  if (!made.ok()) return Invalid(option, made.status().message());
  *tokens = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetJwt(const NodeOptions& options, ManagerOptions* manager) {
  if (options.jwt_secret_file.empty()) {
    if (options.jwt_audience.empty()) return absl::OkStatus();
    return Invalid("jwt_audience", "needs NodeOptions::jwt_secret_file");
  }
  if (!options.token_file.empty()) {
    return Invalid("jwt_secret_file", "can't be set together with NodeOptions::token_file");
  }
  auto made = MakeJwtAuthenticator({.secret_file = options.jwt_secret_file,
                                    .audience = options.jwt_audience,
                                    .clock = manager->clock,
                                    .log = manager->log});
  if (!made.ok()) {
    return Invalid("jwt_secret_file",
                   absl::StripPrefix(made.status().message(), "JwtOptions::secret_file: "));
  }
  manager->authenticator = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetMinioTokens(const NodeOptions& options, ManagerOptions* manager) {
  const std::string& path = options.minio_credentials;
  if (path.empty()) return absl::OkStatus();
  if (!options.token_file.empty() || !options.jwt_secret_file.empty()) {
    return Invalid(
        "minio_credentials",
        "can't be set together with NodeOptions::token_file or NodeOptions::jwt_secret_file");
  }
  const absl::StatusOr<TextFile> file = ReadTextFile(path, 64 << 10);
  if (!file.ok()) return Invalid("minio_credentials", file.status().message());
  // MinIO's own environment file has other settings too, in any syntax that a shell takes.
  EnvFile::Settings found;
  for (const absl::string_view line : absl::StrSplit(file->text, absl::ByAnyChar("\r\n"))) {
    // The parser's errors are not shown, because they quote the line.
    const absl::StatusOr<EnvFile> parsed = EnvFile::Parse(path, std::string(line), "MINIO_ROOT_");
    if (!parsed.ok()) continue;
    for (const auto& [name, value] : parsed->settings())
      found[name] = value;  // the last one counts
  }
  for (const char* name : {"MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"}) {
    if (!found[name].empty()) continue;
    return Invalid("minio_credentials",
                   absl::StrCat(path, " has no line ", name, "=VALUE, or its quotes don't match"));
  }
  const std::string& user = found["MINIO_ROOT_USER"];
  auto made = MakeJwtAuthenticator({.secrets = {found["MINIO_ROOT_PASSWORD"]},
                                    .subject = user,
                                    .subjects = {user},
                                    .clock = manager->clock,
                                    .log = manager->log});
  if (!made.ok()) return Invalid("minio_credentials", made.status().message());
  manager->authenticator = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetMutualTls(const NodeOptions& options, TlsFiles* tls) {
  // YAML has several words for each.
  const std::string mode = absl::AsciiStrToLower(options.mutual_tls);
  if (mode.empty() || mode == "off" || mode == "false" || mode == "no") return absl::OkStatus();
  if (mode != "on" && mode != "true" && mode != "yes" && mode != "proxy") {
    return Invalid("mutual_tls", "must be on, off or proxy");
  }
  if (tls->certificate_file.empty() || tls->ca_file.empty()) {
    return Invalid("mutual_tls",
                   "needs NodeOptions::tls_cert, NodeOptions::tls_key and NodeOptions::tls_ca");
  }
  tls->require_client_certificate = true;
  if (mode == "proxy") tls->allow_any_member_certificate = true;
  return absl::OkStatus();
}

absl::Status AddRules(const NodeOptions& options, ManagerOptions* manager) {
  if (options.access_rules.empty()) return absl::OkStatus();
  // The program's own authenticators and networks may prove anything.
  const ManagerOptions& own = options.manager;
  const AccessPolicy::Provable provable{
      .certificates = manager->tls.require_client_certificate || own.network != nullptr,
      .jwts = !options.jwt_secret_file.empty() || !options.minio_credentials.empty() ||
              own.authenticator != nullptr || own.client_authenticator != nullptr ||
              own.operator_authenticator != nullptr};
  auto rules = OpenRuleFile({options.access_rules, manager->clock, manager->log}, provable);
  if (!rules.ok()) return Invalid("access_rules", rules.status().message());
  if (!options.client && manager->authenticator == nullptr && manager->token.empty() &&
      !manager->tls.require_client_certificate) {
    rules->warnings.emplace_back(
        "there are access rules but neither a token nor mutual TLS, so any caller can get the "
        "rights of a member by using its name");
  }
  // Last, so that the program's interceptors can observe a denial.
  manager->server_interceptors.emplace_back(*std::move(rules));
  return absl::OkStatus();
}

}  // namespace

absl::Status SetAccessOptions(const NodeOptions& options, ManagerOptions* manager) {
  if (!options.allowed_origins.empty()) manager->allowed_origins = options.allowed_origins;
  absl::Status status = ReadTokens("token_file", options.token_file, IfEmpty::kFail, *manager,
                                   &manager->authenticator);
  status.Update(SetJwt(options, manager));
  status.Update(SetMinioTokens(options, manager));
  status.Update(ReadTokens("client_token_file", options.client_token_file, IfEmpty::kAdmitNone,
                           *manager, &manager->client_authenticator));
  status.Update(ReadTokens("operator_token_file", options.operator_token_file, IfEmpty::kAdmitNone,
                           *manager, &manager->operator_authenticator));
  status.Update(SetMutualTls(options, &manager->tls));
  status.Update(AddRules(options, manager));
  return status;
}

}  // namespace grid::internal
