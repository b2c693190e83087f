#include "grid/admin.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/admin_server.h"
#include "grid/admin/console.h"
#include "grid/admin/operations.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/listings.h"
#include "grid/admin/report/span_output.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/subject.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/cluster_service.h"
#include "grid/node/reports/connection_service.h"
#include "grid/node/reports/member_report.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/resources.h"

namespace grid::admin {
namespace {

using Response = boost::asio::awaitable<Page>;

struct Asked {
  const PageRequest& request;
  const Subject& subject;
  const Operations& operations;
  Console& console;
};

Response AtOnce(Page page) { co_return page; }

Response Readiness(const Asked& asked) {
  const absl::Status ready = asked.subject.Ready();
  if (ready.ok()) return AtOnce({.body = "ready\n"});
  return AtOnce({.status = 503, .body = "not ready: " + std::string(ready.message()) + "\n"});
}

Response Metrics(const Asked& asked) {
  const absl::StatusOr<std::string> own =
      ProgramMetricsToPrometheus(asked.subject.program_metrics());
  if (!own.ok()) {
    return AtOnce({.status = 500,
                   .body = absl::StrCat("AdminOptions::metrics: ", own.status().message(), "\n")});
  }
  NodeStats stats = asked.subject.Stats();
  SumSubroutes(asked.subject.max_metric_subroutes(), &stats.manager);
  return AtOnce({.content_type = "text/plain; version=0.0.4; charset=utf-8",
                 .body = StatsToPrometheus(stats) + *own});
}

Response Status(const Asked& asked) {
  boost::json::object status = StatsToJson(asked.subject.Stats());
  if (const Node* const node = asked.subject.member()) {
    status["members"] = MembersToJson(internal::ReportOf(node->members(), node->state()));
  }
  return AtOnce({.content_type = "application/json", .body = SerializeJson(status) + "\n"});
}

// Serves a page that shows members, names, clients or calls.
Response Confidential(const Asked& asked, Response (*serve)(const Asked&)) {
  const PageRequest& request = asked.request;
  if (request.arrival == Arrival::kMounted) return serve(asked);
  // Ask local readers for the token too, because a proxy can look like one.
  if (!asked.operations.has_token() &&
      (request.arrival == Arrival::kLocal || IsOpenOnPurpose(asked.subject.manager())))
    return serve(asked);
  // The console first asks without a token, which is no attempt to log.
  if (!request.token.empty() &&
      asked.operations.CheckConsoleToken(request.token, request.from).ok())
    return serve(asked);
  return AtOnce(
      {.status = 403,
       .body = !asked.operations.has_token()
                   ? "this page needs an admin token, so give the node --admin-token-file\n"
               : request.token.empty() ? "this page needs the admin token\n"
                                       : "wrong admin token\n"});
}

struct Route {
  const char* path;
  Response (*serve)(const Asked&);
  enum { kPlain, kConfidential, kPost } kind = kPlain;
};
constexpr Route kRoutes[] = {
    {"/healthz", [](const Asked&) { return AtOnce({.body = "ok\n"}); }},
    {"/readyz", Readiness},
    {"/metrics", Metrics},
    {"/status.json", Status, Route::kConfidential},
    {"/", [](const Asked&) { return AtOnce(Console::Frame()); }},
    {"/console", [](const Asked&) { return AtOnce(Console::Frame()); }},
    {"/cluster.json", [](const Asked& asked) { return asked.console.Cluster(); },
     Route::kConfidential},
    {"/names.json", [](const Asked& asked) { return asked.console.Names(asked.request); },
     Route::kConfidential},
    {"/calls", [](const Asked& asked) { return asked.console.Calls(asked.request); },
     Route::kConfidential},
    {"/in-flight.json", [](const Asked& asked) { return asked.console.InFlight(asked.request); }},
    {"/operate", [](const Asked& asked) { return asked.console.Operate(asked.request); },
     Route::kPost},
};

Response PageOf(const Asked& asked) {
  std::string known;
  for (const Route& route : kRoutes) {
    absl::StrAppend(&known, " ", route.path);
    if (asked.request.path != route.path) continue;
    if (const bool post = route.kind == Route::kPost; post != asked.request.post)
      return AtOnce({.status = 405, .body = post ? "only POST\n" : "only GET and HEAD\n"});
    return route.kind == Route::kConfidential ? Confidential(asked, route.serve)
                                              : route.serve(asked);
  }
  return AtOnce({.status = 404,
                 .body = absl::StrCat("no such page on this admin port; calls and gridctl go to "
                                      "the port of --local. The pages are",
                                      known, "\n")});
}

// | path | answer |
// |---|---|
// | /healthz | 200 as long as the process answers |
// | /readyz | 200 while Subject::Ready is OK, otherwise 503 with the reason |
// | /metrics | every counter and gauge in Prometheus' text format |
// | /status.json | the same as JSON, with the state of each connection, and the members |
// | /console, / | a page that shows the whole cluster and keeps itself fresh; it reads those below |
// | /cluster.json /names.json /calls /in-flight.json /operate | console.h |
//
// The arguments must outlive the server.
AdminServer::Handler AdminPages(const Subject& subject, const Operations& operations,
                                Console& console) {
  return [&](const PageRequest& request) {
    return PageOf({request, subject, operations, console});
  };
}

}  // namespace
}  // namespace grid::admin

