#include "grid/node/reports/load_report.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/base/text_cursor.h"

namespace grid::internal {
namespace {

// How often it is looked at; less often where there are many members, so that all of them together
// have no more than 20 changes a second.
constexpr std::chrono::milliseconds kPeriod{2'000};
constexpr std::chrono::milliseconds kPeriodPerMember{50};
// GossipMembershipOptions::max_value_bytes, which may be less.
constexpr size_t kMostBytes = 1'000;
constexpr std::string_view kActorsOf = "actors.";

// In steps of a twentieth.
std::string Share(double part) {
  return absl::StrCat(std::round(std::clamp(part, 0.0, 1.0) * 20) / 20);
}

// Two digits that count.
std::string Count(uint64_t count) {
  uint64_t unit = 1;
  while (count / unit >= 100) unit *= 10;
  return absl::StrCat(count / unit * unit);
}

// A second, with one digit that counts. Little is nothing: the members always talk to each other.
std::string Rate(uint64_t count, Duration time, double little) {
  const double seconds = std::max(1.0, std::chrono::duration<double>(time).count());
  const double rate = static_cast<double>(count) / seconds;
  if (rate < little) return "0";
  const double unit = std::pow(10, std::floor(std::log10(rate)));
  return absl::StrCat(static_cast<uint64_t>(std::round(rate / unit) * unit));
}

}  // namespace

std::optional<double> LoadMetric(std::string_view load, std::string_view metric) {
  const std::string text = absl::StrCat(std::string(load), ")");
  TextCursor cursor("load", text);
  const absl::StatusOr<Attributes> numbers = ReadAttributes(cursor);
  if (!numbers.ok()) return std::nullopt;
  const auto found = numbers->find(std::string(metric));
  // Only kinds of which some run are told.
  if (found == numbers->end() && metric.starts_with(kActorsOf)) return 0;
  double number = 0;
  if (found == numbers->end() || !absl::SimpleAtod(found->second, &number)) return std::nullopt;
  return std::isfinite(number) ? std::optional(number) : std::nullopt;
}

LoadReport::LoadReport(boost::asio::io_context& io, const Manager& manager,
                       const ActorSystem& actors, GossipMembership& members,
                       std::shared_ptr<Clock> clock)
    : manager_(manager),
      actors_(actors),
      members_(members),
      clock_(std::move(clock)),
      of_machine_(clock_ == RealClock()),
      traffic_at_(clock_->Now()),
      timer_(io, *clock_, [this] { Tell(); }) {
  timer_.Set(clock_->Now());
}

double LoadReport::ProcessorsInUse() {
  const Resources::CpuTime before = std::exchange(cpu_, resources_.CpuUsed());
  const TimePoint now = clock_->Now();
  const double seconds = std::chrono::duration<double>(now - std::exchange(cpu_at_, now)).count();
  const double busy = cpu_.busy - before.busy, all = busy + cpu_.idle - before.idle;
  if (all <= 0 || seconds <= 0) return 0;
  return std::max(busy / all, (cpu_.of_quota - before.of_quota) / seconds);
}

void LoadReport::AddTraffic(const ConnectionStats& total, Attributes& load) {
  const TimePoint now = clock_->Now();
  const Duration time = now - std::exchange(traffic_at_, now);
  const uint64_t messages = total.messages_in + total.messages_out;
  const uint64_t bytes = total.bytes_in + total.bytes_out;
  load["messages"] = Rate(messages - std::exchange(messages_, messages), time, 100);
  load["bytes"] = Rate(bytes - std::exchange(bytes_, bytes), time, 100'000);
}

std::string LoadReport::Load() {
  const ConnectionStats calls = manager_.Stats().total;
  const ActorStats actors = SystemCore::Of(actors_).ResidentCounts();
  Attributes load = {{"actors", Count(actors.residents)},
                     {"memory", Share(of_machine_ ? resources_.MemoryInUse() : 0)},
                     {"processor", Share(of_machine_ ? ProcessorsInUse() : 0)},
                     {"requests", Count(calls.outgoing_requests + calls.incoming_requests)}};
  AddTraffic(calls, load);
  std::string text = AttributesText(load);
  for (const auto& [kind, count] : actors.residents_by_kind) {
    load.emplace(absl::StrCat(std::string(kActorsOf), kind), Count(count));
    std::string more = AttributesText(load);
    if (more.size() > kMostBytes) break;
    text = std::move(more);
  }
  return text;
}

void LoadReport::Tell() {
  const auto members = static_cast<int64_t>(members_.View()->members.size());
  timer_.Set(clock_->Now() + std::max(kPeriod, members * kPeriodPerMember));
  std::string load = Load();
  if (load == told_) return;
  // Refused where the value may not be as long, and once we have left.
  if (members_.state().Set(kLoadKey, load).ok()) told_ = std::move(load);
}

}  // namespace grid::internal
