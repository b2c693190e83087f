// Subject: the server that the admin pages describe, which is a Node or a Manager alone. Any thread,
// also before the server has started.
#ifndef GRID_GRID_ADMIN_SUBJECT_H_
#define GRID_GRID_ADMIN_SUBJECT_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "grid/admin.h"
#include "grid/manager.h"
#include "grid/metrics.h"
#include "grid/node.h"
#include "grid/node/reports/member_report.h"

namespace grid::admin {

// Whether an exposed admin port that has no admin token shows every page: only for an `insecure`
// manager without credentials.
bool IsOpenOnPurpose(const Manager& manager);

class Subject {
 public:
  // `node` is null, or has that manager.
  Subject(Manager& manager, const Node* node, const AdminOptions& options)
      : manager_(manager),
        node_(node),
        program_ready_(options.ready),
        program_metrics_(options.metrics),
        log_(options.log),
        program_(options.program),
        version_(options.version),
        max_metric_subroutes_(options.max_metric_subroutes) {}

  Manager& manager() const { return manager_; }
  const std::string& name() const { return manager_.local(); }
  const Node* node() const { return node_; }  // null for a Manager alone
  // The node, if it has started with a directory and so has members and actors. Otherwise null.
  const Node* member() const;

  bool IsRunning() const;
  // For pages that need no token: the node's reason has only the kinds of the errors that it quotes.
  absl::Status Ready() const;
  NodeStats Stats() const;
  size_t max_metric_subroutes() const { return max_metric_subroutes_; }
  const std::function<void(MetricsSink&)>& program_metrics() const { return program_metrics_; }
  // Calls the program's functions, so it must run on the Admin's thread.
  internal::ProgramReport ReportProgram() const;

 private:
  absl::Status ManagerReady() const;

  Manager& manager_;
  const Node* const node_;
  const std::function<absl::Status()> program_ready_;
  const std::function<void(MetricsSink&)> program_metrics_;
  const std::shared_ptr<const LeveledLog> log_;  // may be null
  const std::string program_, version_;
  const size_t max_metric_subroutes_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SUBJECT_H_
