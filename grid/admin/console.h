// Console: what the page at --admin shows: the whole cluster, what its handlers do, calls as they end, names.
//
// Remembers ten minutes. While the page is read, it asks the other members every two seconds.
// Otherwise it reads only this node's call counters. On the thread of the AdminServer.
//
// So the first request for /cluster.json can take 3 s, and the other members' history has gaps. The header
// shows the time of the figures, and "stale since" once the node stops responding. The page has these marks:
//   ≥, or a dotted line   the sum lacks a member
//   ≈                     a latency estimated from buckets that double, which may exceed the slowest call
//   "8 s ago"             no call has ended since this latency was measured
//   "3 in all"            the row's errors since the members' start
//   ★, "leader"           the directory leader
//
// Errors include each attempt that was rejected before any handler, and each failed start of an actor. The
// row of unknown handlers names the last few ids. A long list of names is refreshed less often: every 5 s for
// 10,000 names. The map marks the members whose settings differ from those of the largest group. It leaves
// out which ones differ in token, certificate or rules. A node without a directory is compared only in the
// status.
//
// Without the admin token the page is read-only. With it, the page also lists each member's oldest calls, and
// acts on any member that has an Admin. That member's audit log has the action, and this node's has it with
// the browser's address. A stop that ends in a kill counts as failed. A kill can't interrupt a plain handler,
// so the actor keeps its name until that handler returns.
#ifndef GRID_GRID_ADMIN_CONSOLE_H_
#define GRID_GRID_ADMIN_CONSOLE_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>
#include <string>

#include "grid/admin/admin_server.h"
#include "grid/admin/cluster_history.h"
#include "grid/admin/operations.h"
#include "grid/admin/subject.h"
#include "grid/base/clock.h"
#include "grid/directory/directory.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/member_report.h"

namespace grid::admin {

class Console {
 public:
  // Both outlive this. `executor` is that of the AdminServer.
  Console(const Subject& subject, const Operations& operations,
          const boost::asio::any_io_executor& executor);
  Console(const Console&) = delete;
  Console& operator=(const Console&) = delete;

  // Keeps the figures fresh, until Stop.
  boost::asio::awaitable<void> Watch();
  // Ends Watch, and the pages of Calls.
  void Stop();
  // Subject::ReportProgram, with the warnings that follow from the history.
  internal::ProgramReport ReportProgram() const;

  // The page itself, which reads those that follow.
  static Page Frame();
  // {"local", "seconds", "majority", "members", "problems", "reports", "history"}: as `gridctl status --json`
  // has it; "reports" as RecentReports has them, for the last `seconds`; and ClusterHistory::Json.
  // "directory": the node has one. "operable": there is an admin token. "clients": the first 200 callers of this node that are no members,
  // as {"name", "address", "role", "subject"}; "more_clients" counts the others.
  // "age_ms": how long ago the reports were collected.
  boost::asio::awaitable<Page> Cluster();
  // {"names", "complete"}: as `gridctl names --json`, the first 2,000 that contain the query's `search`
  // in any case. "matches" and "total" count those and all names. "age_ms" is the age of the list, and
  // "stale" says that it is older still, because the directory is unreachable. While "rebuilding", members
  // still re-register their names. With reuse=1, the list may be that of a recent request.
  boost::asio::awaitable<Page> Names(const PageRequest& request);
  // Calls as they end, each as `gridctl trace --json`, in lists of up to 50 and with how many were left out:
  // events {"calls", "missed", "problems"}. The query: handler=N, errors=1, slower_us=N.
  boost::asio::awaitable<Page> Calls(const PageRequest& request);
  // As `gridctl calls --json`. The query: all=1, library=1, count=N. 403 without the admin token.
  boost::asio::awaitable<Page> InFlight(const PageRequest& request);
  // Takes {"member", "what", "argument"}, an Operation for that member, and answers in words. 403 without
  // the admin token.
  boost::asio::awaitable<Page> Operate(const PageRequest& request);

 private:
  boost::asio::awaitable<void> Collect();
  internal::MemberReports OwnReport() const;
  void RecordOwnCalls();
  Page NamesPage(const std::string& search) const;
  boost::asio::awaitable<std::string> NextEvent(std::shared_ptr<internal::CallTrace> trace) const;

  const Subject& subject_;
  const Operations& operations_;
  boost::asio::steady_timer pause_;
  boost::asio::steady_timer first_figures_;  // readers wait at it after a time without any
  bool sleeps_ = false;
  bool stopped_ = false;
  internal::MemberReports totals_;  // the newest
  TimePoint at_;
  TimePoint others_due_ = TimePoint::max();  // while Collect waits for the other members
  RecentReports done_;                       // since those before
  double seconds_ = 0;                       // what `done_` covers; 0: nothing yet
  ClusterHistory history_;
  TimePoint looked_ = TimePoint::min();  // when the page was last read
  Resolution names_;                     // the last that was read, while the console is in use
  TimePoint names_at_;
  int resolving_ = 0;  // requests for the names that wait for the directory
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_CONSOLE_H_
