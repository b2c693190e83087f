#include "grid/admin/console.h"

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json/array.hpp>
#include <boost/json/parse.hpp>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/admin/console_page.h"
#include "grid/admin/report/cluster_status.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/in_flight_table.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/listings.h"
#include "grid/base/error_kind.h"
#include "grid/base/escape.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/cluster_service.h"

namespace grid::admin {
namespace {

namespace asio = boost::asio;
namespace json = boost::json;
using std::chrono::seconds;

constexpr std::chrono::milliseconds kWatched{2'000}, kUnwatched{10'000}, kFirstPeriod{200};
constexpr size_t kMostClients = 200;
constexpr size_t kMostNames = 2'000;
constexpr seconds kPatience{3};  // for the names, and for the first figures
constexpr int kMaxResolving = 8;
// A search reads all names from the directory's leader. Reuse them while a user types, for a time that
// grows with that work: 5 s for 100,000 names.
constexpr std::chrono::microseconds kReusePerName{50};
// In one event, of which there may be ten a second; and after how many without a call one is sent anyway, so
// that a reader who has gone is noticed.
constexpr size_t kMostCalls = 50;
constexpr int kQuietRounds = 20;

Page Json(const json::object& object) {
  return {.content_type = "application/json", .body = SerializeJson(object) + "\n"};
}

Page Failure(int status, const absl::Status& why) {
  return {.status = status, .body = internal::Escaped(std::string(why.message())) + "\n"};
}

int64_t MillisecondsSince(TimePoint then) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(RealClock()->Now() - then).count();
}

// Empty where `value` has no such text.
std::string TextIn(const json::value& value, const char* key) {
  const json::value* const found =
      value.is_object() ? value.get_object().if_contains(key) : nullptr;
  return found != nullptr && found->is_string() ? std::string(found->get_string()) : "";
}

// Empty where there is nothing to tell.
std::string EventOf(const internal::TracedCalls& ended) {
  if (ended.calls.empty() && !ended.unwatched.has_value() && ended.missed == 0) return "";
  json::array calls, problems(ended.problems.begin(), ended.problems.end());
  for (const internal::TracedCall& call : ended.calls) calls.push_back(CallJson(call));
  json::object event = {
      {"calls", std::move(calls)}, {"missed", ended.missed}, {"problems", std::move(problems)}};
  if (ended.unwatched)
    event["unwatched"] = json::array(ended.unwatched->begin(), ended.unwatched->end());
  return absl::StrCat("data: ", SerializeJson(event), "\n\n");
}

void AddClients(const Manager& manager, json::object* cluster) {
  json::array clients;
  size_t more = 0;
  for (const Caller& caller : manager.Connections()) {
    if (!caller.is_client) continue;
    if (clients.size() == kMostClients) {
      ++more;
      continue;
    }
    clients.push_back({{"name", caller.host},
                       {"address", caller.address},
                       {"role", std::string(CallerRoleName(caller.identity.role))},
                       {"subject", caller.identity.subject}});
  }
  (*cluster)["clients"] = std::move(clients);
  (*cluster)["more_clients"] = more;
}

}  // namespace

Console::Console(const Subject& subject, const Operations& operations,
                 const asio::any_io_executor& executor)
    : subject_(subject), operations_(operations), pause_(executor), first_figures_(executor) {}

asio::awaitable<void> Console::Watch() {
  const std::shared_ptr<Clock> clock = RealClock();
  while (!stopped_) {
    sleeps_ = looked_ < clock->Now() - kUnwatched;
    if (!sleeps_ && subject_.IsRunning()) {
      co_await Collect();
    } else {
      totals_ = {};
      done_ = {};
      RecordOwnCalls();
    }
    if (names_at_ < clock->Now() - std::chrono::minutes(1)) names_ = {};
    if (stopped_) break;
    if (seconds_ > 0) first_figures_.expires_after(seconds(0));
    pause_.expires_after(seconds_ > 0 ? kWatched : kFirstPeriod);
    if (sleeps_) pause_.expires_after(history_.due() - clock->Now());
    co_await pause_.async_wait(asio::as_tuple(asio::use_awaitable));
  }
}

void Console::Stop() {
  stopped_ = true;
  pause_.cancel();
  first_figures_.cancel();
}

