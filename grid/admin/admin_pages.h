// The operator's pages of a node: what AdminServer serves.
#ifndef GRID_GRID_ADMIN_ADMIN_PAGES_H_
#define GRID_GRID_ADMIN_ADMIN_PAGES_H_

#include "grid/admin/admin_server.h"
#include "grid/admin/console.h"
#include "grid/admin/subject.h"

namespace grid::admin {

// | path | answer |
// |---|---|
// | /healthz | 200 as long as the process answers |
// | /readyz | 200 while Subject::Ready is OK, otherwise 503 with the reason |
// | /metrics | every counter and gauge in Prometheus' text format |
// | /status.json | the same as JSON, with the state of each connection, and the members |
// | /console, / | a page that shows the whole cluster and keeps itself fresh; it reads those below |
// | /cluster.json /names.json /calls /operate | console.h |
//
// Both must outlive the server.
AdminServer::Handler AdminPages(const Subject& subject, Console& console);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_ADMIN_PAGES_H_
