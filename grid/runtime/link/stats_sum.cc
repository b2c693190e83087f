#include "grid/runtime/link/stats_sum.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "grid/metrics.h"

namespace grid::internal {

void AddCounters(const SessionCounters& counters, ConnectionStats* stats) {
  stats->bytes_in += (counters.relays ? counters.from_client.bytes : counters.bytes_in).Get();
  stats->bytes_out += (counters.relays ? counters.to_client.bytes : counters.bytes_out).Get();
  stats->messages_in +=
      (counters.relays ? counters.from_client.messages : counters.messages_in).Get();
  stats->messages_out +=
      (counters.relays ? counters.to_client.messages : counters.messages_out).Get();
  stats->merged_in += counters.merged_in.Get();
  stats->merged_out += counters.merged_out.Get();
  stats->writes += counters.writes.Get();
  stats->compressed_in += counters.compressed_in.Get();
  stats->compressed_out += counters.compressed_out.Get();
  stats->saved_bytes_in += counters.saved_bytes_in.Get();
  stats->saved_bytes_out += counters.saved_bytes_out.Get();
  stats->compression_skipped += counters.compression_skipped.Get();
  stats->resets += counters.resets.Get();
  stats->drained += counters.drained.Get();
  for (size_t i = 0; i < counters.drops.size(); ++i) {
    const uint64_t n = counters.drops[i].Get();
    if (n > 0) stats->drops[std::string(DropName(static_cast<Drop>(i)))] += n;
  }
}

void AddGauges(const SessionCounters& counters, TimePoint now, ConnectionStats* stats) {
  using std::chrono::duration_cast;
  stats->outgoing_requests += counters.outgoing_requests.Get();
  stats->incoming_requests += counters.incoming_requests.Get();
  stats->outgoing_streams += counters.outgoing_streams.Get();
  stats->incoming_streams += counters.incoming_streams.Get();
  stats->peer_draining += counters.peer_draining.Get();
  stats->output_bytes += counters.output_bytes.Get();
  stats->round_trip = std::chrono::nanoseconds(counters.round_trip_ns.Get());
  if (const uint64_t at = counters.last_pong_ns.Get(); at > 0) {
    stats->since_last_pong = duration_cast<std::chrono::milliseconds>(now.time_since_epoch() -
                                                                      std::chrono::nanoseconds(at));
  }
}

void AddStats(const ConnectionStats& host, ConnectionStats* sum) {
  for (const auto& metric : ConnectionMetrics()) sum->*metric.value += host.*metric.value;
  sum->round_trip = std::max(sum->round_trip, host.round_trip);
  sum->since_last_pong = std::max(sum->since_last_pong, host.since_last_pong);
  for (const auto& [reason, n] : host.drops) sum->drops[reason] += n;
}

void AddCallStats(const CallCounters& counters, HandlerStats* sum) {
  sum->stream |= counters.stream();
  sum->calls += counters.begun();
  sum->running += counters.running();
  sum->request_bytes += counters.request_bytes();
  sum->response_bytes += counters.response_bytes();
  for (size_t code = 0; code < CallCounters::kCodes; ++code) {
    if (const uint64_t failed = counters.errors(code); failed > 0) {
      sum->errors[absl::StatusCodeToString(static_cast<absl::StatusCode>(code))] += failed;
    }
  }
  for (size_t i = 0; i < static_cast<size_t>(Shed::kCount); ++i) {
    const auto why = static_cast<Shed>(i);
    if (const uint64_t shed = counters.shed(why); shed > 0) {
      sum->shed[std::string(ShedName(why))] += shed;
    }
  }
  counters.duration().AddTo(&sum->duration);
  counters.queued().AddTo(&sum->queued);
  counters.in_handler().AddTo(&sum->in_handler);
}

}  // namespace grid::internal
