#include "tools/gridnode/admin_pages.h"

#include <boost/json/serialize.hpp>

#include "absl/strings/str_cat.h"
#include "grid/internal/node/cluster_service.h"
#include "tools/common/cluster_format.h"
#include "tools/common/stats_format.h"

namespace grid::tools {
namespace {

// Of this node alone.
Page OwnPage(std::string_view path, const Node& node) {
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz") {
    const absl::Status ready = node.Ready();
    if (ready.ok()) return {.body = "ready\n"};
    return {.status = 503, .body = absl::StrCat("not ready: ", ready.message(), "\n")};
  }
  if (path == "/metrics") {
    return {.content_type = "text/plain; version=0.0.4; charset=utf-8",
            .body = StatsToPrometheus(node.Stats())};
  }
  if (path == "/status.json") {
    const NodeStats now = node.Stats();
    boost::json::object status = StatsToJson(now);
    if (now.membership.has_value()) {
      status["members"] = MembersToJson(internal::ReportOf(node.members(), node.state()));
    }
    return {.content_type = "application/json", .body = boost::json::serialize(status) + "\n"};
  }
  return {.status = 404, .body = "no such page\n"};
}

boost::asio::awaitable<Page> PageOf(const PageRequest& request, const Node& node,
                                    Console& console) {
  const auto at_once = [](Page page) -> boost::asio::awaitable<Page> { co_return page; };
  const std::string_view path = request.path;
  if (request.post != (path == "/operate")) {
    return at_once({.status = 405, .body = request.post ? "only GET and HEAD\n" : "only POST\n"});
  }
  if (path == "/operate") return console.Operate(request);
  if (path == "/names.json") return console.Names();
  if (path == "/calls") return console.Calls(request.query);
  if (path == "/console" || path == "/") return at_once(Console::Frame());
  if (path == "/cluster.json") return at_once(console.Cluster());
  return at_once(OwnPage(path, node));
}

}  // namespace

AdminServer::Handler AdminPages(const Node& node, Console& console) {
  return [&node, &console](const PageRequest& request) { return PageOf(request, node, console); };
}

}  // namespace grid::tools
