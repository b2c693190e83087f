// Admin: what operators need of a server, for a Manager or a Node: the admin port with its console,
// metrics and health checks, the export of traces, and the handlers that gridctl calls.
//
//   auto admin = grid::Admin::Start(manager, {.address = "127.0.0.1:9100"});
//   if (!admin.ok()) return admin.status();
//
// Even on a plain Manager, an Admin lets every accepted caller list handlers and connections. The other
// operations depend on the caller's role.
//
// Link grid::admin, which is static: it goes with grid::grid, and not with grid::grid_shared.
// grid/docs/operating.md describes the pages, and grid/settings.h adds flags and YAML.
#ifndef GRID_GRID_ADMIN_H_
#define GRID_GRID_ADMIN_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/log.h"
#include "grid/metrics.h"

namespace grid {

class Manager;
class Node;

// A log whose level operators can change while the server runs. Thread-safe.
class LeveledLog final : public LogSink {
 public:
  LeveledLog(std::shared_ptr<LogSink> sink, LogLevel least)
      : sink_(std::move(sink)), least_(least) {}

  void Log(LogLevel level, std::string_view message) override {
    if (level >= least_) sink_->Log(level, message);
  }
  // Writes the message whatever the level is. Operators' changes are logged in this way, because
  // an operator can also set the level.
  void Record(LogLevel level, std::string_view message) { sink_->Log(level, message); }

  LogLevel level() const { return least_; }
  void SetLevel(LogLevel least) { least_ = least; }

 private:
  const std::shared_ptr<LogSink> sink_;
  std::atomic<LogLevel> least_;
};

struct AdminOptions {
  // HOST:PORT of the admin port, which speaks plain HTTP. The pages that show members, names, clients
  // and calls need the token of `token_file`. Without that file, they serve only local readers of a port
  // on loopback that has neither `hosts` nor `origins`, or all if the manager is `insecure` and has no
  // credentials. These pages are /status.json, /cluster.json, /names.json and /calls. A reader is not local
  // if its request has a proxy's field, such as X-Forwarded-For, or another machine's IP address in Host.
  //
  // /readyz, the console and its pages show only the kind of an error of a peer, a proxy, etcd or discovery.
  // `gridctl status` shows the whole error. The errors of `ready` appear unchanged.
  //
  // Empty: no port; gridctl and Admin::Respond work without one.
  std::string address = {};
  // A file with the token that lets the console and clients drain, add and remove members, stop
  // actors, close connections and list calls in flight. The console also needs it to set a log level.
  std::string token_file = {};
  // The names under which the pages may be reached, besides IP addresses, localhost and the name in
  // `address`; "*" allows all. The field Host is checked, against DNS rebinding, if this lists any or if the
  // port is on loopback.
  std::vector<std::string> hosts = {};
  // The web pages that may use the port, besides its own; as in ManagerOptions::allowed_origins.
  std::vector<std::string> origins = {};

  // Exports this server's calls as OpenTelemetry spans in JSON: to a collector at http(s)://HOST:PORT[/PATH],
  // or to a file, with one batch on each line. The default path is /v1/traces. An https URL is verified
  // against the system's CAs.
  //
  // A span has the handler's name, or else its id, followed by the subroute. It joins the call's trace, if
  // any. Its attributes include the status, the sizes, grid.peer, error.type for a failed call, and for TCP
  // network.peer.address and network.peer.port. A message to an actor has a span too, with grid.actor and
  // grid.message_type. service.name is "grid", or the environment variable OTEL_SERVICE_NAME. In a sampled
  // trace, a nested call has the handler's span as its parent. `context.trace()` stays the caller's.
  //
  // Calls never wait for the export. While the collector is unreachable or overloaded, a batch is retried for
  // up to 5 minutes and then dropped, and up to 20,000 spans wait. Lost spans are counted in the log. A
  // collector that hangs can delay a stop by 12 s. An error in writing the file ends the export.
  std::string otlp = {};
  // Exports one in so many of the calls without a trace, at random. A call that has a trace is
  // exported if that is sampled.
  uint32_t otlp_one_of = 1;