namespace grid {
namespace {

absl::Status OptionError(absl::StatusCode code, const char* option, const absl::Status& why) {
  return {code, absl::StrCat("AdminOptions::", option, ": ", why.message())};
}

// A Node registers the same handlers by itself.
absl::Status ServeReports(Manager& manager, std::shared_ptr<internal::ProgramReporter> program) {
  absl::Status status = internal::ServeCallTrace(manager);
  status.Update(internal::ServeOfferedHandlers(manager));
  status.Update(internal::ServeConnections(manager));
  status.Update(internal::ServeMemberReports(manager, {}, nullptr, std::move(program)));
  if (!absl::IsAlreadyExists(status)) return status;
  return absl::InvalidArgumentError("this manager has an Admin already, or belongs to a Node");
}

}  // namespace

class Admin::Parts {
 public:
  Parts(Manager& manager, const Node* node, AdminOptions options)
      : subject_(manager, node, options),
        reporter_(node != nullptr ? internal::ProgramReporterOf(*node)
                                  : std::make_shared<internal::ProgramReporter>()),
        options_(std::move(options)),
        log_(internal::GuardedLog(options_.log)) {}

  ~Parts() {
    if (!console_.has_value()) return;  // nothing has started
    operations_->Close();
    reporter_->Close();
    asio::post(server_->executor(), [this] {
      stopped_ = true;
      console_->Stop();
    });
    server_->Stop();
    if (spans_ != nullptr) spans_->Finish().IgnoreError();  // the log has the reason
  }

  // The steps that can fail come before any handler is registered, so that the program can try again.
  absl::Status Start(bool is_node) {
    std::shared_ptr<Authenticator> tokens;
    if (!options_.token_file.empty()) {
      auto read =
          MakeFileAuthenticator({.file = options_.token_file, .log = log_, .may_be_empty = true});
      if (!read.ok())
        return OptionError(absl::StatusCode::kInvalidArgument, "token_file", read.status());
      tokens = *std::move(read);
    }
    if (absl::Status status = Listen(); !status.ok()) return status;
    if (absl::Status status = internal::CoreAccess::Of(subject_.manager())->Watch(); !status.ok())
      return status;
    absl::StatusOr<std::optional<internal::CallTrace>> trace = OpenExport();
    if (!trace.ok()) return OptionError(absl::StatusCode::kInvalidArgument, "otlp", trace.status());

    const auto* const revocable = dynamic_cast<internal::RevocableAuthenticator*>(tokens.get());
    const auto token_file = revocable != nullptr ? revocable->file() : nullptr;
    operations_ = std::make_shared<admin::Operations>(subject_, options_.log, std::move(tokens),
                                                      std::move(options_.reload));
    absl::Status status = is_node ? absl::OkStatus() : ServeReports(subject_.manager(), reporter_);
    if (status.ok()) status = operations_->Serve();
    if (absl::IsAlreadyExists(status))
      return absl::InvalidArgumentError("this node has an Admin already");
    if (!status.ok()) return status;

    internal::CoreAccess::Of(subject_.manager())->settings().Add(token_file);
    console_.emplace(subject_, *operations_, server_->executor());
    status = internal::CreateThreads(
        [this] { server_->Start(admin::AdminPages(subject_, *operations_, *console_)); });
    if (!status.ok()) return status;
    reporter_->Open(server_->executor(), [this] { return console_->ReportProgram(); });
    asio::co_spawn(server_->executor(), console_->Watch(), asio::detached);
    if (trace->has_value())
      asio::co_spawn(server_->executor(), Export(**std::move(trace)), asio::detached);
    return absl::OkStatus();
  }

