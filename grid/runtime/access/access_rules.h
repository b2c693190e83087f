// Access rules as text and as an interceptor: the implementation of grid/authorization.h.
#ifndef GRID_GRID_RUNTIME_ACCESS_ACCESS_RULES_H_
#define GRID_GRID_RUNTIME_ACCESS_ACCESS_RULES_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/authorization.h"
#include "grid/base/watched_file.h"
#include "grid/runtime/access/access_policy.h"

namespace grid::internal {

inline constexpr size_t kMaxRuleFileBytes = size_t{1} << 20;

struct ParsedRules {
  std::vector<AccessRule> rules;
  AccessPolicy policy;                // its rules are numbered by their lines
  std::vector<std::string> warnings;  // "FILE:LINE: ..."
};
// As ParseAccessRules.
absl::StatusOr<ParsedRules> ParseRuleText(const std::string& file, std::string_view text,
                                          AccessPolicy::Provable provable = {});

// The interceptor that applies rules. A manager recognises it by its type, to watch its file and to
// apply changes to open streams.
struct Authorizer {
  absl::Status Check(const Caller& caller, const CallRoute& route) const {
    return file != nullptr ? file->Content()->Check(caller, route) : fixed->Check(caller, route);
  }
  AccessPolicy::Warnings UnknownNames(const HandlerTable& handlers) const {
    return file != nullptr ? file->Content()->UnknownNames(handlers)
                           : fixed->UnknownNames(handlers);
  }
  // Also lets a caller query the schema of a handler that it may call.
  absl::Status operator()(InterceptedCall& call) const;

  // One of them is null.
  std::shared_ptr<const AccessPolicy> fixed = nullptr;
  std::shared_ptr<WatchedFile<AccessPolicy>> file = nullptr;
  std::vector<std::string> warnings = {};  // besides those of `file`
};
absl::StatusOr<Authorizer> OpenRuleFile(AccessFileOptions options,
                                        AccessPolicy::Provable provable = {});

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_ACCESS_RULES_H_
