// AdminServer: a small HTTP server for the operator's pages, on a thread of its own, so that it
// answers whatever the node's own threads do.
//
//   auto admin = AdminServer::Listen("127.0.0.1:9100", {});
//   (*admin)->Start([](const PageRequest& request) -> asio::awaitable<Page> { co_return Page{...}; });
//
// The handler runs on that thread, and should not block it. Stop closes the port and all connections, and waits
// until the thread has nothing more to do.
#ifndef GRID_GRID_ADMIN_ADMIN_SERVER_H_
#define GRID_GRID_ADMIN_ADMIN_SERVER_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/admin.h"
#include "grid/admin/admin_request.h"

namespace grid::admin {

class AdminServer {
 public:
  using Handler = std::function<boost::asio::awaitable<Page>(const PageRequest& request)>;

  // Takes the port, on every address of a name. Connections wait until Start. The field Host is
  // checked if all these addresses are loopback, or if `allowed` lists hosts. With an empty address
  // there is no port, and only Respond serves pages.
  static absl::StatusOr<std::unique_ptr<AdminServer>> Listen(const std::string& address,
                                                             AllowedSites allowed);
  virtual ~AdminServer() = default;

  // Once. Requests that pass ReadPageRequest reach the handler, with a body of at most 4 KiB. A
  // connection is closed after 10 s without a request. Readers can't crowd out a health check: at
  // most 32 of them get pages without end, and beyond 128 connections a new one replaces the other
  // connection whose last request is the oldest.
  virtual void Start(Handler handler) = 0;

  // The destructor calls it, too. Whatever else runs on `executor` must be made to end first.
  virtual void Stop() = 0;

  // As Admin::Respond.
  virtual void Respond(AdminRequest request, std::function<bool(AdminResponse)> respond) = 0;

  // For what is to run on the server's thread beside it.
  virtual boost::asio::any_io_executor executor() = 0;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_ADMIN_SERVER_H_
