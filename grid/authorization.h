// Authorization: a server interceptor that allows or denies each call by rules on its caller's
// identity, its action and its target.
//
//   auto rules = grid::MakeAuthorizer({
//       {.caller = "member"},
//       {.caller = "client", .actions = {kDiscover, kSend}},
//       {.deny = true, .caller = "CN=guest", .actions = {kSend}, .target = "bank/vault"}});
//   if (!rules.ok()) return rules.status();
//   options.server_interceptors.push_back(*rules);
//
// A call is allowed if an allow rule matches it and no deny rule does, so the order of the rules
// makes no difference. Other calls fail with kPermissionDenied. Members may always discover and
// register, because the cluster needs that. Rules only restrict: an action that the library
// reserves for members and operators stays reserved (grid/docs/security.md).
#ifndef GRID_GRID_AUTHORIZATION_H_
#define GRID_GRID_AUTHORIZATION_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "handlers/interceptor.h"

namespace grid {

struct AccessRule {
  bool deny = false;
  // One of:
  //   "*"                              every caller
  //   "member", "operator", "client"   the callers with this role
  //   "CN=alice,O=Example"             the holder of a certificate with this subject
  //   "dns:a.example.com", "uri:spiffe://example.com/a", "email:a@example.com"
  //                                    the holder of a certificate with this alternative name
  //   "jwt:alice"                      the bearer of a JWT with this subject, without a certificate
  //   "https://10.0.0.2:7420"          the member of this name
  // The name that a client has chosen proves nothing, so a rule can't refer to it. In a deny rule,
  // a subject may have any order, and * in a subject or a name stands for any text.
  std::string caller = {};
  std::vector<CallAction> actions = {};  // empty: all. Denying kSend also denies kPublish
  // A path that matches itself and everything below it; the segment "*" matches any one segment.
  // Empty: every target, and calls without one. The target of kCall is the handler's id, followed
  // by its subroute: "12", "12/disks/a" or "*/disks". For the other actions see CallAction.
  // A deny rule may list several targets, with commas.
  std::string target = {};
};

// kInvalidArgument names the rule and what is wrong with it. The manager that gets the result logs
// a warning for each rule that can never match.
absl::StatusOr<Interceptor> MakeAuthorizer(const std::vector<AccessRule>& rules);

// Reads rules from text with one rule on each line:
//
//   # effect  caller                 actions          target
//   allow     member                 *
//   allow     "CN=Ann Lee,O=Shop"    send,activate    shop/cart
//   deny      client                 call             12/admin
//
// A field that contains spaces or begins with # needs double quotes. Errors are kInvalidArgument,
// and begin with "`file`:LINE: ". Text without a rule is an error.
absl::StatusOr<std::vector<AccessRule>> ParseAccessRules(const std::string& file,
                                                         std::string_view text);

// A file of at most 1 MiB and 10,000 rules. It is checked for changes once a second by `clock`. New
// rules apply to new calls on all connections. A manager that has the result itself among its
// interceptors also ends the streams that they deny. If the file becomes unusable, the old rules
// stay in force and `log` gets a warning.
struct AccessFileOptions {
  std::string file = {};
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
};
// Fails with an error that names the file if it can't be used now.
absl::StatusOr<Interceptor> MakeFileAuthorizer(AccessFileOptions options);

}  // namespace grid

#endif  // GRID_GRID_AUTHORIZATION_H_
