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
// reserves for members and operators stays reserved (grid/docs/reference/guarantees.md).
//
// Rules also apply when a node calls itself, where the subject of its certificate does not match.
// A supervisor in a client, such as `gridctl patrol`, needs register, start and stop.
//
// Topics:
// - publish is checked for each message and subscriber. Other client and server interceptors see each
//   publication in the same way. A client interceptor may then run on another thread, as it may for an
//   actor's message that waits. Pass values of the calling thread with With(meta).
// - For an actor of Kind::subscriptions, publish and activate apply to the actor's name, not to the topic.
// - For a subscription to a pattern, rules and interceptors see the name that a literal subscriber of the
//   published topic would have.
// - `gridctl sub` needs subscribe for its pattern, read as a literal path. It then receives only the messages
//   whose topics it may subscribe to.
//
// The library's handlers have these actions. A program's own handler has the action call, whatever its id.
//
//   send       231, 234         discover  224, 228, 229, 238, 240-242, 253    drain       235, 248
//   publish    231, 234, 239    register  225-227, 237                        members     243, 248
//   subscribe  245              join      238                                 log-level   248
//   activate   232              status    244, 246, 248, 250, 251             reload      249
//   start      232              trace     247                                 disconnect  248, 251
//   stop       233, 248         flush     230
//
// A forwarded HTTP call (252) is checked as its client's send or activate.
//
// `gridctl access RULES CALLER ACTION [TARGET]` tests rules. CALLER is written as in a rule, or is the file
// of a certificate, and --role sets a role that it does not imply. The command does not judge whether an
// action is reserved. It knows only the given name or id of a handler, and the id derived from a name.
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
  //
  // A handler's name with a dot may replace the id: "Disk.Stat", or "Disk.*" for a whole class. Under kCall,
  // a node warns if none of its handlers has that name. An allow rule for all actions reads it only as a
  // path, and only a path allows messages. A deny rule for kCall, kSend, kPublish or all actions denies both
  // the handlers and the messages of that name, in any letter case.
  std::string target = {};
};

// kInvalidArgument names the rule and what is wrong with it. The manager that gets the result logs
// a warning for each rule that can never match. Put the result into the list as it is: inside another
// function, it ends no streams.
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
