// Authority: a certificate authority in a folder, which issues the certificates of one cluster.
//
//   absl::StatusOr<Authority> authority = Authority::Open("certs");   // ca.pem and ca.key
//   authority->Issue({.file = "client-alice", .common_name = "alice"});
//
// Keys are ECDSA P-256, unencrypted, and readable by their owner only. Errors name the file.
#ifndef GRID_TOOLS_GRIDCTL_AUTHORITY_H_
#define GRID_TOOLS_GRIDCTL_AUTHORITY_H_

#include <openssl/types.h>

#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "handlers/identity.h"

namespace grid::tools {

struct CertificateOrder {
  std::string file = {};  // without ".pem" and ".key"
  std::string common_name = {};
  std::vector<std::string> hosts = {};  // DNS names and IP addresses; with any, it is a member's
  bool for_operator = false;
  int days = 365;
};

// What the certificate in this file proves for a client.
absl::StatusOr<CallerIdentity> ReadIdentity(const std::filesystem::path& path);
// The DNS names and IP addresses of the certificate in this file; none if it can't be read.
std::vector<std::string> HostsOf(const std::filesystem::path& path);

class Authority {
 public:
  // Makes the folder, and an authority that is valid for ten years, unless they exist.
  static absl::StatusOr<Authority> Open(const std::filesystem::path& folder);

  bool is_new() const { return is_new_; }
  // Writes the certificate, and a key unless there is one. So a renewal replaces a single file, and
  // a running node never sees a certificate that does not fit its key.
  absl::Status Issue(const CertificateOrder& order) const;
  // Changes only the serial number and the validity of a certificate, so it needs no key. False if
  // another authority has issued it.
  absl::StatusOr<bool> Renew(const std::filesystem::path& path, int days) const;

 private:
  explicit Authority(std::filesystem::path folder) : folder_(std::move(folder)) {}

  std::filesystem::path folder_;
  std::shared_ptr<EVP_PKEY> key_;
  std::shared_ptr<X509> certificate_;
  bool is_new_ = false;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_AUTHORITY_H_
