#include "grid/admin/report/stats_format.h"

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <boost/json/value.hpp>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <exception>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "grid/actor/actor_metrics.h"
#include "grid/actor/isolated_metrics.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"
#include "grid/directory/directory_metrics.h"
#include "grid/membership/membership_metrics.h"
#include "grid/metrics.h"
#include "handlers/handler_id.h"
#include "handlers/internal/user_code.h"

namespace grid::admin {
namespace {

namespace json = boost::json;

template <typename Stats>
void AddFields(absl::Span<const FieldMetric<Stats>> fields, const Stats& stats, json::object& out) {
  for (const auto& [family, value] : fields) {
    out[json::string_view(family.name.data(), family.name.size())] = stats.*value;
  }
}

json::object ToJson(const ConnectionStats& stats) {
  json::object out;
  AddFields(ConnectionMetrics(), stats, out);
  out["round_trip_us"] =
      std::chrono::duration_cast<std::chrono::microseconds>(stats.round_trip).count();
  if (stats.since_last_pong.count() < 0) {
    out["since_last_pong_ms"] = nullptr;
  } else {
    out["since_last_pong_ms"] = stats.since_last_pong.count();
  }
  out["drops"] = CountsToJson(stats.drops);
  return out;
}

// As short as it reads back the same: six digits would hide by how much a large sum grows.
std::string Exact(double number) {
  // Prometheus drops the whole page for the "-nan" of 0.0 / 0.
  if (std::isnan(number)) return "NaN";
  if (std::isinf(number)) return number > 0 ? "+Inf" : "-Inf";
  std::array<char, 32> text;
  return {text.data(), std::to_chars(text.begin(), text.end(), number).ptr};
}
uint64_t Exact(uint64_t number) { return number; }

// The fields of a part that this node has.
template <typename Stats>
void Add(const std::optional<Stats>& stats, absl::Span<const FieldMetric<Stats>> fields,
         json::object& out) {
  if (stats.has_value()) AddFields(fields, *stats, out);
}

template <typename Stats>
void Add(const std::optional<Stats>& stats, MetricsSink& out) {
  if (stats.has_value()) ExportMetrics(*stats, out);
}

class Prometheus final : public MetricsSink {
 public:
  explicit Prometheus(absl::string_view prefix) : prefix_(prefix) {}

  void Begin(const MetricFamily& family) override {
    const bool counter = family.kind == MetricKind::kCounter;
    // By convention counters end in _total.
    Begin(family, counter ? "_total" : "", counter ? "counter" : "gauge");
  }
  void Sample(const MetricFamily&, absl::Span<const MetricLabel> labels,
              MetricValue value) override {
    std::visit([&](auto number) { Add("", labels, "", number); }, value);
  }
  void BeginHistogram(const MetricFamily& family) override { Begin(family, "", "histogram"); }
  void Histogram(const MetricFamily&, absl::Span<const MetricLabel> labels,
                 const Durations& durations) override {
    uint64_t below = 0;
    for (size_t i = 0; i + 1 < Durations::kBuckets; ++i) {
      below += durations.counts[i];
      Add("_bucket", labels, Exact(Seconds(Durations::LimitOf(i))), below);
    }
    Add("_bucket", labels, "+Inf", durations.count());
    Add("_sum", labels, "", Seconds(durations.sum));
    Add("_count", labels, "", durations.count());
  }
  std::string Take() { return std::move(text_); }

 private:
  static double Seconds(std::chrono::nanoseconds time) {
    return std::chrono::duration<double>(time).count();
  }
  void Begin(const MetricFamily& family, absl::string_view end, absl::string_view type) {
    // Those have the names that OpenTelemetry gives them.
    const bool common = family.name.starts_with("rpc_");
    name_ = absl::StrCat(common ? "" : prefix_, internal::Piece(family.name), end);
    absl::StrAppend(
        &text_, "# HELP ", name_, " ",
        absl::StrReplaceAll(internal::Piece(family.help), {{"\\", "\\\\"}, {"\n", "\\n"}}),
        ".\n# TYPE ", name_, " ", type, "\n");
  }
  // `limit`: the label of a bucket; empty for none.
  template <typename Number>
  void Add(absl::string_view end, absl::Span<const MetricLabel> labels, absl::string_view limit,
           Number number) {
    absl::StrAppend(&text_, name_, end);
    const char* before = "{";
    const auto add = [&](absl::string_view name, absl::string_view value) {
      absl::StrAppend(&text_, before, name, "=\"",
                      absl::StrReplaceAll(value, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}),
                      "\"");
      before = ",";
    };
    for (const MetricLabel& label : labels)
      add(internal::Piece(label.name), internal::Escaped(label.value, "\n"));
    if (!limit.empty()) add("le", limit);
    absl::StrAppend(&text_, *before == ',' ? "} " : " ", Exact(number), "\n");
  }

