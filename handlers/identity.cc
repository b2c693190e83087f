#include "handlers/identity.h"

#include <cstddef>

namespace grid {

std::string_view IdentitySourceName(IdentitySource source) {
  constexpr std::string_view kNames[] = {"none", "shared-token", "jwt", "certificate"};
  return kNames[static_cast<size_t>(source)];
}

std::string_view CallerRoleName(CallerRole role) {
  constexpr std::string_view kNames[] = {"client", "operator", "member"};
  return kNames[static_cast<size_t>(role)];
}

}  // namespace grid
