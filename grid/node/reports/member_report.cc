#include "grid/node/reports/member_report.h"

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <utility>

#include "grid/actor/internal/system/system_core.h"
#include "grid/base/error_kind.h"
#include "grid/directory/internal/etcd/refused_writes.h"
#include "grid/node/options/compared_settings.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/version.h"
#include "handlers/completion.h"

namespace grid::internal {
namespace {

// For the other members' answers.
constexpr std::chrono::seconds kPatience{1};
// Who looks at so many needs no healthy ones.
constexpr size_t kMostLinks = 16;
// These bound a response that has the reports of all members.
constexpr size_t kMaxReportedStuck = 24, kMaxCallsOfAllMembers = 3'000, kMaxReportedText = 256;

// Long subroutes are often paths, which differ at their ends.
std::string ReportedText(const std::string& text) {
  if (text.size() <= kMaxReportedText) return text;
  return text.substr(0, kMaxReportedText / 2) + "..." +
         text.substr(text.size() - kMaxReportedText / 2);
}

int64_t ReportedMs(Duration time) {
  return std::chrono::floor<std::chrono::milliseconds>(time).count();
}

ReportedCalls ToReport(const CallsInFlight& calls) {
  ReportedCalls reported{.silent_io_threads = calls.silent_io_threads};
  for (const CallInFlight& call : calls.oldest) {
    reported.oldest.push_back({.handler = call.handler.value(),
                               .name = ReportedText(call.handler_name),
                               .subroute = ReportedText(call.subroute),
                               .peer = ReportedText(call.peer),
                               .state = std::string(grid::NameOf(call.state)),
                               .served = call.incoming,
                               .stream = call.stream,
                               .ended = call.ended,
                               .stuck = call.stuck,
                               .age_ms = ReportedMs(call.age)});
    if (call.time_left.has_value())
      reported.oldest.back().time_left_ms = ReportedMs(*call.time_left);
  }
  reported.more = calls.total - reported.oldest.size();
  return reported;
}

asio::awaitable<CallsInFlight> AwaitListOfCalls(const Manager& manager,
                                                const ReportsQuestion& question) {
  return asio::async_initiate<const asio::use_awaitable_t<>&, void(CallsInFlight)>(
      [&manager, question](auto handler) {
        const auto done = std::make_shared<Completion<CallsInFlight>>(std::move(handler));
        CoreAccess::Of(manager)->ListCalls(
            question.calls, question.library,
            [done](CallsInFlight calls) { done->Post(std::move(calls)); });
      },
      asio::use_awaitable);
}

ReportedDurations Packed(const Durations& durations) {
  ReportedDurations reported{.sum_ns = static_cast<uint64_t>(durations.sum.count())};
  reported.counts.assign(durations.counts.begin(), durations.counts.end());
  while (!reported.counts.empty() && reported.counts.back() == 0) reported.counts.pop_back();
  return reported;
}

Durations Unpacked(const ReportedDurations& reported) {
  Durations durations;
  const size_t known = std::min(reported.counts.size(), durations.counts.size());
  std::copy_n(reported.counts.begin(), known, durations.counts.begin());
  durations.sum = std::chrono::nanoseconds(reported.sum_ns);
  return durations;
}

ReportedHandler ToReport(const HandlerStats& stats) {
  return {.handler = stats.handler,
          .subroute = stats.subroute,
          .calls = stats.calls,
          .running = stats.running,
          .request_bytes = stats.request_bytes,
          .response_bytes = stats.response_bytes,
          .errors = stats.errors,
          .duration = Packed(stats.duration),
          .queued = Packed(stats.queued),
          .in_handler = Packed(stats.in_handler),
          .kind = stats.kind,
          .message_type = stats.message_type,
          .shed = stats.shed,
          .waiting = stats.waiting,
          .concurrency_limit = stats.concurrency_limit,
          .name = stats.name,
          .stream = stats.stream};
}

// Leaves out the reasons that the errors of a handler or an actor include, such as overload.
std::map<std::string, uint64_t> RejectedCalls(const ManagerStats& stats,
                                              const ActorSystem* actors) {
  std::map<std::string, uint64_t> rejected;
  for (const auto* counts : {&stats.total.drops, &stats.refused}) {
    for (const char* reason : {"unknown-handler", "stateless-stream", "inflight-limit-in",
                               "draining", "http-unknown-handler", "http-denied", "http-bad-json",
                               "http-body-too-large", "http-buffered-limit"}) {
      if (const auto found = counts->find(reason); found != counts->end()) rejected.insert(*found);
    }
  }
  if (actors != nullptr)
    rejected["start-failed"] = SystemCore::Of(*actors).runtime().failing_kinds.total();
  return rejected;
}

MemberReport ReportIn(absl::StatusOr<MemberReports> answer, const std::string& member) {
  if (answer.ok() && !answer->members.empty()) return std::move(answer->members.front());
  const absl::Status& why = answer.status();
  if (absl::IsUnimplemented(why)) return {.member = member, .error = kServesNoReports};
  return {.member = member,
          .error = std::string(why.message()),
          .denied = absl::IsPermissionDenied(why),
          .error_kind = why.ok() ? "" : ErrorKind(why)};
}

// What the other members tell, all asked at once. On one strand.
struct Answers : std::enable_shared_from_this<Answers> {
  explicit Answers(const asio::any_io_executor& strand)
      : complete(strand, asio::steady_timer::time_point::max()) {}

