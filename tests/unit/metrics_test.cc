#include "grid/metrics.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <set>
#include <string>

namespace grid {
namespace {

class Collector final : public MetricsSink {
 public:
  void Begin(const MetricFamily& family) override {
    current_ = family.name;
    EXPECT_TRUE(families.insert(current_).second) << current_;
    EXPECT_FALSE(family.help.empty());
  }
  void Sample(const MetricFamily& family, absl::Span<const MetricLabel> labels,
              MetricValue value) override {
    const std::string key = KeyOf(family, labels);
    if (family.kind == MetricKind::kCounter) {
      EXPECT_TRUE(std::holds_alternative<uint64_t>(value)) << key;
    }
    values[key] = std::visit([](auto number) { return static_cast<double>(number); }, value);
  }

  void BeginHistogram(const MetricFamily& family) override { Begin(family); }
  void Histogram(const MetricFamily& family, absl::Span<const MetricLabel> labels,
                 const Durations& durations) override {
    histograms[KeyOf(family, labels)] = durations.count();
  }

  std::set<std::string> families;
  std::map<std::string, double> values;
  std::map<std::string, uint64_t> histograms;

 private:
  std::string KeyOf(const MetricFamily& family, absl::Span<const MetricLabel> labels) const {
    EXPECT_EQ(std::string(family.name), current_);
    std::string key(family.name);
    for (const MetricLabel& label : labels) {
      key += " " + std::string(label.name) + "=" + std::string(label.value);
    }
    return key;
  }

