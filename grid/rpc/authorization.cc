#include "grid/authorization.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/access/access_rules.h"

namespace grid {

absl::StatusOr<std::vector<AccessRule>> ParseAccessRules(const std::string& file,
                                                         std::string_view text) {
  absl::StatusOr<internal::ParsedRules> parsed = internal::ParseRuleText(file, text);
  if (!parsed.ok()) return parsed.status();
  return std::move(parsed->rules);
}

absl::StatusOr<Interceptor> MakeAuthorizer(const std::vector<AccessRule>& rules) {
  internal::Authorizer authorizer;
  const auto policy = std::make_shared<internal::AccessPolicy>();
  for (size_t number = 1; number <= rules.size(); ++number) {
    const auto warnings = policy->Add(rules[number - 1], number);
    const std::string place = absl::StrCat("access rule ", number, ": ");
    if (!warnings.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(place, warnings.status().message()));
    }
    for (const std::string& warning : *warnings) authorizer.warnings.push_back(place + warning);
  }
  authorizer.fixed = policy;
  return Interceptor(std::move(authorizer));
}

absl::StatusOr<Interceptor> MakeFileAuthorizer(AccessFileOptions options) {
  absl::StatusOr<internal::Authorizer> authorizer = internal::OpenRuleFile(std::move(options));
  if (!authorizer.ok()) return authorizer.status();
  return Interceptor(*std::move(authorizer));
}

}  // namespace grid
