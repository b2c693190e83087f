// Operations: carries out what operators ask of this node (grid/admin/operation.h). Any thread.
#ifndef GRID_GRID_ADMIN_OPERATIONS_H_
#define GRID_GRID_ADMIN_OPERATIONS_H_

#include <boost/asio/awaitable.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/admin/leveled_log.h"
#include "grid/admin/operation.h"
#include "grid/admin/settings/reload.h"
#include "grid/authenticator.h"
#include "grid/node.h"

namespace grid::tools {

class Operations {
 public:
  using Outcome = asio::awaitable<absl::StatusOr<Operated>>;

  // `node` has started. `tokens`: of --admin-token-file; null without one.
  Operations(const Node& node, LeveledLog& log, std::shared_ptr<Authenticator> tokens);

  // Registers kOperate and kReload. This and `reloader` must live until the node has stopped.
  absl::Status Serve(Reloader& reloader) const;

  bool has_token() const { return tokens_ != nullptr; }
  // kPermissionDenied unless it is an admin token.
  absl::Status CheckToken(std::string_view token) const;
  // At this node or at another member. The caller has checked the token. `who`: for the log.
  Outcome PerformAt(std::string member, Operation operation, std::string who) const;

 private:
  Outcome Answer(const Operation& operation, const RequestContext& context) const;
  Outcome Perform(const Operation& operation) const;
  Outcome SetLogLevel(const std::string& level) const;
  Outcome Disconnect(const std::string& connection) const;
  Outcome Drain() const;
  Outcome Stop(const std::string& actor) const;
  Outcome List(const std::string& member, bool listed) const;

  const Node& node_;
  const bool has_cluster_;
  LeveledLog& log_;
  const std::shared_ptr<Authenticator> tokens_;
};

}  // namespace grid::tools

#endif  // GRID_GRID_ADMIN_OPERATIONS_H_
