// The entries of NodeOptions::members that stand for many members:
//
//   dns://NAME:PORT   srv://NAME   kubernetes://NAMESPACE/SERVICE[:PORT]   consul[s]://HOST:PORT/SERVICE
#ifndef GRID_GRID_DISCOVERY_INTERNAL_SEEDS_H_
#define GRID_GRID_DISCOVERY_INTERNAL_SEEDS_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace grid::internal {

struct DiscoverySeed {
  enum class Kind { kDns, kSrv, kKubernetes, kConsul };

  Kind kind = Kind::kDns;
  std::string name = {};   // the DNS name as it was written, or the service
  std::string place = {};  // the namespace, or the URL of the Consul agent
  std::string port = {};   // a number; for Kubernetes also the name of a port, or empty
};

bool IsDiscoverySeed(std::string_view text);
// A member's name is read as dns://. kInvalidArgument says what is wrong.
absl::StatusOr<DiscoverySeed> ParseDiscoverySeed(const std::string& text);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_SEEDS_H_
