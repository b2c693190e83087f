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
#include "handlers/handler_table.h"

namespace grid::internal {

// LooseSubject: the attributes of a certificate's subject, however a person or a tool has written
// them: in any order, with quotes, with slashes, or with "subject=" in front. A value; any thread.
//
//   LooseSubject("/O=Shop/CN=ann").Key() == LooseSubject("CN = 'ann', O = Shop").Key()
class LooseSubject {
 public:
  explicit LooseSubject(std::string_view text);

  // Why no certificate can have this subject; empty if one can.
  const std::string& fault() const { return fault_; }
  // False if the text differs from the form of RFC 2253 by more than spaces and case.
  bool is_plain() const { return plain_; }
  // Whether the text has the reversed order in which `openssl x509 -subject` prints.
  bool is_reversed() const { return reversed_; }
  bool has_wildcard() const;

  // Equal for subjects with the same attributes.
  std::string Key() const;
  // Whether each of its attributes, which may have wildcards, matches one of `other`.
  bool Covers(const LooseSubject& other) const;
  // A value that every subject has that this one covers, by preference the CN. Empty if there is none.
  std::string RequiredValue() const;
  const std::vector<std::pair<std::string, std::string>>& attributes() const { return attributes_; }
  // In the form of RFC 2253.
  std::string Text() const;

 private:
  void AddAttribute(std::string_view text);

  std::vector<std::pair<std::string, std::string>> attributes_;  // type and unescaped value
  std::string fault_;
  bool plain_ = true, reversed_ = false;
  bool open_ = false;  // it has * in the place of an attribute
};

// For messages: the subject, or else an alternative name, or else the name that it has chosen.
const std::string& ProvenName(const Caller& caller);

// These end the warnings about a rule that may be meant as written. Those fail no check or status.
inline constexpr char kSeparatorAdvice[] = "remove it, unless it is part of the subroute's name";
inline constexpr char kNameAdvice[] = "correct it, unless it is served later or by other nodes";
inline bool IsOnlyAdvice(std::string_view warning) {
  return warning.ends_with(kSeparatorAdvice) || warning.ends_with(kNameAdvice);
}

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
  // Returns a warning for each name in a rule that none of `handlers` has.
  Warnings UnknownNames(const HandlerTable& handlers) const;

 private:
  // A target that begins with "Class.Function" or "Class.*".
  struct NamedTarget {
    bool Names(std::string_view handler) const;
    bool Matches(const CallRoute& route) const;

    bool deny = false;
    std::string name;
    std::vector<std::string> below;  // the segments of the subroute
  };
  struct Rule {
    bool deny = false;
    size_t number = 0;
    uint32_t actions = 0;                           // one bit for each CallAction
    std::vector<std::vector<std::string>> targets;  // the segments of each
    std::vector<NamedTarget> named = {};
  };
  using Rules = absl::flat_hash_map<std::string, std::vector<Rule>>;

  absl::Status AddCaller(std::string_view caller, const Rule& rule, Warnings& warnings);
  void AddName(const std::string& name, const Rule& rule, Warnings& warnings);
  void AddSubject(std::string_view subject, const Rule& rule, Warnings& warnings);

  Provable provable_;
  std::vector<NamedTarget> named_;  // of all rules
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
