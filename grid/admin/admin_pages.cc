#include "grid/admin/admin_pages.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/cluster_format.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/stats_format.h"
#include "grid/node/cluster_service.h"

namespace grid::admin {
namespace {

using Response = boost::asio::awaitable<Page>;

struct Asked {
  const PageRequest& request;
  const Subject& subject;
  Console& console;
};

Response AtOnce(Page page) { co_return page; }

Response Readiness(const Asked& asked) {
  const absl::Status ready = asked.subject.Ready();
  if (ready.ok()) return AtOnce({.body = "ready\n"});
  return AtOnce({.status = 503, .body = absl::StrCat("not ready: ", ready.message(), "\n")});
}

Response Metrics(const Asked& asked) {
  const absl::StatusOr<std::string> own =
      ProgramMetricsToPrometheus(asked.subject.program_metrics());
  if (!own.ok()) {
    return AtOnce({.status = 500,
                   .body = absl::StrCat("AdminOptions::metrics: ", own.status().message(), "\n")});
  }
  return AtOnce({.content_type = "text/plain; version=0.0.4; charset=utf-8",
                 .body = StatsToPrometheus(asked.subject.Stats()) + *own});
}

Response Status(const Asked& asked) {
  boost::json::object status = StatsToJson(asked.subject.Stats());
  if (const Node* const node = asked.subject.member()) {
    status["members"] = MembersToJson(internal::ReportOf(node->members(), node->state()));
  }
  return AtOnce({.content_type = "application/json", .body = SerializeJson(status) + "\n"});
}

struct Route {
  const char* path;
  Response (*serve)(const Asked&);
  bool post = false;
};
constexpr Route kRoutes[] = {
    {"/healthz", [](const Asked&) { return AtOnce({.body = "ok\n"}); }},
    {"/readyz", Readiness},
    {"/metrics", Metrics},
    {"/status.json", Status},
    {"/", [](const Asked&) { return AtOnce(Console::Frame()); }},
    {"/console", [](const Asked&) { return AtOnce(Console::Frame()); }},
    {"/cluster.json", [](const Asked& asked) { return asked.console.Cluster(); }},
    {"/names.json", [](const Asked& asked) { return asked.console.Names(); }},
    {"/calls", [](const Asked& asked) { return asked.console.Calls(asked.request); }},
    {"/operate", [](const Asked& asked) { return asked.console.Operate(asked.request); }, true},
};

Response PageOf(const Asked& asked) {
  std::string known;
  for (const Route& route : kRoutes) {
    absl::StrAppend(&known, " ", route.path);
    if (asked.request.path != route.path) continue;
    if (asked.request.post == route.post) return route.serve(asked);
    return AtOnce({.status = 405, .body = route.post ? "only POST\n" : "only GET and HEAD\n"});
  }
  return AtOnce({.status = 404, .body = absl::StrCat("no such page; there are", known, "\n")});
}

}  // namespace

AdminServer::Handler AdminPages(const Subject& subject, Console& console) {
  return [&](const PageRequest& request) { return PageOf({request, subject, console}); };
}

}  // namespace grid::admin