  void Ask(Manager& manager, const ReportsQuestion& question) {
    // Manager::ListCalls itself waits a second for an I/O thread that hangs.
    const auto timeout = question.calls > 0 ? 2 * kPatience : kPatience;
    const std::vector<std::string> peers = manager.Peers();
    members.resize(peers.size());
    missing = peers.size();
    for (size_t i = 0; i < peers.size(); ++i) {
      auto take = [self = shared_from_this(), i,
                   member = peers[i]](absl::StatusOr<MemberReports> answer) {
        self->members[i] = ReportIn(std::move(answer), member);
        if (--self->missing == 0) self->complete.cancel();
      };
      kMemberReports.Call(manager.Connection(peers[i]), question, {.timeout = timeout},
                          asio::bind_executor(complete.get_executor(), std::move(take)));
    }
  }

  std::vector<MemberReport> members;
  size_t missing = 0;
  asio::steady_timer complete;  // cancelled once they have all answered
};

}  // namespace

HandlerStats FromReport(ReportedHandler reported) {
  return {.handler = reported.handler,
          .subroute = std::move(reported.subroute),
          .calls = reported.calls,
          .running = reported.running,
          .request_bytes = reported.request_bytes,
          .response_bytes = reported.response_bytes,
          .errors = std::move(reported.errors),
          .duration = Unpacked(reported.duration),
          .queued = Unpacked(reported.queued),
          .kind = std::move(reported.kind),
          .message_type = std::move(reported.message_type),
          .in_handler = Unpacked(reported.in_handler),
          .shed = std::move(reported.shed),
          .waiting = reported.waiting,
          .concurrency_limit = reported.concurrency_limit,
          .name = std::move(reported.name),
          .stream = reported.stream};
}

absl::Status ReadinessOf(const ManagerStats& stats) {
  if (stats.blocked_io_threads > 0) return absl::UnavailableError("an I/O thread is blocked");
  if (stats.total.same_name > 0)
    return absl::UnavailableError("another process has this node's name");
  return absl::OkStatus();
}

void AddProgramReport(ProgramReport program, MemberReport& report) {
  const std::vector<std::string>& own = report.program.warnings;
  program.warnings.insert(program.warnings.end(), own.begin(), own.end());
  report.program = std::move(program);
}

MemberReport ReportOf(const Manager& manager, const ActorSystem* actors) {
  const ManagerStats stats = manager.Stats();
  MemberReport report{.member = manager.local(),
                      .version = GRID_VERSION,
                      .certificate_days = stats.certificate_days,
                      .certificate_warning_days = stats.certificate_warning_days,
                      .setting_problems = stats.setting_problems,
                      .cluster = CoreAccess::Of(manager)->context().options.cluster,
                      .blocked_io_threads = stats.blocked_io_threads,
                      .rejected = RejectedCalls(stats, actors),
                      .saturated = stats.saturated_io_threads > 0};
  if (absl::IsPermissionDenied(
          RefusedWrites::OfProcess().Error(CoreAccess::Of(manager)->context().clock->Now())))
    report.program.warnings.emplace_back("may not write a key in etcd; its log names the key");
  if (const HandlerCalls* const calls = CoreAccess::Of(manager)->context().calls.get())
    report.unknown_handlers.assign_range(calls->Unknown());
  for (const HandlerStats& of : stats.served) report.served.push_back(ToReport(of));
  for (const HandlerStats& of : stats.called) report.called.push_back(ToReport(of));
  for (const auto& [host, link] : stats.peers) {
    if (stats.peers.size() > kMostLinks && link.state == ConnectionState::kConnected) continue;
    const auto round_trip = std::chrono::duration_cast<std::chrono::microseconds>(link.round_trip);
    const std::shared_ptr<Peer> peer = CoreAccess::Of(manager)->FindCaller(host);
    const absl::Status dial = peer != nullptr ? peer->dial_error() : absl::OkStatus();
    const bool refused = dial.GetPayload(kRefusedDialPayload).has_value();
    report.links.push_back({.peer = host,
                            .state = std::string(ConnectionStateName(link.state)),
                            .round_trip_us = static_cast<uint64_t>(round_trip.count()),
                            .bytes_in = link.bytes_in,
                            .bytes_out = link.bytes_out,
                            .error = link.error,
                            .refused = refused,
                            .kind = refused ? ErrorKind(dial) : ""});
  }
  const std::vector<StuckHandlers> stuck = manager.Stuck();
  for (const StuckHandlers& of : stuck) {
    if (report.stuck.size() == kMaxReportedStuck) break;
    report.stuck.push_back({.handler = of.handler.value(),
                            .name = of.handler_name,
                            .subroute = ReportedText(of.subroute),
                            .calls = of.calls,
                            .overdue_ms = ReportedMs(of.longest)});
  }
  report.more_stuck = stuck.size() - report.stuck.size();
  if (actors == nullptr) return report;
  const ActorStats of_actors = actors->Stats();
  for (const HandlerStats& of : of_actors.handlers) report.served.push_back(ToReport(of));
  report.waiting_by_name = of_actors.waiting_by_name;
  for (const auto& actor : of_actors.stuck_by_name) {
    if (report.stuck_actors.size() < kMaxReportedStuck) report.stuck_actors.insert(actor);
  }
  report.more_stuck_actors = of_actors.stuck - report.stuck_actors.size();
  const ActorRuntime& runtime = SystemCore::Of(*actors).runtime();
  const TimePoint now = runtime.clock->Now();
  for (const auto& [kind, failures] : runtime.failing_kinds.At(now)) {
    if (report.failing_kinds.size() == kMaxReportedStuck) break;
    report.failing_kinds.push_back({.kind = kind,
                                    .actor = failures.actor,
                                    .error = ReportedText(std::string(failures.error.message())),
                                    .public_error = ReportedText(PublicReason(failures.error)),
                                    .starts = failures.in_a_row,
                                    .age_ms = ReportedMs(now - failures.at)});
  }
  std::map<std::string, ReportedKind> kinds;
  for (const auto& [path, count] : of_actors.residents_by_kind) kinds[path].actors = count;
  for (const auto& [path, count] : of_actors.waiting_by_kind) kinds[path].waiting = count;
  for (auto& [path, kind] : kinds) {
    kind.path = path;
    report.kinds.push_back(std::move(kind));
  }
  return report;
}

MemberReport ServedCallsOf(const Manager& manager, const ActorSystem* actors) {
  const ManagerStats stats = manager.Stats();
  MemberReport report{.member = manager.local(), .rejected = RejectedCalls(stats, actors)};
  for (const HandlerStats& of : stats.served) report.served.push_back(ToReport(of));
  if (actors == nullptr) return report;
  for (const HandlerStats& of : SystemCore::Of(*actors).MessageCounts()) {
    report.served.push_back(ToReport(of));
  }
  return report;
}

asio::awaitable<std::vector<MemberReport>> AskOthers(Manager& manager, ReportsQuestion question) {
  question.of_all = false;
  const auto answers = std::make_shared<Answers>(co_await asio::this_coro::executor);
  answers->Ask(manager, question);
  while (answers->missing > 0) {
    co_await answers->complete.async_wait(asio::as_tuple(asio::use_awaitable));
  }
  co_return std::move(answers->members);
}

asio::awaitable<MemberReports> ReportCallsInFlight(Manager& manager, ReportsQuestion question) {
  const size_t members = question.of_all ? manager.Peers().size() + 1 : 1;
  question.calls =
      std::max<uint64_t>(1, std::min<uint64_t>(question.calls, kMaxCallsOfAllMembers / members));
  const CallsInFlight calls = co_await AwaitListOfCalls(manager, question);
  MemberReport own{.member = manager.local(), .in_flight = ToReport(calls)};
  MemberReports reports;
  if (question.of_all) reports.members = co_await AskOthers(manager, question);
  reports.members.insert(reports.members.begin(), std::move(own));
  co_return reports;
}

void ProgramReporter::Open(asio::any_io_executor executor, std::function<ProgramReport()> report) {
  std::lock_guard lock(mutex_);
  executor_ = std::move(executor);
  report_ = std::move(report);
}

asio::awaitable<ProgramReport> ProgramReporter::Report() {
  return asio::async_initiate<const asio::use_awaitable_t<>&, void(ProgramReport)>(
      [this](auto handler) {
        Completion<ProgramReport> done(std::move(handler));
        std::lock_guard lock(mutex_);
        if (report_ == nullptr) {
          done.Post(ProgramReport());
          return;
        }
        asio::post(executor_,
                   [report = report_, later = std::move(done)]() mutable { later(report()); });
      },
      asio::use_awaitable);
}

absl::Status ServeMemberReports(Manager& manager, std::weak_ptr<const ActorSystem> actors,
                                std::shared_ptr<const DirectoryReporter> directory,
                                std::shared_ptr<ProgramReporter> program) {
  return kMemberReports.Register(
      manager,
      [&manager, actors = std::move(actors), directory = std::move(directory),
       program = std::move(program)](const ReportsQuestion& question, RequestContext& context)
          -> asio::awaitable<absl::StatusOr<MemberReports>> {
        MemberReports reports;
        if (question.calls > 0) {
          if (!context.caller().IsMemberOrOperator()) {
            co_return absl::PermissionDeniedError("a client can't list the calls in flight");
          }
          reports = co_await ReportCallsInFlight(manager, question);
          co_return reports;
        }
        reports.members.push_back(ReportOf(manager, actors.lock().get()));
        if (directory != nullptr) reports.members.back().directory = directory->Report();
        if (program != nullptr) {
          ProgramReport own = co_await program->Report();
          AddProgramReport(std::move(own), reports.members.back());
        }
        if (!question.of_all) co_return reports;
        std::vector<MemberReport> others = co_await AskOthers(manager);
        std::move(others.begin(), others.end(), std::back_inserter(reports.members));
        co_return reports;
      });
}

}  // namespace grid::internal