void Console::RecordOwnCalls() {
  const Node* const node = subject_.member();
  internal::MemberReports own;
  own.members.push_back(
      internal::ServedCallsOf(subject_.manager(), node != nullptr ? &node->actors() : nullptr));
  if (!subject_.manager().Peers().empty()) own.members.push_back({.error = "not asked"});
  history_.Add(own, RealClock()->Now());
}

internal::ProgramReport Console::ReportProgram() const {
  internal::ProgramReport report = subject_.ReportProgram();
  report.warnings = history_.TimeoutWarnings();
  return report;
}

internal::MemberReports Console::OwnReport() const {
  const Node* const node = subject_.member();
  internal::MemberReports own;
  own.members.push_back(
      internal::ReportOf(subject_.manager(), node != nullptr ? &node->actors() : nullptr));
  internal::AddProgramReport(ReportProgram(), own.members.back());
  if (subject_.node() != nullptr)
    own.members.back().directory = internal::DirectoryReportOf(*subject_.node());
  return own;
}

asio::awaitable<void> Console::Collect() {
  const TimePoint at = RealClock()->Now();
  internal::MemberReports now = OwnReport();
  others_due_ = at + kWatched;
  std::vector<internal::MemberReport> others = co_await internal::AskOthers(subject_.manager());
  // Cluster may have stored a newer report meanwhile, which can't be subtracted from this one.
  if (RealClock()->Now() > std::exchange(others_due_, TimePoint::max())) {
    totals_ = {};
    done_ = {};
  }
  std::move(others.begin(), others.end(), std::back_inserter(now.members));
  if (!totals_.members.empty()) {
    done_.Set(ForPublicPage(Since(totals_, now)), at);
    done_.AddTotals(now);
    seconds_ = std::chrono::duration<double>(at - at_).count();
  }
  history_.Add(now, at);
  totals_ = std::move(now);
  at_ = at;
}

asio::awaitable<std::string> Console::NextEvent(std::shared_ptr<internal::CallTrace> trace) const {
  std::string event;
  for (int round = 0; round < kQuietRounds && event.empty(); ++round) {
    if (stopped_) co_return event;
    const internal::TracedCalls ended = co_await trace->Next();
    event = EventOf(ended);
  }
  if (event.empty()) event = ":\n\n";
  co_return event;
}

Page Console::Frame() { return {.content_type = "text/html; charset=utf-8", .body = kConsolePage}; }

asio::awaitable<Page> Console::Cluster() {
  const std::shared_ptr<Clock> clock = RealClock();
  looked_ = clock->Now();
  if (std::exchange(sleeps_, false)) {
    seconds_ = 0;
    first_figures_.expires_after(subject_.IsRunning() ? kPatience : seconds(0));
    pause_.cancel();
  }
  if (!stopped_) co_await first_figures_.async_wait(asio::as_tuple(asio::use_awaitable));
  // Even the timeouts of the questions to the other members need this node's I/O threads.
  if (clock->Now() > others_due_) {
    done_ = {};
    totals_ = OwnReport();
    totals_.members[0].program.problems.emplace_back(
        "can't ask the other members, because its I/O thread does not respond");
  }
  const Node* const node = subject_.member();
  const internal::ClusterReport members = node != nullptr
                                              ? internal::ReportOf(node->members(), node->state())
                                              : MembersThatReport(totals_);
  json::object cluster = ClusterStatusJson(members, clock->WallNow(), ForPublicPage(totals_));
  AddClients(subject_.manager(), &cluster);
  cluster["local"] = subject_.name();
  cluster["directory"] = node != nullptr;
  cluster["operable"] = operations_.has_token();
  cluster["seconds"] = seconds_;
  cluster["age_ms"] = done_.json().empty() ? 0 : MillisecondsSince(at_);
  cluster["reports"] = done_.json();
  cluster["history"] = history_.Json();
  co_return Json(cluster);
}

