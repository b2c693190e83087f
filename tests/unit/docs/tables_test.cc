// The hand-written tables of limits.md and counters.md against the library.
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/directory_options.h"
#include "grid/membership/gossip_membership.h"
#include "grid/mux/counters.h"
#include "grid/options.h"
#include "grid/runtime/manager/setting.h"
#include "tests/unit/docs/markdown.h"

namespace grid::docs {
namespace {

// The cells of each row, of all tables of a document.
std::vector<std::vector<std::string>> Rows(const std::string& document) {
  std::vector<std::vector<std::string>> rows;
  for (const std::string& line : Lines(ReadSource(document))) {
    if (!line.starts_with("| `")) continue;
    std::vector<std::string>& cells = rows.emplace_back();
    for (size_t at = 2; at < line.size();) {
      const size_t bar = std::min(line.find(" |", at), line.size());
      cells.push_back(line.substr(at, bar - at));
      at = bar + 3;
    }
  }
  return rows;
}

// The second cell of the row of that name; empty: there is none.
std::string Shown(const std::string& document, const std::string& name) {
  for (const std::vector<std::string>& row : Rows(document)) {
    if (row[0].find("`" + name + "`") != std::string::npos) return row.at(1);
  }
  return {};
}

std::string Bytes(size_t bytes) {
  if (bytes < (size_t{1} << 20)) return std::to_string(bytes >> 10) + " KiB";
  return bytes % (size_t{1} << 30) == 0 ? std::to_string(bytes >> 30) + " GiB"
                                        : std::to_string(bytes >> 20) + " MiB";
}
std::string Time(std::chrono::milliseconds time) {
  const auto ms = time.count();
  const std::string tenths = ms % 1000 == 0 ? "" : "." + std::to_string(ms % 1000 / 100);
  return std::to_string(ms / 1000) + tenths + " s";
}

TEST(LimitsPage, SaysWhatHappensAtEachRpcLimit) {
  Limits limits;
  for (const auto& setting : ::grid::internal::SettingsOf(limits))
    EXPECT_NE(Shown("grid/docs/reference/limits.md", setting.name), "") << setting.name;
}

TEST(LimitsPage, ShowsTheDefaultTimeouts) {
  const Timeouts timeouts;
  const std::map<std::string, std::string> defaults = {
      {"request", Time(timeouts.request)},
      {"dial", Time(timeouts.dial)},
      {"redial_min", Time(timeouts.redial_min)},
      {"redial_max", Time(timeouts.redial_max)},
      {"handshake", Time(timeouts.handshake)},
      {"ping", Time(timeouts.ping)},
      {"stream_ping", Time(timeouts.stream_ping)},
      {"write_stall", Time(timeouts.write_stall)},
      {"clock_skew", std::to_string(timeouts.clock_skew.count()) + " min"}};
  for (const auto& [name, value] : defaults)
    EXPECT_EQ(Shown("grid/docs/reference/limits.md", name), value) << name;
}

TEST(LimitsPage, ShowsTheFixedLimitsOfANode) {
  const GossipMembershipOptions gossip;
  const DirectoryOptions directory;
  const std::string page = ReadSource("grid/docs/reference/limits.md");
  for (const std::string& text :
       {"operation | " + Time(directory.timeout) + ", and " + Time(directory.attempt),
        "events of a watch | " + std::to_string(directory.limits.max_watch_events) + ".",
        "Members in the view | " + std::to_string(gossip.max_members) + ".",
        "is down stays for " + Time(gossip.forget),
        "Watches of the view | " + std::to_string(gossip.max_watches) + ",",
        "| " + std::to_string(gossip.max_keys) + " keys, including `load`, with values of " +
            Bytes(gossip.max_value_bytes)})
    EXPECT_NE(page.find(text), std::string::npos) << text;
}

TEST(CountersPage, ExplainsEveryReason) {
  constexpr char kPage[] = "grid/docs/reference/counters.md";
  for (size_t i = 0; i < static_cast<size_t>(Drop::kCount); ++i) {
    const std::string name(DropName(static_cast<Drop>(i)));
    EXPECT_NE(Shown(kPage, name), "") << name;
  }
  for (size_t i = 0; i < static_cast<size_t>(SessionEnd::kCount); ++i) {
    const std::string name = "close-" + std::string(SessionEndName(static_cast<SessionEnd>(i)));
    EXPECT_NE(Shown(kPage, name), "") << name;
  }
}

}  // namespace
}  // namespace grid::docs
