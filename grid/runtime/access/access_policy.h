// AccessPolicy: checked access rules, in a form that is quick to match. Immutable; any thread.
//
// A deny rule gets the meaning that its spelling evidently has, because one that never matches lets
// a caller in. An allow rule matches only as written, and gets a warning with the right spelling.
#ifndef GRID_GRID_RUNTIME_ACCESS_ACCESS_POLICY_H_
#define GRID_GRID_RUNTIME_ACCESS_ACCESS_POLICY_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "grid/authorization.h"
#include "grid/runtime/access/loose_subject.h"

namespace grid::internal {

// For messages: the subject, or else an alternative name, or else the name that it has chosen.
const std::string& ProvenName(const Caller& caller);

// Ends the warning about a rule that may be meant as written. It fails no check or status.
inline constexpr char kSeparatorAdvice[] = "remove it, unless it is part of the subroute's name";
inline bool IsOnlyAdvice(std::string_view warning) { return warning.ends_with(kSeparatorAdvice); }

class AccessPolicy {
 public:
  // The credentials that callers of this node can present.
  struct Provable {
    bool certificates = true, jwts = true;
  };
  struct Decision {
    bool allowed = false;
    size_t rule = 0;  // the number of the rule that decides; 0 if none does
  };
  using Warnings = std::vector<std::string>;

  AccessPolicy() = default;
  explicit AccessPolicy(Provable provable) : provable_(provable) {}

  // `number`: above 0, such as its line. Returns why the rule, or a part of it, can never match.
  // kInvalidArgument says what is wrong with it.
  absl::StatusOr<Warnings> Add(const AccessRule& rule, size_t number);

  Decision Decide(const Caller& caller, const CallRoute& route) const;
  // OK or kPermissionDenied.
  absl::Status Check(const Caller& caller, const CallRoute& route) const;

 private:
  struct Rule {
    bool deny = false;
    size_t number = 0;
    uint32_t actions = 0;                           // one bit for each CallAction
    std::vector<std::vector<std::string>> targets;  // the segments of each
  };
  using Rules = absl::flat_hash_map<std::string, std::vector<Rule>>;

  absl::Status AddCaller(std::string_view caller, const Rule& rule, Warnings& warnings);
  void AddName(const std::string& name, const Rule& rule, Warnings& warnings);
  void AddSubject(std::string_view subject, const Rule& rule, Warnings& warnings);

  Provable provable_;
  // Separate tables, so that no subject can pass for a role or a member. Names have a prefix, such
  // as "jwt:" or "uri:".
  Rules by_role_, by_member_, by_name_;
  Rules allowed_subjects_;   // by NormalSubject
  Rules spelled_otherwise_;  // the allow rules by LooseSubject::Key, to explain a refusal
  std::vector<std::pair<std::string, Rule>> name_patterns_;
  // By LooseSubject::RequiredValue, so that a long list does not slow every call down.
  absl::flat_hash_map<std::string, std::vector<std::pair<LooseSubject, Rule>>> denied_subjects_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_ACCESS_POLICY_H_