asio::awaitable<Page> Console::Names(const PageRequest& request) {
  const Node* const node = subject_.member();
  if (node == nullptr) {
    Page none{.status = 404,
              .body = "there are no names: this node has no directory (--directory none)\n"};
    co_return none;
  }
  if (!subject_.IsRunning())
    co_return Failure(503, absl::UnavailableError("the node is not running"));
  const std::string search = absl::AsciiStrToLower(request.Text("search"));
  if (request.Text("reuse") == "1" && names_.complete && !names_.stale &&
      RealClock()->Now() < names_at_ + kReusePerName * std::ssize(names_.entries))
    co_return NamesPage(search);
  if (resolving_ == kMaxResolving) {
    Page busy{
        .status = 503,
        .body = absl::StrCat("too many readers of the names: the limit is ", kMaxResolving, "\n")};
    co_return busy;
  }
  ++resolving_;
  Selector all = Selector::Under(Path::Root());
  absl::StatusOr<Resolution> found = co_await node->directory().Resolve(std::move(all), kPatience);
  --resolving_;
  if (!found.ok()) {
    const absl::Status ready = node->Ready();
    Page failed{
        .status = 503,
        .body = ready.ok()
                    ? "can't read the directory: " + internal::ErrorKind(found.status()) + "\n"
                    : "not ready: " + internal::PublicReason(ready) + "\n"};
    co_return failed;
  }
  names_ = *std::move(found);
  names_at_ = RealClock()->Now();
  co_return NamesPage(search);
}

Page Console::NamesPage(const std::string& search) const {
  std::vector<Entry> first;
  size_t matches = 0;
  for (const Entry& entry : names_.entries) {
    if (!absl::AsciiStrToLower(entry.name.text()).contains(search)) continue;
    if (++matches <= kMostNames) first.push_back(entry);
  }
  return Json({{"names", EntriesToJson(first)},
               {"complete", names_.complete && matches <= kMostNames},
               {"matches", matches},
               {"total", names_.entries.size()},
               {"rebuilding", !names_.complete},
               {"stale", names_.stale},
               {"age_ms", MillisecondsSince(names_at_)}});
}

asio::awaitable<Page> Console::Calls(const PageRequest& request) {
  if (!subject_.IsRunning())
    co_return Failure(503, absl::UnavailableError("the node is not running"));
  const internal::TraceQuestion question{
      .of_all = true,
      .handler = static_cast<uint16_t>(std::min<uint64_t>(request.Number("handler"), 0xffff)),
      .only_errors = request.Number("errors") != 0,
      .slower_than_us = request.Number("slower_us"),
      .most = kMostCalls,
      .is_public = true};
  auto begun =
      internal::CallTrace::Begin(subject_.manager(), question, co_await asio::this_coro::executor);
  if (!begun.ok()) co_return Failure(503, begun.status());
  const auto trace = std::make_shared<internal::CallTrace>(*std::move(begun));
  Page page{.content_type = "text/event-stream",
            .parts = [this, trace] { return NextEvent(trace); }};
  co_return page;
}

asio::awaitable<Page> Console::InFlight(const PageRequest& request) {
  const absl::Status allowed = operations_.CheckConsoleToken(request.token, request.from);
  if (!allowed.ok()) co_return Failure(403, allowed);
  if (!subject_.IsRunning())
    co_return Failure(503, absl::UnavailableError("the node is not running"));
  const uint64_t count = request.Number("count");
  const internal::ReportsQuestion question{
      .of_all = request.Number("all") != 0,
      .calls = count > 0 ? count : internal::kDefaultListedCalls,
      .library = request.Number("library") != 0};
  const internal::MemberReports reports =
      co_await internal::ReportCallsInFlight(subject_.manager(), question);
  co_return Json(InFlightJson(reports));
}

asio::awaitable<Page> Console::Operate(const PageRequest& request) {
  const absl::Status allowed = operations_.CheckConsoleToken(request.token, request.from);
  if (!allowed.ok()) co_return Failure(403, allowed);
  boost::system::error_code unreadable;
  const json::value asked = json::parse(request.body, unreadable);
  const std::string member = TextIn(asked, "member");
  if (member.empty()) {
    co_return Failure(400,
                      absl::InvalidArgumentError("expected JSON with member, what and argument"));
  }
  const Operation operation{.what = TextIn(asked, "what"), .argument = TextIn(asked, "argument")};
  Operations::Outcome outcome =
      operations_.PerformAt(member, operation, "the console at " + request.from);
  const absl::StatusOr<Operated> done = co_await std::move(outcome);
  if (!done.ok())
    co_return Failure(absl::IsInvalidArgument(done.status()) ? 400 : 503, done.status());
  Page page{.body = absl::StrJoin(done->said, "\n") + "\n"};
  co_return page;
}

}  // namespace grid::admin