  std::string name_;
  std::string text_;
  const absl::string_view prefix_;
};

// Passes a program's metrics on, and checks what the library's own never get wrong.
class ProgramMetrics final : public MetricsSink {
 public:
  void Begin(const MetricFamily& family) override {
    if (Begins(family, {})) out_.Begin(family);
  }
  void Sample(const MetricFamily& family, absl::Span<const MetricLabel> labels,
              MetricValue value) override {
    if (Begins(family, labels)) out_.Begin(family);
    out_.Sample(family, labels, value);
  }
  void BeginHistogram(const MetricFamily& family) override {
    if (Begins(family, {})) out_.BeginHistogram(family);
  }
  void Histogram(const MetricFamily& family, absl::Span<const MetricLabel> labels,
                 const Durations& durations) override {
    if (Begins(family, labels)) out_.BeginHistogram(family);
    out_.Histogram(family, labels, durations);
  }
  absl::StatusOr<std::string> Take() {
    if (!problem_.ok()) return problem_;
    return out_.Take();
  }

 private:
  bool Begins(const MetricFamily& family, absl::Span<const MetricLabel> labels) {
    for (const MetricLabel& label : labels) CheckName(label.name);
    if (!seen_.empty() && family.name == last_) return false;
    CheckName(family.name);
    last_ = family.name;
    if (!seen_.insert(last_).second) Refuse(last_, "has samples before and after another metric");
    return true;
  }
  void CheckName(std::string_view name) {
    const auto valid = [](char c) {
      return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_';
    };
    if (name.empty() || (name[0] >= '0' && name[0] <= '9') ||
        !std::all_of(name.begin(), name.end(), valid)) {
      Refuse(name, "is no valid name: use letters, digits and _");
    }
  }
  void Refuse(std::string_view name, const char* why) {
    problem_.Update(
        absl::InvalidArgumentError(absl::StrCat("\"", internal::Escaped(name), "\" ", why)));
  }

  Prometheus out_{""};
  std::string last_;
  std::set<std::string> seen_;
  absl::Status problem_;
};

}  // namespace

json::object CountsToJson(const std::map<std::string, uint64_t>& counts) {
  json::object out;
  for (const auto& [what, count] : counts) out[what] = count;
  return out;
}

json::object DurationsToJson(const Durations& durations) {
  const auto us = [](std::chrono::nanoseconds time) {
    return std::chrono::duration<double, std::micro>(time).count();
  };
  const auto count = static_cast<double>(std::max<uint64_t>(durations.count(), 1));
  return {{"count", durations.count()},
          {"mean", us(durations.sum) / count},
          {"p50", us(durations.Percentile(0.5))},
          {"p90", us(durations.Percentile(0.9))},
          {"p99", us(durations.Percentile(0.99))}};
}

HandlerUse UseOf(int handler) {
  static constexpr struct {
    int last;  // the row covers the ids after the previous row, up to this one
    const char *purpose, *label;
  } kUses[] = {{HandlerId::kFirstOwn - 1, "", ""},
               {230, "names", "names"},
               {236, "actors", "actors"},
               {237, "names", "names"},
               {238, "gossip", "cluster"},
               {239, "gossip", "topics"},
               {240, "names", "votes"},
               {241, "gossip", "gossip"},
               {242, "gossip", "probes"},
               {243, "gossip", "membership"},
               {244, "operators", "members"},
               {245, "operators", "subscribe"},
               {246, "operators", "reports"},
               {247, "operators", "trace"},
               {248, "operators", "operate"},
               {249, "operators", "reload"},
               {250, "operators", "handlers"},
               {251, "operators", "connections"},
               {252, "actors", "actors"},
               {HandlerId::kLastOwn, "operators", "operators"}};
  for (const auto& use : kUses) {
    if (handler <= use.last) return {use.purpose, use.label};
  }
  return {};
}

