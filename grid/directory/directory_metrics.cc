#include "grid/directory/directory_metrics.h"

namespace grid {
namespace {

using enum MetricKind;

constexpr FieldMetric<DirectoryStats> kDirectory[] = {
    {{"directory_ready", kGauge, "1 while the session's lease is valid"}, &DirectoryStats::ready},
    {{"directory_registrations", kGauge, "Names held or being released"},
     &DirectoryStats::registrations},
    {{"directory_watches", kGauge, "Watches"}, &DirectoryStats::watches},
    {{"directory_operations", kGauge, "Operations in flight"}, &DirectoryStats::operations},
    {{"directory_renewals", kCounter, "Renewals of the lease"}, &DirectoryStats::renewals},
    {{"directory_renewals_failed", kCounter, "Renewals that failed"},
     &DirectoryStats::renewals_failed},
    {{"directory_lapsed", kCounter, "Sessions whose lease expired or was revoked"},
     &DirectoryStats::lapsed},
    {{"directory_lost", kCounter, "Registrations lost with their session"}, &DirectoryStats::lost},
    {{"directory_claimed", kCounter, "Names re-registered after a directory restart or failover"},
     &DirectoryStats::claimed},
    {{"directory_retries", kCounter, "Retries"}, &DirectoryStats::retries},
    {{"directory_stale", kCounter, "Lookups served from a stale cache"}, &DirectoryStats::stale},
    {{"directory_coalesced", kCounter, "Watches whose reader was too slow"},
     &DirectoryStats::coalesced},
    {{"directory_resubscribed", kCounter, "Watches restarted after losing the directory"},
     &DirectoryStats::resubscribed},
    {{"directory_connections", kCounter, "Connections opened to etcd"},
     &DirectoryStats::connections},
    {{"directory_reused", kCounter, "Requests that reused a connection to etcd"},
     &DirectoryStats::reused},
    {{"directory_registration_limit", kCounter,
      "Registrations refused: max_registrations, which is a Node's max_names"},
     &DirectoryStats::registration_limit},
    {{"directory_watch_limit", kCounter, "Watches refused: max_watches"},
     &DirectoryStats::watch_limit},
    {{"directory_operation_limit", kCounter, "Operations refused: max_operations"},
     &DirectoryStats::operation_limit},
    {{"directory_cache_limit", kCounter, "Cached lookups evicted: max_cached"},
     &DirectoryStats::cache_limit},
    {{"directory_answer_limit", kCounter, "Responses from etcd rejected: max_answer_bytes"},
     &DirectoryStats::answer_limit},
    {{"directory_request_limit", kCounter, "Attempts not sent in time: max_requests"},
     &DirectoryStats::request_limit},
    {{"directory_watches_interrupted", kGauge, "Watches that have lost the directory"},
     &DirectoryStats::watches_interrupted},
    {{"directory_watches_silent", kCounter, "Watches restarted because etcd did not respond"},
     &DirectoryStats::watches_silent},
    {{"directory_subscriptions_unconfirmed", kCounter,
      "Subscriptions that a publisher did not confirm in time, so they may have missed "
      "publications; disconnected publishers and lagging watches on etcd are not covered"},
     &DirectoryStats::subscriptions_unconfirmed},
};

constexpr FieldMetric<RegistryStats> kRegistry[] = {
    {{"registry_entries", kGauge, "Registrations"}, &RegistryStats::entries},
    {{"registry_sessions", kGauge, "Members with a session"}, &RegistryStats::sessions},
    {{"registry_watches", kGauge, "Watches"}, &RegistryStats::watches},
    {{"registry_registered", kCounter, "Registrations made"}, &RegistryStats::registered},
    {{"registry_claimed", kCounter, "Names re-registered after a restart or failover"},
     &RegistryStats::claimed},
    {{"registry_deregistered", kCounter, "Registrations released"}, &RegistryStats::deregistered},
    {{"registry_expired", kCounter, "Sessions whose lease expired"}, &RegistryStats::expired},
    {{"registry_superseded", kCounter, "Sessions ended by a newer incarnation"},
     &RegistryStats::superseded},
    {{"registry_flushed", kCounter, "Registrations removed by a flush"}, &RegistryStats::flushed},
    {{"registry_coalesced", kCounter, "Watches whose reader was too slow"},
     &RegistryStats::coalesced},
    {{"registry_entry_limit", kCounter,
      "Registrations refused: max_entries, which is a Node's max_names"},
     &RegistryStats::entry_limit},
    {{"registry_session_limit", kCounter, "Sessions refused: max_sessions"},
     &RegistryStats::session_limit},
    {{"registry_watch_limit", kCounter, "Watches refused: max_watches"},
     &RegistryStats::watch_limit},
    {{"registry_already_held", kCounter, "Registrations refused because the name is already held"},
     &RegistryStats::already_held},
};

}  // namespace

absl::Span<const FieldMetric<DirectoryStats>> DirectoryMetrics() { return kDirectory; }
absl::Span<const FieldMetric<RegistryStats>> RegistryMetrics() { return kRegistry; }

void ExportMetrics(const DirectoryStats& stats, MetricsSink& sink) {
  ExportFields(DirectoryMetrics(), stats, sink);
}
void ExportMetrics(const RegistryStats& stats, MetricsSink& sink) {
  ExportFields(RegistryMetrics(), stats, sink);
}

}  // namespace grid