  // The log that `gridctl log-level` controls; usually the same as ManagerOptions::log. Null: that
  // command fails, and Admin's own warnings go to DefaultLog. Give ManagerOptions::audit_log a sink without
  // a level, or else a level above info hides its lines. The audit log has these events:
  //   info     stop, join, flush, drain, members, log-level, reload and disconnect; start by a non-member
  //   debug    start by a member, and activate
  //   warning  a call that an interceptor or a rule refuses, or one of the above without permission, once a
  //            minute for each caller and action; a wrong admin token, once a minute for each address; a
  //            connection that a revocation closes
  // Calls, messages and the registration of names are not logged.
  std::shared_ptr<LeveledLog> log = nullptr;
  // Runs on a worker for `gridctl reload`, one call at a time, and returns the lines that gridctl
  // prints. `cause` names the caller. Null: that command fails.
  std::function<absl::StatusOr<std::vector<std::string>>(const std::string& cause)> reload =
      nullptr;
  // The program's own condition for /readyz, such as mounted disks or a quorum of peers. An error or
  // an exception gives 503 with its message. It is called only while the manager or node is ready, on
  // the Admin's thread, and must not block. `gridctl status` and the console also show the result.
  std::function<absl::Status()> ready = nullptr;
  // Adds the program's own metrics to /metrics, under the names that it gives them (grid/metrics.h).
  // Counters get the suffix _total. It is called on the Admin's thread for each request, and must
  // not block. An exception or an invalid name gives 500 with its message.
  // `gridctl status` and the console show the first 32 series, without the buckets of histograms.
  // This function and `ready` also run for `gridctl status`, `top` and `handlers`, and while any member's
  // console is open.
  std::function<void(MetricsSink&)> metrics = nullptr;
  // The program's name and version, for `gridctl status` and the console. ReadSettings sets them.
  std::string program = {};
  std::string version = {};
  // /metrics sums the series of a handler that has more subroutes than this (SumSubroutes). Each
  // subroute takes about 9 kB of the page.
  uint32_t max_metric_subroutes = UINT32_MAX;
};

// An HTTP request that the program's own server has received for the admin pages.
struct AdminRequest {
  std::string method = "GET";
  // The path and query behind the prefix under which the pages are mounted: "/metrics".
  std::string target = {};
  std::vector<std::pair<std::string, std::string>> headers = {};
  std::string body = {};  // at most 4 KiB
  std::string from = {};  // the client's address, for the log
};

struct AdminResponse {
  int status = 200;
  std::vector<std::pair<std::string, std::string>> headers = {};  // without Content-Length
  std::string body = {};
  bool more = false;  // another part of the body follows
};

class Admin {
 public:
  // Takes the port and registers the handlers, before or after the manager or node has started.
  // Each of them can get only one Admin, and must outlive it. For a Node, pass the node and not its
  // manager. An error names the option: kUnavailable if the port is taken, otherwise kInvalidArgument.
  static absl::StatusOr<std::unique_ptr<Admin>> Start(Manager& manager, AdminOptions options = {});
  static absl::StatusOr<std::unique_ptr<Admin>> Start(Node& node, AdminOptions options = {});

  // Closes the port, and waits for the requests in flight and for the last export of spans. Do not
  // call it on an I/O thread, or inside `reload`, `ready` or `respond`.
  ~Admin();
  Admin(const Admin&) = delete;
  Admin& operator=(const Admin&) = delete;

  // Serves a page for the program's own HTTP server. Any thread. `respond` runs on the Admin's
  // thread and must not block. It is called again for as long as the response has `more` and it
  // returns true; only the body of these further parts counts. Return false once the client has
  // gone or can't keep up.
  //
  // The pages rely on that server's TLS and login: reading members, names and clients needs no admin token.
  // Pass the request's headers on, because Origin and the admin token of an action are checked as on the
  // port. Host is checked only if AdminOptions::hosts is set. The console's URLs are relative. Under the
  // prefix /admin it works at /admin/ and /admin/console, so redirect /admin to one of them.
  void Respond(AdminRequest request, std::function<bool(AdminResponse)> respond);

 private:
  class Parts;
  explicit Admin(std::unique_ptr<Parts> parts);
  static absl::StatusOr<std::unique_ptr<Admin>> Start(Manager& manager, const Node* node,
                                                      AdminOptions options);

  const std::unique_ptr<Parts> parts_;
};

}  // namespace grid

#endif  // GRID_GRID_ADMIN_H_
