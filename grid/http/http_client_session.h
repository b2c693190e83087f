// Serves one HTTP connection: checks where each request comes from and whose credentials it has, and
// then makes its call.
#ifndef GRID_GRID_HTTP_HTTP_CLIENT_SESSION_H_
#define GRID_GRID_HTTP_HTTP_CLIENT_SESSION_H_

#include <memory>

#include "grid/http/gateway.h"
#include "grid/transport/plain_request.h"

namespace grid::internal {

// On the I/O thread of `first`. The connection ends when the manager stops, at the latest.
void ServeHttpClient(std::shared_ptr<ManagerCore> core, std::shared_ptr<Gateway> gateway,
                     PlainRequest first);

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_HTTP_CLIENT_SESSION_H_
