#include "grid/admin/report/handler_table.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/escape.h"
#include "grid/base/text_cursor.h"

namespace grid::admin {
namespace {

using internal::MemberReport;
using internal::MemberReports;
using internal::ReportedDurations;
using internal::ReportedHandler;

struct HandlerRow {
  std::string member;
  HandlerStats stats;
};

// What tells a handler from the others, in the order of a table: those of actors last.
template <typename Handler>
auto HandlerKey(const Handler& of) {
  return std::tie(of.kind, of.message_type, of.handler, of.subroute);
}

uint64_t ErrorsOf(const HandlerStats& stats) {
  uint64_t errors = 0;
  for (const auto& [status, count] : stats.errors) errors += count;
  return errors;
}

// Once a member has started anew, it counts from 0.
uint64_t Grown(uint64_t before, uint64_t now) { return now >= before ? now - before : now; }

void Subtract(const ReportedDurations& before, ReportedDurations* now) {
  for (size_t i = 0; i < std::min(before.counts.size(), now->counts.size()); ++i) {
    now->counts[i] = Grown(before.counts[i], now->counts[i]);
  }
  now->sum_ns = Grown(before.sum_ns, now->sum_ns);
}

void Subtract(const std::map<std::string, uint64_t>& before, std::map<std::string, uint64_t>* now) {
  for (auto& [key, count] : *now) {
    const auto found = before.find(key);
    if (found != before.end()) count = Grown(found->second, count);
  }
}

void Subtract(const std::vector<ReportedHandler>& before, std::vector<ReportedHandler>* now) {
  std::map<decltype(HandlerKey(before.front())), const ReportedHandler*> by_key;
  for (const ReportedHandler& of : before) by_key.emplace(HandlerKey(of), &of);
  for (ReportedHandler& of : *now) {
    const auto found = by_key.find(HandlerKey(of));
    if (found == by_key.end()) continue;
    const ReportedHandler* const earlier = found->second;
    of.calls = Grown(earlier->calls, of.calls);
    of.request_bytes = Grown(earlier->request_bytes, of.request_bytes);
    of.response_bytes = Grown(earlier->response_bytes, of.response_bytes);
    Subtract(earlier->errors, &of.errors);
    Subtract(earlier->shed, &of.shed);
    Subtract(earlier->duration, &of.duration);
    Subtract(earlier->queued, &of.queued);
    Subtract(earlier->in_handler, &of.in_handler);
  }
}

std::vector<HandlerRow> RowsOf(const MemberReports& report, bool called) {
  std::vector<HandlerRow> rows;
  for (const MemberReport& member : report.members) {
    for (const ReportedHandler& of : called ? member.called : member.served) {
      rows.push_back({member.member, internal::FromReport(of)});
    }
  }
  return rows;
}

// By which a handler comes before others.
double Weight(const HandlerStats& stats, HandlerOrder order) {
  const auto ns = [](std::chrono::nanoseconds time) { return static_cast<double>(time.count()); };
  switch (order) {
    case HandlerOrder::kHandler:
      break;
    case HandlerOrder::kCalls:
      return static_cast<double>(stats.calls);
    case HandlerOrder::kErrors:
      return static_cast<double>(ErrorsOf(stats));
    case HandlerOrder::kRunning:
      return static_cast<double>(stats.running);
    case HandlerOrder::kMedian:
      return ns(stats.duration.Percentile(0.5));
    case HandlerOrder::kSlowest:
      return ns(stats.duration.Percentile(0.99));
    case HandlerOrder::kWaited:
      return ns(stats.queued.Percentile(0.99));
    case HandlerOrder::kBytes:
      return static_cast<double>(stats.request_bytes + stats.response_bytes);
  }
  return 0;
}

void Sort(std::vector<HandlerRow>& rows, HandlerOrder order) {
  std::stable_sort(rows.begin(), rows.end(), [order](const HandlerRow& a, const HandlerRow& b) {
    const double of_a = Weight(a.stats, order), of_b = Weight(b.stats, order);
    if (of_a != of_b) return of_a > of_b;
    return HandlerKey(a.stats) < HandlerKey(b.stats);
  });
}

// With a digit behind the point where there is not much before it.
std::string Number(double number) {
  const int digits = number > 0 && number < 9.95 && number != std::floor(number) ? 1 : 0;
  return absl::StrFormat("%.*f", digits, number);
}

// `names` columns hold names. The figures follow in the order of HandlerOrder, bytes in two columns.
void FitToWidth(std::vector<TextRow>& table, size_t names, const CallsView& view) {
  const auto fits = [&] { return TableWidth(table) <= view.width; };
  const auto shorten = [&](size_t width) {
    for (TextRow& row : table) {
      for (size_t i = 0; i < names; ++i) row[i] = Shortened(row[i], width);
    }
  };
  const TextRow head = table.front();
  const auto drop = [&](HandlerOrder figure, size_t second = 0) {
    if (figure == view.order || fits()) return;
    const std::string& title = head[names + static_cast<size_t>(figure) - 1 + second];
    const auto column = std::find(table[0].begin(), table[0].end(), title) - table[0].begin();
    for (TextRow& row : table) row.erase(row.begin() + column);
  };
  drop(HandlerOrder::kBytes, 1);
  drop(HandlerOrder::kBytes);
  if (view.of_all && !fits()) {
    for (TextRow& row : table) {
      if (const size_t scheme = row[0].find("://"); scheme != std::string::npos) {
        row[0].erase(0, scheme + 3);
      }
    }
  }
  drop(HandlerOrder::kRunning);
  drop(HandlerOrder::kWaited);
  if (!fits()) shorten(24);
  drop(HandlerOrder::kMedian);
  for (size_t width = 22; width >= 8 && !fits(); width -= 2) shorten(width);
}

boost::json::array LinksJson(const std::vector<internal::ReportedLink>& links) {
  boost::json::array out;
  for (const internal::ReportedLink& link : links) {
    out.push_back({{"peer", link.peer},
                   {"state", link.state},
                   {"round_trip_us", link.round_trip_us},
                   {"bytes_in", link.bytes_in},
                   {"bytes_out", link.bytes_out}});
  }
  return out;
}

boost::json::array KindsJson(const std::vector<internal::ReportedKind>& kinds) {
  boost::json::array out;
  for (const internal::ReportedKind& kind : kinds) {
    out.push_back({{"path", kind.path}, {"actors", kind.actors}, {"waiting", kind.waiting}});
  }
  return out;
}

// One line for each member without a report, but at most `most` lines, which must be 1 or more.
std::vector<std::string> NoticesOf(const MemberReports& report, size_t most) {
  std::vector<std::string> notices;
  for (const MemberReport& member : report.members) {
    if (member.error.empty()) continue;
    notices.push_back(
        absl::StrCat(internal::Quoted(member.member), ": ", internal::Escaped(member.error)));
  }
  if (notices.size() > most) {
    notices[most - 1] =
        absl::StrCat("no figures from ", notices.size() - most + 1, " more members");
    notices.resize(most);
  }
  return notices;
}

}  // namespace

std::string HandlerTitle(const HandlerStats& of) {
  if (!of.kind.empty()) return absl::StrCat(of.kind, " ", of.message_type);
  std::string title = absl::StrCat(of.handler);
  const std::string label = UseOf(of.handler).label;
  if (!label.empty()) absl::StrAppend(&title, " ", label);
  if (!of.name.empty()) absl::StrAppend(&title, " ", internal::Quoted(of.name));
  if (!of.subroute.empty()) absl::StrAppend(&title, " ", internal::Quoted(of.subroute));
  return title;
}

MemberReports Since(const MemberReports& earlier, MemberReports now) {
  for (MemberReport& member : now.members) {
    const auto before = std::find_if(earlier.members.begin(), earlier.members.end(),
                                     [&](const auto& one) { return one.member == member.member; });
    if (before == earlier.members.end() || !before->error.empty()) {
      // All that it has done would look like the work of this time.
      member.served.clear();
      member.called.clear();
      member.rejected.reset();
      for (internal::ReportedLink& link : member.links) link.bytes_in = link.bytes_out = 0;
      if (member.error.empty()) member.error = "counted from now on";
      continue;
    }
    Subtract(before->served, &member.served);
    Subtract(before->called, &member.called);
    if (before->rejected.has_value() && member.rejected.has_value())
      Subtract(*before->rejected, &*member.rejected);
    for (internal::ReportedLink& link : member.links) {
      const auto earlier_link =
          std::find_if(before->links.begin(), before->links.end(),
                       [&](const auto& one) { return one.peer == link.peer; });
      if (earlier_link == before->links.end()) continue;
      link.bytes_in = Grown(earlier_link->bytes_in, link.bytes_in);
      link.bytes_out = Grown(earlier_link->bytes_out, link.bytes_out);
    }
  }
  return now;
}

std::string CallsText(const MemberReports& report, const CallsView& view,
                      std::chrono::duration<double> time) {
  const bool rates = time.count() > 0;
  const double seconds = rates ? time.count() : 1;
  const char* const each = rates ? "/s" : "";
  TextRow head = {"handler",
                  absl::StrCat("calls", each),
                  absl::StrCat("errors", each),
                  "running",
                  "median",
                  "p99",
                  "waited",
                  absl::StrCat("in", each),
                  absl::StrCat("out", each)};
  if (view.of_all) head.insert(head.begin(), "member");
  std::vector<TextRow> table = {std::move(head)};
  std::vector<HandlerRow> rows = RowsOf(report, view.called);
  std::erase_if(rows, [&](const HandlerRow& row) {
    return !view.library && row.stats.kind.empty() && !UseOf(row.stats.handler).purpose.empty();
  });
  Sort(rows, view.order);
  for (const auto& [member, stats] : rows) {
    // `in` is what comes to the member.
    const uint64_t in = view.called ? stats.response_bytes : stats.request_bytes;
    const uint64_t out = view.called ? stats.request_bytes : stats.response_bytes;
    TextRow row = {HandlerTitle(stats),
                   Number(static_cast<double>(stats.calls) / seconds),
                   Number(static_cast<double>(ErrorsOf(stats)) / seconds),
                   absl::StrCat(stats.running),
                   ShortTime(stats.duration.Percentile(0.5)),
                   ShortTime(stats.duration.Percentile(0.99)),
                   ShortTime(stats.queued.Percentile(0.99)),
                   BytesText(static_cast<double>(in) / seconds),
                   BytesText(static_cast<double>(out) / seconds)};
    if (view.of_all) row.insert(row.begin(), internal::Quoted(member));
    table.push_back(std::move(row));
  }
  const size_t height = std::max<size_t>(view.height, 2);
  const std::vector<std::string> notices =
      NoticesOf(report, height - std::min(table.size(), height / 2));
  table.resize(std::min(table.size(), height - notices.size()));
  FitToWidth(table, view.of_all ? 2 : 1, view);
  std::string text = TextTable(table);
  for (const std::string& notice : notices) absl::StrAppend(&text, notice, "\n");
  return text;
}

boost::json::object CallsJson(const MemberReports& report) {
  const auto list = [](const std::vector<ReportedHandler>& handlers) {
    std::vector<HandlerStats> stats;
    for (const ReportedHandler& of : handlers) stats.push_back(internal::FromReport(of));
    return HandlersToJson(stats);
  };
  boost::json::array members;
  for (const MemberReport& member : report.members) {
    members.push_back({{"member", member.member},
                       {"error", member.error},
                       {"served", list(member.served)},
                       {"called", list(member.called)},
                       {"links", LinksJson(member.links)},
                       {"kinds", KindsJson(member.kinds)},
                       {"waiting_by_name", CountsToJson(member.waiting_by_name)}});
    if (member.rejected.has_value())
      members.back().get_object().emplace("rejected", CountsToJson(*member.rejected));
  }
  return {{"members", std::move(members)}};
}

}  // namespace grid::admin