  std::string current_;
};

ManagerStats Sample() {
  ManagerStats stats;
  ConnectionStats& peer = stats.peers["http://b:2"];
  peer.host = "http://b:2";
  uint64_t next = 1;
  for (const auto& metric : ConnectionMetrics()) peer.*metric.value = next++;
  peer.state = ConnectionState::kConnected;
  peer.round_trip = std::chrono::milliseconds(250);
  peer.since_last_pong = std::chrono::milliseconds(1500);
  peer.drops["late-response"] = 7;
  for (const auto& metric : ManagerMetrics()) stats.*metric.value = next++;
  stats.refused["tls"] = 3;
  stats.former_clients.bytes_in = 11;
  stats.former_clients.drops["unknown-op"] = 2;
  stats.certificate_days = 12.5;
  HandlerStats& handler = stats.served.emplace_back();
  handler.handler = 9;
  handler.subroute = "disk1";
  handler.calls = 100;
  handler.running = 2;
  handler.request_bytes = 3000;
  handler.response_bytes = 4000;
  handler.errors["UNAVAILABLE"] = 5;
  handler.duration.counts[1] = 98;
  handler.in_handler.counts[0] = 97;
  stats.served[0].shed = {{"expired", 6}};
  stats.served[0].waiting = 7;
  stats.served[0].concurrency_limit = 8;
  return stats;
}

TEST(ExportMetricsTest, WalksEverythingOnce) {
  const ManagerStats stats = Sample();
  Collector collector;
  ExportMetrics(stats, collector);
  for (const auto& metric : ConnectionMetrics()) {
    const std::string key = std::string(metric.family.name) + " peer=http://b:2";
    EXPECT_EQ(collector.values[key], stats.peers.at("http://b:2").*metric.value) << key;
  }
  for (const auto& metric : ManagerMetrics()) {
    EXPECT_EQ(collector.values[std::string(metric.family.name)], stats.*metric.value);
  }
  EXPECT_EQ(collector.values["connected peer=http://b:2"], 1);
  EXPECT_EQ(collector.values["round_trip_seconds peer=http://b:2"], 0.25);
  EXPECT_EQ(collector.values["since_last_pong_seconds peer=http://b:2"], 1.5);
  EXPECT_EQ(collector.values["drops peer=http://b:2 reason=late-response"], 7);
  EXPECT_EQ(collector.values["refused reason=tls"], 3);
  EXPECT_EQ(collector.values["former_clients_bytes_in"], 11);
  EXPECT_EQ(collector.values["former_clients_drops reason=unknown-op"], 2);
  EXPECT_EQ(collector.values["certificate_days"], 12.5);
  const std::string handler = " rpc_method=9 subroute=disk1";
  EXPECT_EQ(collector.values["rpc_server_calls" + handler], 100);
  EXPECT_EQ(collector.values["rpc_server_running" + handler], 2);
  EXPECT_EQ(collector.values["rpc_server_request_bytes" + handler], 3000);
  EXPECT_EQ(collector.values["rpc_server_response_bytes" + handler], 4000);
  EXPECT_EQ(collector.values["rpc_server_errors" + handler + " error_type=UNAVAILABLE"], 5);
  EXPECT_EQ(collector.values["rpc_server_shed" + handler + " reason=expired"], 6);
  EXPECT_EQ(collector.values["rpc_server_waiting" + handler], 7);
  EXPECT_EQ(collector.values["rpc_server_concurrency_limit" + handler], 8);
  EXPECT_EQ(collector.histograms["rpc_server_call_duration_seconds" + handler], 98u);
  EXPECT_EQ(collector.histograms["rpc_server_queue_duration_seconds" + handler], 0u);
  EXPECT_EQ(collector.histograms["rpc_server_handler_duration_seconds" + handler], 97u);
  EXPECT_EQ(collector.histograms.size(), 3u);
  EXPECT_EQ(collector.values.size(),
            ConnectionMetrics().size() + ManagerMetrics().size() + 3 + 1 + 1 + 4 + 1 + 8);
}

TEST(ExportMetricsTest, FamiliesAreTheSameWithoutPeers) {
  Collector all, none;
  ExportMetrics(Sample(), all);
  ExportMetrics(ManagerStats(), none);
  EXPECT_EQ(all.families, none.families);
  EXPECT_EQ(none.values.size(), ManagerMetrics().size() + 3);  // those of former clients
}

TEST(ExportMetricsTest, SeriesDoNotGrowWithHttpConnections) {
  ManagerStats stats = Sample();
  Collector before, after;
  ExportMetrics(stats, before);
  for (const char* name : {"http 10.0.0.1 #1", "http 10.0.0.1 #2"}) stats.peers[name].bytes_in = 1;
  ExportMetrics(stats, after);
  EXPECT_EQ(after.values, before.values);
}

TEST(ExportMetricsTest, HttpConnectionsShareOneSeries) {
  Collector collector;
  ExportMetrics(ManagerStats{.http_clients = {.bytes_in = 7, .connects = 2}}, collector);
  EXPECT_EQ(collector.values["bytes_in peer=http #all"], 7);
}

TEST(ExportMetricsTest, ClosedHttpConnectionsCountOnceAndAreNoPeerThatIsDown) {
  ManagerStats stats{.former_clients = {.bytes_in = 105},
                     .http_clients = {.bytes_in = 7, .connects = 2}};
  stats.peers["http 10.0.0.1 #2"].bytes_in = 2;
  Collector collector;
  ExportMetrics(stats, collector);
  EXPECT_EQ(collector.values["former_clients_bytes_in"], 100);
  EXPECT_FALSE(collector.values.contains("connected peer=http #all"));
}

// The list is by hand: no number of the two structs may be forgotten.
TEST(ExportMetricsTest, ListsEveryNumber) {
  // host, state, round_trip, since_last_pong, drops and error are no plain numbers.
  static_assert(sizeof(ConnectionStats) == 2 * sizeof(std::string) +
                                               sizeof(uint64_t) * (1 + 23 + 2) +
                                               sizeof(std::map<std::string, uint64_t>));
  EXPECT_EQ(ConnectionMetrics().size(), 23u);
  static_assert(sizeof(ManagerStats) ==
                3 * sizeof(ConnectionStats) + 2 * sizeof(std::map<int, int>) +
                    22 * sizeof(uint64_t) + sizeof(std::vector<std::string>) +
                    2 * sizeof(std::optional<double>) + 3 * sizeof(std::vector<HandlerStats>) +
                    sizeof(decltype(ManagerStats::io_threads)));
  EXPECT_EQ(ManagerMetrics().size(), 22u);
}

TEST(ExportMetricsTest, EachIoThreadHasASeries) {
  ManagerStats stats;
  stats.io_threads.resize(2);
  stats.io_threads[1].cpu_seconds = 1.5;
  Collector collector;
  ExportMetrics(stats, collector);
  EXPECT_EQ(collector.values.at("io_thread_cpu_microseconds thread=0"), 0);
  EXPECT_EQ(collector.values.at("io_thread_cpu_microseconds thread=1"), 1'500'000);
}

}  // namespace
}  // namespace grid
