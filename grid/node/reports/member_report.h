// MemberReport: what a member does: its calls by handler, its connections and its actors, for operators who
// ask it, by handler 246.
//
//   absl::StatusOr<MemberReports> reports = kMemberReports.CallBlocking(connection, {.of_all = true});
#ifndef GRID_GRID_NODE_REPORTS_MEMBER_REPORT_H_
#define GRID_GRID_NODE_REPORTS_MEMBER_REPORT_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "grid/actor/actor_system.h"
#include "grid/manager.h"
#include "grid/stats.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct ReportedDurations {
  std::vector<uint64_t> counts = {};  // those of Durations, without the zeros at the end
  uint64_t sum_ns = 0;
  MSGPACK_DEFINE_MAP(counts, sum_ns);
};
// As HandlerStats.
struct ReportedHandler {
  uint16_t handler = 0;
  std::string subroute = {};
  uint64_t calls = 0, running = 0, request_bytes = 0, response_bytes = 0;
  std::map<std::string, uint64_t> errors = {};
  ReportedDurations duration = {}, queued = {}, in_handler = {};
  std::string kind = {}, message_type = {};
  std::map<std::string, uint64_t> shed = {};
  uint64_t waiting = 0, concurrency_limit = 0;
  std::string name = {};
  bool stream = false;
  MSGPACK_DEFINE_MAP(handler, subroute, calls, running, request_bytes, response_bytes, errors,
                     duration, queued, in_handler, kind, message_type, shed, waiting,
                     concurrency_limit, name, stream);
};
// To another host.
struct ReportedLink {
  std::string peer = {};
  std::string state = {};  // by ConnectionStateName
  uint64_t round_trip_us = 0, bytes_in = 0, bytes_out = 0;
  std::string error = {};  // ConnectionStats::error
  bool refused = false;    // a dial has reached the peer, and failed there
  std::string kind = {};   // of a refusal's `error`
  MSGPACK_DEFINE_MAP(peer, state, round_trip_us, bytes_in, bytes_out, error, refused, kind);
};
struct ReportedKind {
  std::string path = {};
  uint64_t actors = 0, waiting = 0;  // letters that wait in their mailboxes
  MSGPACK_DEFINE_MAP(path, actors, waiting);
};
// The texts of a DirectoryReport for pages that need no token, with only the kinds of errors.
struct PublicTexts {
  std::string problem = {}, etcd_problem = {};
  std::vector<std::string> discovery = {};
  MSGPACK_DEFINE_MAP(problem, etcd_problem, discovery);
};
// The directory as one member sees it.
struct DirectoryReport {
  std::string leader = {};               // empty: none is known, or the directory is not hosted
  std::vector<std::string> voters = {};  // empty unless the directory is hosted
  std::string problem = {};              // NodeParts::Blocked
  uint64_t watches_interrupted = 0, watches_silent = 0;  // as in DirectoryStats
  std::vector<std::string> strangers = {};  // members at whose addresses other clusters respond
  std::vector<std::string> discovery = {};  // the errors of its sources
  // As in RegistryObstacles; `limits` includes the member's own.
  std::vector<std::string> limits = {};
  int64_t wait_seconds = 0;
  std::vector<std::string> successors = {};
  // Configured members that are not in its view, or down there.
  std::vector<std::string> absent = {};
  std::string etcd_problem = {};                     // the kind of cause, then ": " and the details
  std::map<std::string, std::string> settings = {};  // ComparedSettings
  std::optional<PublicTexts> public_texts = {};      // none without a DirectoryReporter
  std::map<std::string, int64_t> departed_ms = {};   // GossipMembership::Departed
  MSGPACK_DEFINE_MAP(leader, voters, problem, watches_interrupted, watches_silent, strangers,
                     discovery, limits, wait_seconds, successors, absent, etcd_problem, settings,
                     public_texts, departed_ms);
};
// From the AdminOptions of the member's program.
struct ProgramReport {
  std::string name = {}, version = {};
  std::optional<bool> ready = {};          // set if the program has a condition of its own
  std::vector<std::string> problems = {};  // each continues a sentence after the member's name
  std::map<std::string, std::string> metrics = {};  // series and values, as /metrics writes them
  uint64_t more_metrics = 0;                        // series that were left out
  std::vector<std::string> warnings = {};           // as `problems`
  std::string log_level = {};                       // empty if it is fixed
  MSGPACK_DEFINE_MAP(name, version, ready, problems, metrics, more_metrics, warnings, log_level);
};
// As StuckHandlers.
struct ReportedStuck {
  uint16_t handler = 0;
  std::string name = {}, subroute = {};
  uint64_t calls = 0;
  int64_t overdue_ms = 0;
  MSGPACK_DEFINE_MAP(handler, name, subroute, calls, overdue_ms);
};
// As FailingKinds::Failures.
struct ReportedFailingKind {
  std::string kind = {}, actor = {}, error = {};
  std::string public_error = {};  // for pages that need no token
  uint64_t starts = 0;
  int64_t age_ms = 0;
  MSGPACK_DEFINE_MAP(kind, actor, error, public_error, starts, age_ms);
};
// As CallInFlight.
struct ReportedCall {
  uint16_t handler = 0;
  std::string name = {}, subroute = {}, peer = {}, state = {};
  bool served = false, stream = false, ended = false, stuck = false;
  int64_t age_ms = 0;
  std::optional<int64_t> time_left_ms = {};
  MSGPACK_DEFINE_MAP(handler, name, subroute, peer, state, served, stream, ended, stuck, age_ms,
                     time_left_ms);
};
struct ReportedCalls {
  std::vector<ReportedCall> oldest = {};
  uint64_t more = 0, silent_io_threads = 0;
  MSGPACK_DEFINE_MAP(oldest, more, silent_io_threads);
};
// The MemberReport::error of a peer that responds, but has no handler for reports. Release 0.12.0
// compares this text, so tools replace it when they show it.
inline constexpr char kServesNoReports[] = "runs an older release that does not count calls";
struct MemberReport {
  std::string member = {};
  std::string error = {};                                 // why it does not tell
  std::vector<ReportedHandler> served = {}, called = {};  // those of actors among the served
  std::vector<ReportedLink> links = {};  // all, or those without a connection where there are many
  std::vector<ReportedKind> kinds = {};
  std::string version = {};
  std::map<std::string, uint64_t> waiting_by_name = {};  // as in ActorStats
  DirectoryReport directory = {};
  std::optional<double> certificate_days = {};  // this and the next two: as in ManagerStats
  std::optional<double> certificate_warning_days = {};
  std::vector<std::string> setting_problems = {};
  std::string cluster = {};
  ProgramReport program = {};
  std::vector<ReportedStuck> stuck = {};
  uint64_t more_stuck = 0;                      // routes that were left out
  std::optional<ReportedCalls> in_flight = {};  // see ReportsQuestion::calls
  bool denied = false;  // `error` comes from its access rules, and says nothing about its health
  uint64_t blocked_io_threads = 0;
  std::map<std::string, uint64_t> stuck_actors = {};  // as ActorStats::stuck_by_name
  uint64_t more_stuck_actors = 0;
  // Calls that were rejected before a row of `served` counted them, by reason.
  std::optional<std::map<std::string, uint64_t>> rejected = {};
  std::vector<uint16_t> unknown_handlers = {};  // as HandlerCalls::Unknown
  bool saturated = false;       // the last of `setting_problems` is about a saturated I/O thread
  std::string error_kind = {};  // of `error`, set by the member that has asked; not sent
  std::vector<ReportedFailingKind> failing_kinds = {};
  MSGPACK_DEFINE_MAP(member, error, served, called, links, kinds, version, waiting_by_name,
                     directory, certificate_days, certificate_warning_days, setting_problems,
                     cluster, program, stuck, more_stuck, in_flight, denied, blocked_io_threads,
                     stuck_actors, more_stuck_actors, rejected, unknown_handlers, saturated,
                     failing_kinds);
};