json::array HandlersToJson(const std::vector<HandlerStats>& handlers) {
  json::array out;
  for (const HandlerStats& of : handlers) {
    const HandlerUse use = UseOf(of.handler);
    out.push_back({{"handler", of.handler},
                   {"subroute", of.subroute},
                   {"purpose", use.purpose},
                   {"label", use.label},
                   {"calls", of.calls},
                   {"running", of.running},
                   {"request_bytes", of.request_bytes},
                   {"response_bytes", of.response_bytes},
                   {"errors", CountsToJson(of.errors)},
                   {"duration_us", DurationsToJson(of.duration)},
                   {"queued_us", DurationsToJson(of.queued)},
                   {"in_handler_us", DurationsToJson(of.in_handler)},
                   {"shed", CountsToJson(of.shed)},
                   {"waiting", of.waiting},
                   {"concurrency_limit", of.concurrency_limit}});
    if (!of.name.empty()) out.back().get_object().emplace("name", of.name);
    if (of.stream) out.back().get_object().emplace("stream", true);
    if (of.kind.empty()) continue;
    out.back().get_object().insert({{"kind", of.kind}, {"message_type", of.message_type}});
  }
  return out;
}

json::object StatsToJson(const NodeStats& node) {
  const ManagerStats& stats = node.manager;
  json::object out;
  out["local"] = stats.total.host;
  out["total"] = ToJson(stats.total);
  json::object peers;
  for (const auto& [host, peer] : stats.peers) {
    json::object entry;
    const std::string_view state = ConnectionStateName(peer.state);
    entry["state"] = json::string_view(state.data(), state.size());
    for (auto& item : ToJson(peer)) entry[item.key()] = item.value();
    peers[host] = std::move(entry);
  }
  out["peers"] = std::move(peers);
  out["former_clients"] = ToJson(stats.former_clients);
  out["refused"] = CountsToJson(stats.refused);
  AddFields(ManagerMetrics(), stats, out);
  if (stats.certificate_days.has_value()) out["certificate_days"] = *stats.certificate_days;
  json::array& threads = out["io_threads"].emplace_array();
  for (const IoThreadStats& thread : stats.io_threads) {
    threads.push_back({{"cpu_seconds", thread.cpu_seconds}, {"busy", thread.busy}});
  }
  out["setting_problems"] =
      json::array(stats.setting_problems.begin(), stats.setting_problems.end());
  out["served"] = HandlersToJson(stats.served);
  out["called"] = HandlersToJson(stats.called);
  Add(node.directory, DirectoryMetrics(), out);
  Add(node.registry, RegistryMetrics(), out);
  Add(node.membership, MembershipMetrics(), out);
  Add(node.actors, ActorMetrics(), out);
  if (node.actors.has_value()) {
    out["residents_by_kind"] = CountsToJson(node.actors->residents_by_kind);
    out["waiting_by_kind"] = CountsToJson(node.actors->waiting_by_kind);
    out["waiting_by_name"] = CountsToJson(node.actors->waiting_by_name);
    out["actor_handlers"] = HandlersToJson(node.actors->handlers);
  }
  Add(node.kinds, KindHostMetrics(), out);
  Add(node.isolated, IsolatedProcessesMetrics(), out);
  if (node.settings_differing.has_value()) out["settings_differing"] = *node.settings_differing;
  return out;
}

absl::StatusOr<std::string> ProgramMetricsToPrometheus(
    const std::function<void(MetricsSink&)>& metrics) try {
  ProgramMetrics out;
  if (metrics != nullptr) metrics(out);
  return out.Take();
} catch (...) {
  return absl::InternalError(internal::ExceptionText(std::current_exception()));
}

std::string StatsToPrometheus(const NodeStats& stats) {
  Prometheus out("grid_");
  ExportMetrics(stats.manager, out);
  Add(stats.directory, out);
  Add(stats.registry, out);
  Add(stats.membership, out);
  Add(stats.actors, out);
  Add(stats.kinds, out);
  Add(stats.isolated, out);
  if (stats.settings_differing.has_value()) {
    const MetricFamily family{"settings_differing", MetricKind::kGauge,
                              "Compared settings in which the members differ"};
    out.Begin(family);
    out.Sample(family, {}, *stats.settings_differing);
  }
  return out.Take();
}

}  // namespace grid::admin
