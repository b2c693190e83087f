// CallerIdentity: what the handshake of a connection has proven about the process at its other end.
//
//   const CallerIdentity& who = context.caller().identity;
//   if (who.source == IdentitySource::kCertificate && who.subject == "CN=backup") ...
//
// It is established once for each connection. Caller::host, in contrast, is a name that the process
// has chosen. Plain values, any thread.
#ifndef GRID_HANDLERS_IDENTITY_H_
#define GRID_HANDLERS_IDENTITY_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace grid {

// The strongest credential that the process has presented; in ascending order.
enum class IdentitySource : uint8_t { kNone, kSharedToken, kJwt, kCertificate };

enum class CallerRole : uint8_t {
  kClient,    // has connected as a client
  kOperator,  // the same, with the credentials of an operator or of a member
  kMember,    // has connected under the name of a peer, with the credentials of a member
};

struct CallerIdentity {
  IdentitySource source = IdentitySource::kNone;
  CallerRole role = CallerRole::kClient;
  // The subject of the certificate ("CN=alice,O=Example", RFC 2253) or of the JWT. Empty for the
  // other sources, which prove no name.
  std::string subject = {};
  // Those of the certificate, sorted: "dns:billing.example.com", "email:ann@example.com",
  // "uri:spiffe://example.com/billing". Host names are in lower case.
  std::vector<std::string> alternative_names = {};
  // The subject of a JWT that was presented beside a certificate. Only `deny` rules match it.
  std::string jwt_subject = {};

  bool operator==(const CallerIdentity&) const = default;
};

// "none", "shared-token", "jwt", "certificate".
std::string_view IdentitySourceName(IdentitySource source);
// "client", "operator", "member".
std::string_view CallerRoleName(CallerRole role);

}  // namespace grid

#endif  // GRID_HANDLERS_IDENTITY_H_
