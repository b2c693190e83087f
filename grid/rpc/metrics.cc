#include "grid/metrics.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "grid/base/host_url.h"

namespace grid {
namespace {

using enum MetricKind;

constexpr FieldMetric<ConnectionStats> kConnection[] = {
    {{"bytes_in", kCounter,
      "Bytes of grid messages received, with attachments and without framing"},
     &ConnectionStats::bytes_in},
    {{"bytes_out", kCounter, "Bytes of grid messages sent, with attachments and without framing"},
     &ConnectionStats::bytes_out},
    {{"messages_in", kCounter, "Grid messages received"}, &ConnectionStats::messages_in},
    {{"messages_out", kCounter, "Grid messages sent"}, &ConnectionStats::messages_out},
    {{"merged_in", kCounter, "Messages received inside a Merged"}, &ConnectionStats::merged_in},
    {{"merged_out", kCounter, "Messages sent inside a Merged"}, &ConnectionStats::merged_out},
    {{"writes", kCounter, "Writes to the connection, each of up to 16 WebSocket messages"},
     &ConnectionStats::writes},
    {{"outgoing_requests", kGauge, "Requests waiting for a response"},
     &ConnectionStats::outgoing_requests},
    {{"incoming_requests", kGauge,
      "Requests being served, except those that an I/O-thread handler serves at once"},
     &ConnectionStats::incoming_requests},
    {{"outgoing_streams", kGauge, "Streams opened to the peer"},
     &ConnectionStats::outgoing_streams},
    {{"incoming_streams", kGauge, "Streams opened by the peer"},
     &ConnectionStats::incoming_streams},
    {{"compressed_in", kCounter, "Payloads that came compressed"}, &ConnectionStats::compressed_in},
    {{"compressed_out", kCounter, "Payloads sent compressed"}, &ConnectionStats::compressed_out},
    {{"saved_bytes_in", kCounter, "Bytes that compression saved of payloads received"},
     &ConnectionStats::saved_bytes_in},
    {{"saved_bytes_out", kCounter, "Bytes that compression saved of payloads sent"},
     &ConnectionStats::saved_bytes_out},
    {{"compression_skipped", kCounter,
      "Payloads sent uncompressed because compression saved too little"},
     &ConnectionStats::compression_skipped},
    {{"resets", kCounter,
      "Requests and streams that the peer cancelled while they ran, and streams on which it broke "
      "the protocol"},
     &ConnectionStats::resets},
    {{"drained", kCounter, "Requests and streams of the peer that ended in a drain"},
     &ConnectionStats::drained},
    {{"peer_draining", kGauge, "1 while the peer is draining"}, &ConnectionStats::peer_draining},
    {{"same_name", kGauge,
      "1 while the peer refuses this node because another process has its name"},
     &ConnectionStats::same_name},
    {{"output_bytes", kGauge, "Bytes encoded and not yet written"}, &ConnectionStats::output_bytes},
    {{"connects", kCounter, "Connections established"}, &ConnectionStats::connects},
    {{"reconnects", kCounter, "Connections established after the first"},
     &ConnectionStats::reconnects},
};

constexpr MetricFamily kConnected{"connected", kGauge, "1 while there is a connection"};
constexpr MetricFamily kRoundTrip{"round_trip_seconds", kGauge,
                                  "Round trip of the last answered connection ping"};
constexpr MetricFamily kSincePong{"since_last_pong_seconds", kGauge,
                                  "Time since the last pong; missing before the first"};
constexpr MetricFamily kDrops{
    "drops", kCounter, "Dropped, refused or ignored messages and closed connections, by reason"};
constexpr MetricFamily kRefused{"refused", kCounter, "Incoming connections refused"};
constexpr MetricFamily kIoThreadCpu{"io_thread_cpu_microseconds", kCounter,
                                    "CPU time of each I/O thread"};
constexpr MetricFamily kCertificateDays{
    "certificate_days", kGauge,
    "Days until the earliest expiry in this node's certificate chain; missing without one"};

// Families of their own: as one more peer they would count a client twice in a sum of rates.
constexpr FieldMetric<ConnectionStats> kFormerClients[] = {
    {{"former_clients_connects", kCounter, "Connections of disconnected clients"},
     &ConnectionStats::connects},
    {{"former_clients_bytes_in", kCounter, "Bytes received from disconnected clients"},
     &ConnectionStats::bytes_in},
    {{"former_clients_bytes_out", kCounter, "Bytes sent to disconnected clients"},
     &ConnectionStats::bytes_out},
};
constexpr MetricFamily kFormerDrops{"former_clients_drops", kCounter,
                                    "Drops of disconnected clients"};

constexpr FieldMetric<ManagerStats> kManager[] = {
    {{"accepted", kCounter, "Upgraded incoming connections"}, &ManagerStats::accepted},
    {{"handshakes_pending", kGauge, "Incoming connections in their handshake"},
     &ManagerStats::handshakes_pending},
    {{"clients", kGauge, "Clients that are connected"}, &ManagerStats::clients},
    {{"draining", kGauge, "1 while this node is draining"}, &ManagerStats::draining},
    {{"worker_queue", kGauge, "Handlers waiting for a worker, or at a concurrency limit"},
     &ManagerStats::worker_queue},
    {{"worker_threads", kGauge,
      "Threads for handlers that may block, without those of a worker_executor"},
     &ManagerStats::worker_threads},
    {{"workers_exhausted", kCounter,
      "Times that handlers began to wait: max_worker_threads, or the system refused a thread"},
     &ManagerStats::workers_exhausted},
    {{"inline_calls", kCounter, "Calls of worker handlers that ran on the thread that read them"},
     &ManagerStats::inline_calls},
    {{"io_thread_takeovers", kCounter, "Times that a standby thread took over from an inline call"},
     &ManagerStats::io_thread_takeovers},
    {{"settings_not_applied", kGauge, "Files of settings whose content is not in force"},
     &ManagerStats::settings_not_applied},
    {{"setting_warnings", kGauge, "Warnings about the settings in force"},
     &ManagerStats::setting_warnings},
    {{"buffer_bytes_in_use", kGauge, "Bytes of buffers in use"},
     &ManagerStats::buffer_bytes_in_use},
    {{"buffer_bytes_retained", kGauge, "Bytes of free buffers kept for reuse"},
     &ManagerStats::buffer_bytes_retained},
    {{"buffers_taken", kCounter, "Buffers taken"}, &ManagerStats::buffers_taken},
    {{"buffers_allocated", kCounter, "Buffers taken that had to be allocated"},
     &ManagerStats::buffers_allocated},
    {{"buffers_refused", kCounter, "Buffers refused: max_buffered_bytes"},
     &ManagerStats::buffers_refused},
    {{"callback_exceptions", kCounter, "Exceptions of completions and callbacks that were logged"},
     &ManagerStats::callback_exceptions},
    {{"log_lines_dropped", kCounter, "Log lines that standard error did not accept"},
     &ManagerStats::log_lines_dropped},
    {{"stuck_handlers", kGauge, "Calls whose handler still runs well past their deadline or end"},
     &ManagerStats::stuck_handlers},
    {{"blocked_io_threads", kGauge, "I/O threads that have finished no event for 10 s"},
     &ManagerStats::blocked_io_threads},
    {{"saturated_io_threads", kGauge, "I/O threads that use at least 90 % of a core: io_threads"},
     &ManagerStats::saturated_io_threads},
    {{"upload_backlog_bytes", kGauge, "Unsent bytes of uploads that await their quorum"},
     &ManagerStats::upload_backlog_bytes},
};

// Named after the conventions of OpenTelemetry where they have a name.
constexpr HandlerFamilies kServed = {
    .fields = {{
        {{"rpc_server_calls", kCounter, "Calls served"}, &HandlerStats::calls},
        {{"rpc_server_running", kGauge, "Calls being served"}, &HandlerStats::running},
        {{"rpc_server_request_bytes", kCounter, "Request bytes received"},
         &HandlerStats::request_bytes},
        {{"rpc_server_response_bytes", kCounter, "Response bytes sent"},
         &HandlerStats::response_bytes},
    }},
    .errors = {"rpc_server_errors", kCounter, "Served calls that failed"},
    .duration = {"rpc_server_call_duration_seconds", kGauge,
                 "Time from the arrival of a call to its end"},
    .queued = {"rpc_server_queue_duration_seconds", kGauge, "Time that a call waited for a worker"},
    .in_handler = {"rpc_server_handler_duration_seconds", kGauge, "Time of a call in its handler"},
    .shed = {"rpc_server_shed", kCounter, "Calls dropped or rejected before their handler started"},
    .waiting = {"rpc_server_waiting", kGauge, "Calls that wait in the scheduler"},
    .concurrency_limit = {"rpc_server_concurrency_limit", kGauge,
                          "Calls that may run at a time: the lowest of max_concurrent, the "
                          "adaptive limit and the CPU limit; 0 without a limit"},
};
constexpr HandlerFamilies kCalled = {
    .fields = {{
        {{"rpc_client_calls", kCounter, "Outgoing calls, with each retry and hedge"},
         &HandlerStats::calls},
        {{"rpc_client_running", kGauge, "Outgoing calls in flight"}, &HandlerStats::running},
        {{"rpc_client_request_bytes", kCounter, "Request bytes sent"},
         &HandlerStats::request_bytes},
        {{"rpc_client_response_bytes", kCounter, "Response bytes received"},
         &HandlerStats::response_bytes},
    }},
    .errors = {"rpc_client_errors", kCounter,
               "Outgoing calls that failed, including those that were never sent"},
    .duration = {"rpc_client_call_duration_seconds", kGauge,
                 "Time from the sending of a call to its end"},
    .queued = {},
    .shed = {"rpc_client_shed", kCounter, "Retries that the retry budget has prevented"},
};

void AddHandlerStats(const HandlerStats& row, HandlerStats* sum) {
  for (const auto& field : kServed.fields) sum->*field.value += row.*field.value;
  sum->stream |= row.stream;
  sum->waiting += row.waiting;
  for (const auto& [code, count] : row.errors) sum->errors[code] += count;
  for (const auto& [reason, count] : row.shed) sum->shed[reason] += count;
  sum->duration.Add(row.duration);
  sum->queued.Add(row.queued);
  sum->in_handler.Add(row.in_handler);
}

// `rows` are sorted by their handler.
std::vector<HandlerStats> WithSums(std::vector<HandlerStats> rows,
                                   const std::vector<HandlerStats>& removed, size_t most) {
  std::vector<HandlerStats> result;
  for (auto first = rows.begin(), end = first; first != rows.end(); first = end) {
    end = std::find_if(first, rows.end(),
                       [&](const HandlerStats& row) { return row.handler != first->handler; });
    if (static_cast<size_t>(end - first) - (first->subroute.empty() ? 1 : 0) <= most) {
      std::move(first, end, std::back_inserter(result));
      continue;
    }
    HandlerStats sum{.handler = first->handler, .subroute = "*", .name = first->name};
    for (auto row = first; row != end; ++row) {
      AddHandlerStats(*row, &sum);
      if (row->name != sum.name) sum.name.clear();
    }
    for (const HandlerStats& row : removed) {
      if (row.handler == sum.handler) AddHandlerStats(row, &sum);
    }
    result.push_back(std::move(sum));
  }
  return result;
}

// Closed HTTP connections stay in the series that all HTTP connections share.
ConnectionStats FormerClientsWithoutHttp(const ManagerStats& stats) {
  const auto subtract = [](const ConnectionStats& part, ConnectionStats& sum) {
    for (const auto& [family, value] : kFormerClients)
      sum.*value -= std::min(sum.*value, part.*value);
    for (auto& [reason, count] : sum.drops) {
      if (part.drops.contains(reason)) count -= std::min(count, part.drops.at(reason));
    }
  };
  ConnectionStats closed = stats.http_clients, former = stats.former_clients;
  for (const auto& [host, peer] : stats.peers) {
    if (WithoutConnectionNumber(host) != host) subtract(peer, closed);
  }
  subtract(closed, former);
  return former;
}

double Seconds(std::chrono::nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}

}  // namespace

absl::Span<const FieldMetric<ConnectionStats>> ConnectionMetrics() { return kConnection; }
absl::Span<const FieldMetric<ManagerStats>> ManagerMetrics() { return kManager; }

void ExportCounts(const MetricFamily& family, std::string_view label,
                  const std::map<std::string, uint64_t>& counts, MetricsSink& sink) {
  sink.Begin(family);
  for (const auto& [value, count] : counts) sink.Sample(family, {{label, value}}, count);
}

void ExportHandlers(const HandlerFamilies& families, const std::vector<HandlerStats>& handlers,
                    MetricsSink& sink) {
  std::vector<std::vector<MetricLabel>> labels;
  std::vector<std::string> ids;
  ids.reserve(handlers.size());
  for (const HandlerStats& of : handlers) {
    ids.push_back(std::to_string(of.handler));
    if (of.kind.empty()) {
      labels.push_back({{"rpc_method", ids.back()}, {"subroute", of.subroute}});
      if (!of.name.empty()) labels.back().push_back({"handler_name", of.name});
    } else {
      labels.push_back({{"kind", of.kind}, {"message_type", of.message_type}});
    }
  }
  const auto field = [&](const MetricFamily& family, uint64_t HandlerStats::*value) {
    if (family.name.empty()) return;
    sink.Begin(family);
    for (size_t i = 0; i < handlers.size(); ++i) sink.Sample(family, labels[i], handlers[i].*value);
  };
  for (const auto& [family, value] : families.fields) field(family, value);
  field(families.waiting, &HandlerStats::waiting);
  field(families.concurrency_limit, &HandlerStats::concurrency_limit);
  const auto counts = [&](const MetricFamily& family, std::string_view label,
                          std::map<std::string, uint64_t> HandlerStats::*by_value) {
    if (family.name.empty()) return;
    sink.Begin(family);
    for (size_t i = 0; i < handlers.size(); ++i) {
      for (const auto& [value, count] : handlers[i].*by_value) {
        std::vector<MetricLabel> all = labels[i];
        all.push_back({label, value});
        sink.Sample(family, all, count);
      }
    }
  };
  counts(families.errors, "error_type", &HandlerStats::errors);
  counts(families.shed, "reason", &HandlerStats::shed);
  const auto histogram = [&](const MetricFamily& family, Durations HandlerStats::*durations) {
    if (family.name.empty()) return;
    sink.BeginHistogram(family);
    for (size_t i = 0; i < handlers.size(); ++i) {
      sink.Histogram(family, labels[i], handlers[i].*durations);
    }
  };
  histogram(families.duration, &HandlerStats::duration);
  histogram(families.queued, &HandlerStats::queued);
  histogram(families.in_handler, &HandlerStats::in_handler);
}

void SumSubroutes(size_t most, ManagerStats* stats) {
  stats->served = WithSums(std::move(stats->served), stats->unregistered, most);
  stats->called = WithSums(std::move(stats->called), {}, most);
}

void ExportMetrics(const ManagerStats& stats, MetricsSink& sink) {
  const auto each_peer = [&](const MetricFamily& family, auto sample) {
    sink.Begin(family);
    for (const auto& [host, peer] : stats.peers) {
      if (WithoutConnectionNumber(host) == host) sample(MetricLabel{"peer", host}, peer);
    }
    // HTTP connections share one series, because each has a new name.
    if (stats.http_clients.connects > 0)
      sample(MetricLabel{"peer", "http #all"}, stats.http_clients);
  };
  for (const auto& [family, value] : kConnection) {
    const MetricFamily& of = family;
    const auto member = value;
    each_peer(of, [&](const MetricLabel& label, const ConnectionStats& peer) {
      sink.Sample(of, {label}, peer.*member);
    });
  }
  each_peer(kConnected, [&](const MetricLabel& label, const ConnectionStats& peer) {
    const bool connected = peer.state == ConnectionState::kConnected;
    // An HTTP client that has left is no peer that is down.
    if (connected || &peer != &stats.http_clients)
      sink.Sample(kConnected, {label}, static_cast<uint64_t>(connected));
  });
  each_peer(kRoundTrip, [&](const MetricLabel& label, const ConnectionStats& peer) {
    sink.Sample(kRoundTrip, {label}, Seconds(peer.round_trip));
  });
  each_peer(kSincePong, [&](const MetricLabel& label, const ConnectionStats& peer) {
    if (peer.since_last_pong.count() >= 0) {
      sink.Sample(kSincePong, {label}, Seconds(peer.since_last_pong));
    }
  });
  each_peer(kDrops, [&](const MetricLabel& label, const ConnectionStats& peer) {
    for (const auto& [reason, count] : peer.drops) {
      sink.Sample(kDrops, {label, {"reason", reason}}, count);
    }
  });
  const ConnectionStats former = FormerClientsWithoutHttp(stats);
  ExportFields<ConnectionStats>(kFormerClients, former, sink);
  ExportCounts(kFormerDrops, "reason", former.drops, sink);
  ExportCounts(kRefused, "reason", stats.refused, sink);
  sink.Begin(kIoThreadCpu);
  for (size_t i = 0; i < stats.io_threads.size(); ++i) {
    sink.Sample(kIoThreadCpu, {{"thread", std::to_string(i)}},
                static_cast<uint64_t>(stats.io_threads[i].cpu_seconds * 1e6));
  }
  sink.Begin(kCertificateDays);
  if (stats.certificate_days.has_value()) {
    sink.Sample(kCertificateDays, {}, *stats.certificate_days);
  }
  ExportFields(ManagerMetrics(), stats, sink);
  ExportHandlers(kServed, stats.served, sink);
  ExportHandlers(kCalled, stats.called, sink);
}

}  // namespace grid