  void Respond(AdminRequest request, std::function<bool(AdminResponse)> respond) {
    server_->Respond(std::move(request), std::move(respond));
  }

 private:
  absl::Status Listen() {
    auto server = admin::AdminServer::Listen(
        options_.address, {.hosts = options_.hosts, .origins = options_.origins});
    if (!server.ok()) return OptionError(server.status().code(), "address", server.status());
    server_ = *std::move(server);
    return absl::OkStatus();
  }

  absl::StatusOr<std::optional<internal::CallTrace>> OpenExport() {
    if (options_.otlp.empty()) return std::nullopt;
    auto spans = admin::SpanOutput::Open(
        options_.otlp,
        {.warn = [this](const std::string& what) { WarnOfExport(what); }, .best_effort = true});
    if (!spans.ok()) return spans.status();
    spans_ = *std::move(spans);
    return internal::CallTrace::Begin(
        subject_.manager(), {.one_of = options_.otlp_one_of, .spans = true}, server_->executor());
  }

  asio::awaitable<void> Export(internal::CallTrace trace) {
    uint64_t missed = 0, reported = 0;
    TimePoint warned;
    for (bool last = false; !last;) {
      last = stopped_;
      const internal::TracedCalls ended = co_await trace.Next();
      missed += ended.missed;
      if (missed > reported && (last || RealClock()->Now() - warned > std::chrono::minutes(1))) {
        WarnOfExport(absl::StrCat(missed,
                                  " calls so far got no span, because they came too fast; "
                                  "sample them with --otlp-one-of"));
        reported = missed;
        warned = RealClock()->Now();
      }
      const absl::Status written =
          ended.calls.empty() ? absl::OkStatus() : spans_->Write(ended.calls);
      if (written.ok()) continue;
      WarnOfExport(absl::StrCat(written.message(), "; the export has stopped"));
      break;
    }
  }

  void WarnOfExport(const std::string& what) const {
    log_->Log(LogLevel::kWarning, "OTLP: " + what);
  }

  const admin::Subject subject_;
  const std::shared_ptr<internal::ProgramReporter> reporter_;
  AdminOptions options_;
  const std::shared_ptr<LogSink> log_;
  std::unique_ptr<admin::AdminServer> server_;
  std::shared_ptr<admin::Operations> operations_;
  std::optional<admin::Console> console_;
  std::unique_ptr<admin::SpanOutput> spans_;
  bool stopped_ = false;  // of the server's thread
};

absl::StatusOr<std::unique_ptr<Admin>> Admin::Start(Manager& manager, AdminOptions options) {
  return Start(manager, nullptr, std::move(options));
}

absl::StatusOr<std::unique_ptr<Admin>> Admin::Start(Node& node, AdminOptions options) {
  return Start(node.manager(), &node, std::move(options));
}

absl::StatusOr<std::unique_ptr<Admin>> Admin::Start(Manager& manager, const Node* node,
                                                    AdminOptions options) {
  auto parts = std::make_unique<Parts>(manager, node, std::move(options));
  if (absl::Status status = parts->Start(node != nullptr); !status.ok()) return status;
  return std::unique_ptr<Admin>(new Admin(std::move(parts)));
}

Admin::Admin(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Admin::~Admin() = default;

void Admin::Respond(AdminRequest request, std::function<bool(AdminResponse)> respond) {
  parts_->Respond(std::move(request), std::move(respond));
}

}  // namespace grid
