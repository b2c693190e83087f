// Operations: carries out what operators ask of this node (grid/admin/operation.h). Any thread.
#ifndef GRID_GRID_ADMIN_OPERATIONS_H_
#define GRID_GRID_ADMIN_OPERATIONS_H_

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/admin.h"
#include "grid/admin/operation.h"
#include "grid/admin/subject.h"
#include "grid/authenticator.h"
#include "grid/base/log_limit.h"

namespace grid::admin {

class Operations : public std::enable_shared_from_this<Operations> {
 public:
  using Outcome = asio::awaitable<absl::StatusOr<Operated>>;

  // `log`, `tokens` and `reload` may be null.
  Operations(const Subject& subject, std::shared_ptr<LeveledLog> log,
             std::shared_ptr<Authenticator> tokens, decltype(AdminOptions::reload) reload);

  // Registers kOperate and kReload. The handlers keep this alive.
  absl::Status Serve();
  // Waits for a reload in progress, and refuses later ones.
  void Close();

  bool has_token() const { return tokens_ != nullptr; }
  // kPermissionDenied unless it is an admin token; that is logged. `from`: the sender's address.
  absl::Status CheckConsoleToken(std::string_view token, const std::string& from) const;
  // At this node or at another member. The caller has checked the token. `who`: for the log.
  Outcome PerformAt(std::string member, Operation operation, std::string who) const;

 private:
  absl::Status CheckToken(std::string_view token) const;
  absl::Status CheckCaller(const Operation& operation, const Caller& caller) const;
  absl::StatusOr<Operated> Reload(const std::string& cause);
  Outcome Answer(const Operation& operation, const RequestContext& context) const;
  Outcome Perform(const Operation& operation) const;
  Outcome SetLogLevel(const std::string& level) const;
  Outcome Disconnect(const std::string& connection) const;

  const Subject subject_;
  const std::shared_ptr<LeveledLog> log_;
  const std::shared_ptr<Authenticator> tokens_;
  mutable std::mutex refusals_mutex_;
  mutable LogLimit refusals_ ABSL_GUARDED_BY(refusals_mutex_){std::chrono::minutes(1), 1000};
  std::mutex reload_mutex_;
  decltype(AdminOptions::reload) reload_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_OPERATIONS_H_
