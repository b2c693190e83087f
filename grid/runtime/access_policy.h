// AccessPolicy: checked access rules, in a form that is quick to match. Immutable; any thread.
#ifndef GRID_GRID_RUNTIME_ACCESS_POLICY_H_
#define GRID_GRID_RUNTIME_ACCESS_POLICY_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "grid/authorization.h"

namespace grid::internal {

class AccessPolicy {
 public:
  // kInvalidArgument says what is wrong with the rule.
  absl::Status Add(const AccessRule& rule);
  // OK or kPermissionDenied.
  absl::Status Check(const Caller& caller, const CallRoute& route) const;

 private:
  struct Rule {
    bool deny = false;
    uint32_t actions = 0;             // one bit for each CallAction
    std::vector<std::string> target;  // its segments
  };
  using Rules = absl::flat_hash_map<std::string, std::vector<Rule>>;

  // Subjects have tables of their own, so that no subject can pass for a role or a member.
  Rules by_role_, by_member_, by_certificate_, by_jwt_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_POLICY_H_
