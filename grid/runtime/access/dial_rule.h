// DialRule: decides which names a manager may dial. Every dial passes Check. Any thread.
//
// A name is the program's *own* if its settings or its code have stated it. Any other name was *learned*,
// such as from etcd, discovery, gossip or a redirect, where a stranger may have put it. A manager that uses
// TLS dials a learned name only with TLS. ManagerOptions::insecure allows every dial.
#ifndef GRID_GRID_RUNTIME_ACCESS_DIAL_RULE_H_
#define GRID_GRID_RUNTIME_ACCESS_DIAL_RULE_H_

#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/options.h"

namespace grid::internal {

// All names are canonical.
class DialRule {
 public:
  DialRule(const ManagerOptions& options, bool sends_token);

  // Makes `name` an own name for good, as one in the node's list. With https, the manager uses TLS.
  void List(const std::string& name);
  // Makes `name` an own name until Remove, without an effect on other names.
  void Add(const std::string& name);
  void Remove(const std::string& name);

  // kInvalidArgument says why `name` must not be dialed at `address`, which may be empty.
  absl::Status Check(const std::string& name, const std::string& address = {}) const;
  // The same for a name that is about to become an own one.
  absl::Status CheckOwn(const std::string& name, const std::string& address = {}) const;

  // Whether Check refuses the learned names without TLS.
  bool RequiresTls() const;
  // The list of a client that is to dial the same names as this member: the member's name, and its list
  // if the rule depends on that.
  std::vector<std::string> ListForClient() const;

 private:
  const std::string local_;
  const bool insecure_, has_tls_files_, requires_certificate_, sends_token_;
  mutable std::mutex mutex_;
  bool uses_tls_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> listed_ ABSL_GUARDED_BY(mutex_), added_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_DIAL_RULE_H_
