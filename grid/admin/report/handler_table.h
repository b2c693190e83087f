// HandlerTable: the calls of handlers, of one member or several, for a terminal.
//
//   handler     calls/s  errors/s  running  median  99 %    waited  in/s   out/s
//   9           1200     0         3        80 µs   1.2 ms  0.4 ms  2 MB   10 MB
//   231 actors  300      0.5       0        12 µs   90 µs   -       40 kB  12 kB
#ifndef GRID_GRID_ADMIN_REPORT_HANDLER_TABLE_H_
#define GRID_GRID_ADMIN_REPORT_HANDLER_TABLE_H_

#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "grid/node/reports/member_report.h"
#include "grid/stats.h"

namespace grid::admin {

// What a table is sorted by: the highest first, but for the handler itself.
enum class HandlerOrder { kHandler, kCalls, kErrors, kRunning, kMedian, kSlowest, kWaited, kBytes };

struct CallsView {
  bool called = false;  // what the members call, instead of what they serve
  bool of_all = false;  // with a column for the member
  HandlerOrder order = HandlerOrder::kHandler;
  bool library = true;  // with the library's own handlers; those of actors are always shown
  // Characters of a line. A wider table loses its least important columns, and names get shorter.
  size_t width = SIZE_MAX;
  // Lines. A longer table loses its last rows, so that the members without a report stay visible.
  size_t height = SIZE_MAX;
};

// "9", "9 disk.read", "9 disk.read disk/1", "224 names", "shop/cart cart.add".
std::string HandlerTitle(const HandlerStats& of);

// What has happened since `earlier`. Members that it has nothing of get an `error` instead.
internal::MemberReports Since(const internal::MemberReports& earlier, internal::MemberReports now);

// `time`: what the report covers, for numbers a second; 0: since the members have started, in total.
std::string CallsText(const internal::MemberReports& report, const CallsView& view,
                      std::chrono::duration<double> time);
// {"members": [{"member", "error", "served": [...], "called": [...], "links": [{"peer", "state",
// "round_trip_us", "bytes_in", "bytes_out"}], "kinds": [{"path", "actors", "waiting"}]}]}: handlers as in
// /status.json. A member that counts them has "rejected": {REASON: calls}.
boost::json::object CallsJson(const internal::MemberReports& report);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_HANDLER_TABLE_H_
