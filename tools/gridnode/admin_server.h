// AdminServer: a small HTTP server for the operator's pages, on a thread of its own, so that it
// answers whatever the node's own threads do.
//
//   auto admin = AdminServer::Listen("127.0.0.1:9100");
//   (*admin)->Start([](const PageRequest& request) -> asio::awaitable<Page> { co_return Page{...}; });
//
// The handler runs on that thread, and should not block it. The destructor waits for handlers under way,
// closes everything and joins the thread.
#ifndef GRID_TOOLS_GRIDNODE_ADMIN_SERVER_H_
#define GRID_TOOLS_GRIDNODE_ADMIN_SERVER_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace grid::tools {

struct Page {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body = {};
  // Instead of the body, for a page that has no end: the next part, until nobody reads or a part is empty. One
  // must come within 10 s.
  std::function<boost::asio::awaitable<std::string>()> parts = {};
};

// The views are valid until the handler has ended.
struct PageRequest {
  bool post = false;  // otherwise GET or HEAD
  std::string_view path = {};
  std::string_view query = {};  // what stands behind the question mark, as it came
  std::string_view token = {};  // of "Authorization: Bearer"
  std::string_view body = {};   // at most 4 KiB
};

class AdminServer {
 public:
  using Handler = std::function<boost::asio::awaitable<Page>(const PageRequest& request)>;

  // Takes the port, on every address of a name. Connections wait until Start.
  static absl::StatusOr<std::unique_ptr<AdminServer>> Listen(const std::string& address);
  ~AdminServer();
  AdminServer(const AdminServer&) = delete;
  AdminServer& operator=(const AdminServer&) = delete;

  // Once. Only GET, HEAD and POST reach the handler. At most 64 connections at a time, each closed
  // after 10 s without a request.
  void Start(Handler handler);

  // For what is to run on the server's thread beside it.
  boost::asio::any_io_executor executor() const;
  bool open_to_all() const;  // on every address of this machine

 private:
  class Impl;
  explicit AdminServer(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDNODE_ADMIN_SERVER_H_
