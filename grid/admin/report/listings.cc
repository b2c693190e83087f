#include "grid/admin/report/listings.h"

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/text_cursor.h"
#include "grid/membership/member.h"

namespace grid::admin {
namespace {

namespace json = boost::json;

bool Hidden(const std::string& key) { return key.starts_with('_') || key == kDurable; }

std::string LifetimeOf(const Entry& entry) {
  if (entry.away()) return "away";
  return IsDurable(entry.attributes) ? "durable" : "live";
}

std::string TimeOfDay(uint64_t ns) {
  return absl::FormatTime("%H:%M:%E3S", absl::FromUnixNanos(static_cast<int64_t>(ns)),
                          absl::LocalTimeZone());
}

}  // namespace

std::string EntryLine(const Entry& entry, size_t width, bool attributes) {
  std::string line = entry.name.text();
  line.append(std::max(width, line.size()) - line.size(), ' ');
  const std::string holding(HoldingName(entry.holding));
  absl::StrAppend(&line, "  ", holding,
                  std::string(std::string_view("exclusive").size() - holding.size(), ' '),
                  "  epoch ", entry.epoch, "  ", internal::Quoted(entry.member));
  if (LifetimeOf(entry) != "live") absl::StrAppend(&line, "  ", LifetimeOf(entry));
  if (!attributes) return line;
  for (const auto& [key, value] : entry.attributes) {
    if (Hidden(key)) continue;
    absl::StrAppend(&line, "  ", internal::Quoted(key), "=", internal::Quoted(value));
  }
  return line;
}

size_t NameWidth(const std::vector<Entry>& entries) {
  size_t width = 0;
  for (const Entry& entry : entries) width = std::max(width, entry.name.text().size());
  return width;
}

json::array EntriesToJson(const std::vector<Entry>& entries) {
  json::array out;
  for (const Entry& entry : entries) {
    json::object attributes;
    for (const auto& [key, value] : entry.attributes) {
      if (!Hidden(key)) attributes[key] = value;
    }
    out.push_back(json::object{{"name", entry.name.text()},
                               {"holding", std::string(HoldingName(entry.holding))},
                               {"epoch", entry.epoch},
                               {"member", entry.member},
                               {"incarnation", entry.incarnation},
                               {"lifetime", LifetimeOf(entry)},
                               {"attributes", std::move(attributes)}});
  }
  return out;
}

std::string CallLine(const internal::TracedCall& call) {
  std::string line = absl::StrFormat("%s  %d", TimeOfDay(call.ended_ns), call.handler);
  if (!call.name.empty()) absl::StrAppend(&line, " ", internal::Quoted(call.name));
  if (!call.subroute.empty()) absl::StrAppend(&line, " ", internal::Quoted(call.subroute));
  if (!call.actor.empty())
    absl::StrAppend(&line, " ", internal::Quoted(call.actor), " ",
                    internal::Quoted(call.message_type));
  absl::StrAppend(&line, "  ", internal::Quoted(call.member), call.served ? " < " : " > ",
                  internal::Quoted(call.peer), "  ",
                  ShortTime(std::chrono::nanoseconds(call.took_ns)));
  if (call.queued_ns > 0) {
    absl::StrAppend(&line, "  waited ", ShortTime(std::chrono::nanoseconds(call.queued_ns)));
  }
  absl::StrAppend(&line, "  ", BytesText(static_cast<double>(call.request_bytes)), ", ",
                  BytesText(static_cast<double>(call.response_bytes)), "  ", call.status);
  if (!call.trace.empty()) absl::StrAppend(&line, "  ", call.trace);
  return line;
}

json::object CallJson(const internal::TracedCall& call) {
  return {{"member", call.member},
          {"served", call.served},
          {"peer", call.peer},
          {"handler", call.handler},
          {"subroute", call.subroute},
          {"status", call.status},
          {"ended_ms", call.ended_ns / 1'000'000},
          {"took_us", static_cast<double>(call.took_ns) / 1e3},
          {"queued_us", static_cast<double>(call.queued_ns) / 1e3},
          {"request_bytes", call.request_bytes},
          {"response_bytes", call.response_bytes},
          {"trace", call.trace},
          {"name", call.name},
          {"actor", call.actor},
          {"message_type", call.message_type}};
}

bool IsHiddenAttribute(const std::string& key) { return Hidden(key) || key == Member::kUrl; }

json::array MembersToJson(const internal::ClusterReport& report) {
  std::map<std::string, json::object> values;
  for (const internal::ReportedValue& value : report.values) {
    values[value.member][value.key] = value.value;
  }
  json::array members;
  for (const internal::ReportedMember& member : report.members) {
    json::object attributes;
    for (const auto& [key, value] : member.attributes) {
      if (!IsHiddenAttribute(key)) attributes[key] = value;
    }
    members.push_back(json::object{{"name", member.name},
                                   {"state", member.state},
                                   {"incarnation", std::to_string(member.incarnation)},
                                   {"attributes", std::move(attributes)},
                                   {"values", std::move(values[member.name])}});
  }
  return members;
}

}  // namespace grid::admin