struct ReportsQuestion {
  bool of_all = false;  // the other members' too
  // Above 0: the reports have only `in_flight`, with up to so many calls. Clients are refused.
  uint64_t calls = 0;
  bool library = false;  // those calls include the library's own streams, and this request
  MSGPACK_DEFINE_MAP(of_all, calls, library);
};
inline constexpr uint64_t kDefaultListedCalls = 20, kMaxListedCalls = 1'000;
struct MemberReports {
  std::vector<MemberReport> members = {};  // first who was asked
  bool is_public = false;                  // they are for a page that needs no token; not sent
  MSGPACK_DEFINE_MAP(members);
};

inline constexpr SingleHandler<ReportsQuestion, MemberReports> kMemberReports{
    reserved::kMemberReports};

HandlerStats FromReport(ReportedHandler reported);

// kUnavailable with the reason, if a running manager with these statistics is not ready.
absl::Status ReadinessOf(const ManagerStats& stats);

// Adds what the program reports, and keeps the member's own warnings.
void AddProgramReport(ProgramReport program, MemberReport& report);

// Of this process. `actors`: null where there are none.
MemberReport ReportOf(const Manager& manager, const ActorSystem* actors);
// Only its `member`, `served` and `rejected`, which visits no actor.
MemberReport ServedCallsOf(const Manager& manager, const ActorSystem* actors);
// Of all others, who are asked at once, within a second; within two for their calls. On a strand.
asio::awaitable<std::vector<MemberReport>> AskOthers(Manager& manager,
                                                     ReportsQuestion question = {});
// The response to a question for `calls`. It needs no worker, and checks no rights. On a strand.
asio::awaitable<MemberReports> ReportCallsInFlight(Manager& manager, ReportsQuestion question);

// Lets a handler call `report` until the parts that it reads are destroyed. Any thread.
class DirectoryReporter {
 public:
  explicit DirectoryReporter(std::function<DirectoryReport()> report)
      : report_(std::move(report)) {}

  DirectoryReport Report() const {
    std::lock_guard lock(mutex_);
    return report_ != nullptr ? report_() : DirectoryReport();
  }
  void Close() {
    std::lock_guard lock(mutex_);
    report_ = nullptr;
  }

 private:
  mutable std::mutex mutex_;
  std::function<DirectoryReport()> report_;
};

// Lets a handler get the ProgramReport from the Admin's thread, where the program's functions must run.
// Any thread.
class ProgramReporter {
 public:
  // `executor` must run all work that is posted to it before Close.
  void Open(asio::any_io_executor executor, std::function<ProgramReport()> report);
  void Close() { Open(asio::any_io_executor(), nullptr); }
  // The report is empty unless the reporter is open.
  asio::awaitable<ProgramReport> Report();

 private:
  std::mutex mutex_;
  asio::any_io_executor executor_;
  std::function<ProgramReport()> report_;
};

// Once `actors` are gone, or if there never were any, the report has none. Reporters may be null.
absl::Status ServeMemberReports(Manager& manager, std::weak_ptr<const ActorSystem> actors,
                                std::shared_ptr<const DirectoryReporter> directory,
                                std::shared_ptr<ProgramReporter> program);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_MEMBER_REPORT_H_
