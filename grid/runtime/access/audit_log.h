// AuditLog: logs each operation of the library that changes something, with its caller and its
// outcome, and the calls that were refused. Any thread.
#ifndef GRID_GRID_RUNTIME_ACCESS_AUDIT_LOG_H_
#define GRID_GRID_RUNTIME_ACCESS_AUDIT_LOG_H_

#include <memory>

#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/options.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {

// Applies the defaults of ManagerOptions::log and ManagerOptions::audit_log, and guards both.
void SetUpLogs(ManagerOptions* options);

InterceptorChain::Audit MakeAuditLog(std::shared_ptr<LogSink> log, std::shared_ptr<Clock> clock);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_AUDIT_LOG_H_
