#include "grid/actor/actor_metrics.h"

#include "grid/actor/kind_starter.h"
#include "grid/actor/patrol.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"

namespace grid {
namespace {

using enum MetricKind;

constexpr FieldMetric<ActorStats> kActors[] = {
    {{"actor_residents", kGauge, "Local actors and mailboxes"}, &ActorStats::residents},
    {{"actor_started", kCounter, "Actors and mailboxes that started and registered their names"},
     &ActorStats::started},
    {{"actor_start_failed", kCounter, "Actors and mailboxes that failed to start"},
     &ActorStats::start_failed},
    {{"actor_mailbox_letters", kGauge, "Messages queued in mailboxes"},
     &ActorStats::mailbox_letters},
    {{"actor_handled", kCounter, "Messages whose handlers have finished"}, &ActorStats::handled},
    {{"actor_failed", kCounter, "Error responses returned by actors"}, &ActorStats::failed},
    {{"actor_unheard", kCounter, "Actor errors with no caller waiting for them"},
     &ActorStats::unheard},
    {{"actor_unread", kCounter, "Messages rejected, mostly because they could not be decoded"},
     &ActorStats::unread},
    {{"actor_unencodable", kCounter, "Responses that could not be encoded"},
     &ActorStats::unencodable},
    {{"actor_no_reply", kCounter,
      "Messages dropped without a response while the caller was waiting"},
     &ActorStats::no_reply},
    {{"actor_exceptions", kCounter, "Exceptions thrown by handlers, timers and actor starts"},
     &ActorStats::exceptions},
    {{"actor_restarts", kCounter, "Restarts of actors"}, &ActorStats::restarts},
    {{"actor_restart_limit", kCounter, "Actors stopped: max_restarts"}, &ActorStats::restart_limit},
    {{"actor_rejected_full", kCounter, "Messages rejected by a full mailbox"},
     &ActorStats::rejected_full},
    {{"actor_dropped_oldest", kCounter, "Messages evicted to make room for a newer one"},
     &ActorStats::dropped_oldest},
    {{"actor_waited", kCounter, "Messages that waited for room in a mailbox"}, &ActorStats::waited},
    {{"actor_waiting_rejected", kCounter,
      "Messages rejected because too many were waiting for room"},
     &ActorStats::waiting_rejected},
    {{"actor_closed", kCounter, "Messages rejected by a closed mailbox"}, &ActorStats::closed},
    {{"actor_expired", kCounter, "Messages whose deadline passed in the mailbox"},
     &ActorStats::expired},
    {{"actor_cancelled", kCounter, "Messages cancelled by the sender while in the mailbox"},
     &ActorStats::cancelled},
    {{"actor_unknown_type", kCounter, "Messages of a type for which the actor has no handler"},
     &ActorStats::unknown_type},
    {{"actor_skipped_type", kCounter, "Publications that a subscriber of another type has skipped"},
     &ActorStats::skipped_type},
    {{"actor_publications_lost", kCounter,
      "Queued publications that were reported as OK and did not arrive"},
     &ActorStats::publications_lost},
    {{"actor_starved", kCounter, "Seconds in which handlers occupied all actor threads"},
     &ActorStats::starved},
    {{"actor_leases_lost", kCounter, "Actors and mailboxes that lost their lease"},
     &ActorStats::leases_lost},
    {{"actor_reclaimed", kCounter, "Shared names registered again after a lost lease"},
     &ActorStats::reclaimed},
    {{"actor_timers_run", kCounter, "Timers that fired"}, &ActorStats::timers_run},
    {{"actor_idle_ended", kCounter,
      "Actors stopped after no message arrived for ActorOptions::idle"},
     &ActorStats::idle_ended},
    {{"actor_timer_limit", kCounter, "Timers refused: max_timers"}, &ActorStats::timer_limit},
    {{"actor_actor_limit", kCounter, "Starts refused: max_actors"}, &ActorStats::actor_limit},
    {{"actor_deliveries", kGauge, "Messages from other processes that are in flight"},
     &ActorStats::deliveries},
    {{"actor_delivery_limit", kCounter, "Messages refused: max_deliveries"},
     &ActorStats::delivery_limit},
    {{"actor_malformed", kCounter, "Malformed deliveries"}, &ActorStats::malformed},
    {{"actor_missing", kCounter, "Messages for a target that is not on this node"},
     &ActorStats::missing},
    {{"actor_untrusted", kCounter, "Messages rejected because the sender is not a trusted caller"},
     &ActorStats::untrusted},
    {{"actor_remembered", kGauge, "Results kept for deduplication"}, &ActorStats::remembered},
    {{"actor_repeated", kCounter, "Duplicate calls that were not executed again"},
     &ActorStats::repeated},
    {{"actor_remembered_limit", kCounter, "Calls refused: max_remembered"},
     &ActorStats::remembered_limit},
    {{"actor_calls", kCounter, "Calls started"}, &ActorStats::calls},
    {{"actor_sends", kCounter, "Sends started"}, &ActorStats::sends},
    {{"actor_gathers", kCounter, "Gathers started"}, &ActorStats::gathers},
    {{"actor_under_way", kGauge, "Calls, sends and gathers in flight"}, &ActorStats::under_way},
    {{"actor_watches", kGauge, "Selectors that are watched in the directory"},
     &ActorStats::watches},
    {{"actor_retries", kCounter, "Retries"}, &ActorStats::retries},
    {{"actor_retry_budget", kCounter, "Retries after overload that the retry budget prevented"},
     &ActorStats::retry_budget},
    {{"actor_refreshed", kCounter, "Directory lookups repeated because the target was not found"},
     &ActorStats::refreshed},
    {{"actor_resolved", kCounter, "Directory lookups"}, &ActorStats::resolved},
    {{"actor_stale", kCounter, "Directory lookups served from a stale cache"}, &ActorStats::stale},
    {{"actor_targets_failed", kCounter, "Targets removed from load balancing after a failure"},
     &ActorStats::targets_failed},
    {{"actor_verbs_expired", kCounter, "Operations that exceeded their deadline"},
     &ActorStats::verbs_expired},
    {{"actor_verbs_cancelled", kCounter, "Operations cancelled by their caller"},
     &ActorStats::verbs_cancelled},
    {{"actor_waiting_calls", kGauge, "Messages that wait for a holder of a name"},
     &ActorStats::waiting_calls},
    {{"actor_call_limit", kCounter, "Operations refused: max_calls"}, &ActorStats::call_limit},
    {{"actor_waiting_limit", kCounter, "Operations refused: max_waiting_calls"},
     &ActorStats::waiting_limit},
    {{"actor_target_limit", kCounter, "Operations refused: max_targets"},
     &ActorStats::target_limit},
    {{"actor_fan_out_limit", kCounter, "Deliveries to members that were queued: max_fan_out"},
     &ActorStats::fan_out_limit},
    {{"actor_handle_limit", kCounter,
      "Operations that used a directory lookup instead of a watch: max_handles"},
     &ActorStats::handle_limit},
    {{"actor_locations", kGauge, "Names in the location table"}, &ActorStats::locations},
    {{"actor_location_limit", kCounter, "Names evicted from the location table: max_locations"},
     &ActorStats::location_limit},
    {{"actor_rebalanced", kCounter, "Actors moved to other members by rebalancing"},
     &ActorStats::rebalanced},
    {{"actor_stop_hooks_failed", kCounter,
      "Stop hooks that failed, or were skipped or cancelled; alert on it, because each may be a "
      "lost state"},
     &ActorStats::stop_hooks_failed},
    {{"actor_stuck", kGauge, "Actors whose handler still runs well past the deadline of its call"},
     &ActorStats::stuck},
    {{"actor_revivals_waiting", kGauge,
      "Lost actors that wait to be started again; each host has all, so take the maximum and not "
      "the sum; GridRevivalsFailing fires after 10 min"},
     &ActorStats::revivals_waiting},
    {{"actor_kinds_failing", kGauge,
      "Kinds whose actors keep failing to start; gridctl status and the console show each as a "
      "problem, with its last error; the alert is GridActorStartsFailing"},
     &ActorStats::kinds_failing},
};

constexpr MetricFamily kResidentsByKind{"actor_residents_by_kind", kGauge,
                                        "Actors and mailboxes of the 100 largest kinds"};
constexpr MetricFamily kWaitingByKind{
    "actor_waiting_by_kind", kGauge,
    "Messages queued in mailboxes, of the 100 kinds with the most"};

constexpr HandlerFamilies kLetterFamilies = {
    .fields = {{
        {{"actor_letters", kCounter, "Messages that reached an actor, or failed before that"},
         &HandlerStats::calls},
        {{"actor_letters_running", kGauge, "Messages being handled"}, &HandlerStats::running},
        {{"actor_letter_bytes", kCounter, "Bytes of the bodies of messages"},
         &HandlerStats::request_bytes},
        {{"actor_answer_bytes", kCounter, "Bytes of the bodies of responses"},
         &HandlerStats::response_bytes},
    }},
    .errors = {"actor_letter_errors", kCounter,
               "Messages that got an error response or missed their deadline"},
    .duration = {"actor_handler_duration_seconds", kGauge,
                 "Time until the handler of a message returned, even if it responded later"},
    .queued = {"actor_mailbox_duration_seconds", kGauge,
               "Time that a message spent in the mailbox"},
};

constexpr FieldMetric<KindHostStats> kKindHosts[] = {
    {{"kind_started", kCounter, "Actors started"}, &KindHostStats::started},
    {{"kind_already_running", kCounter, "Starts that found the name held"},
     &KindHostStats::already_running},
    {{"kind_refused", kCounter, "Starts refused by an admission filter"}, &KindHostStats::refused},
    {{"kind_no_kind", kCounter, "Starts of a kind that is not hosted here"},
     &KindHostStats::no_kind},
    {{"kind_failed", kCounter, "Starts that failed"}, &KindHostStats::failed},
    {{"kind_stopped", kCounter, "Actors stopped"}, &KindHostStats::stopped},
    {{"kind_killed", kCounter, "Actors killed because they did not stop in time"},
     &KindHostStats::killed},
    {{"kind_under_way", kGauge, "Starts and stops in progress"}, &KindHostStats::under_way},
    {{"kind_limit", kCounter, "Starts and stops refused: max_under_way"}, &KindHostStats::limit},
};

constexpr FieldMetric<KindStarterStats> kKindStarters[] = {
    {{"starter_started", kCounter, "Actors started"}, &KindStarterStats::started},
    {{"starter_already_running", kCounter, "Starts that found the name held"},
     &KindStarterStats::already_running},
    {{"starter_refused", kCounter, "Starts refused by an admission filter"},
     &KindStarterStats::refused},
    {{"starter_failed", kCounter, "Starts that failed for another reason"},
     &KindStarterStats::failed},
    {{"starter_retries", kCounter, "Retries"}, &KindStarterStats::retries},
    {{"starter_under_way", kGauge, "Starts in progress"}, &KindStarterStats::under_way},
    {{"starter_limit", kCounter, "Starts refused: max_under_way"}, &KindStarterStats::limit},
};

constexpr FieldMetric<PatrolStats> kPatrols[] = {
    {{"patrol_acting", kGauge, "1 while this process is the active supervisor"},
     &PatrolStats::acting},
    {{"patrol_desired", kGauge, "Desired number of actors, at the active supervisor"},
     &PatrolStats::desired},
    {{"patrol_running", kGauge, "Running actors, at the active supervisor"}, &PatrolStats::running},
    {{"patrol_started", kCounter, "Actors started"}, &PatrolStats::started},
    {{"patrol_stopped", kCounter, "Actors stopped"}, &PatrolStats::stopped},
    {{"patrol_killed", kCounter, "Actors killed because they did not stop in time"},
     &PatrolStats::killed},
    {{"patrol_start_failures", kCounter, "Starts that failed"}, &PatrolStats::start_failures},
    {{"patrol_stop_failures", kCounter, "Stops that failed"}, &PatrolStats::stop_failures},
    {{"patrol_count_errors", kCounter, "Times that the count function threw or exceeded max_count"},
     &PatrolStats::count_errors},
    {{"patrol_terms", kCounter, "Times that this process became the active supervisor"},
     &PatrolStats::terms},
    {{"patrol_lost", kCounter, "Times that the active supervisor lost its lease"},
     &PatrolStats::lost},
};

constexpr FieldMetric<PublisherStats> kPublishers[] = {
    {{"publisher_published", kCounter, "Publications started"}, &PublisherStats::published},
    {{"publisher_republished", kCounter, "Publications sent again"}, &PublisherStats::republished},
    {{"publisher_reached", kCounter, "Subscribers reached, summed over publications"},
     &PublisherStats::reached},
    {{"publisher_failed", kCounter,
      "Subscribers not reached, summed over publications; one that is away counts, even if the "
      "message arrives later"},
     &PublisherStats::failed},
    {{"publisher_not_published", kCounter,
      "Publications that failed before any subscriber was contacted"},
     &PublisherStats::not_published},
    {{"publisher_waiting", kGauge, "Queued publications"}, &PublisherStats::waiting},
    {{"publisher_under_way", kGauge, "Publications in flight"}, &PublisherStats::under_way},
    {{"publisher_queue_limit", kCounter, "Publications rejected: max_queue or max_queue_bytes"},
     &PublisherStats::queue_limit},
    {{"publisher_cancelled", kCounter, "Publications cancelled by their callers"},
     &PublisherStats::cancelled},
    {{"publisher_missed", kCounter, "Messages that slow or failed subscribers did not get"},
     &PublisherStats::missed},
    {{"publisher_given_up", kCounter, "Slow subscribers that were evicted"},
     &PublisherStats::given_up},
};

constexpr FieldMetric<ProducerStats> kProducers[] = {
    {{"producer_produced", kCounter, "Items accepted"}, &ProducerStats::produced},
    {{"producer_sent", kCounter, "Items sent"}, &ProducerStats::sent},
    {{"producer_failed", kCounter, "Items that could not be sent"}, &ProducerStats::failed},
    {{"producer_batches", kCounter, "Batches sent"}, &ProducerStats::batches},
    {{"producer_failures", kCounter, "Batch failures"}, &ProducerStats::failures},
    {{"producer_retries", kCounter, "Batch retries"}, &ProducerStats::retries},
    {{"producer_queue_limit", kCounter, "Items rejected: max_queue or max_queue_bytes"},
     &ProducerStats::queue_limit},
    {{"producer_refused", kCounter, "Items that could not be encoded, or came after the stop"},
     &ProducerStats::refused},
    {{"producer_decision_errors", kCounter, "Exceptions thrown by on_failure"},
     &ProducerStats::decision_errors},
    {{"producer_waiting", kGauge, "Items that are not sent yet"}, &ProducerStats::waiting},
    {{"producer_waiting_bytes", kGauge, "Bytes of items that are not sent yet"},
     &ProducerStats::waiting_bytes},
    {{"producer_under_way", kGauge, "Items in the batch in flight"}, &ProducerStats::under_way},
};

constexpr FieldMetric<SequenceCheck::Stats> kSequences[] = {
    {{"sequence_publishers", kGauge, "Publishers tracked"}, &SequenceCheck::Stats::publishers},
    {{"sequence_seen", kCounter, "Publications seen"}, &SequenceCheck::Stats::seen},
    {{"sequence_missed", kGauge, "Publications that were skipped and have not arrived since"},
     &SequenceCheck::Stats::missed},
    {{"sequence_late", kCounter, "Publications that came late"}, &SequenceCheck::Stats::late},
    {{"sequence_duplicates", kCounter, "Duplicate publications"},
     &SequenceCheck::Stats::duplicates},
    {{"sequence_restarts", kCounter, "Publisher restarts"}, &SequenceCheck::Stats::restarts},
    {{"sequence_outdated", kCounter, "Publications from before a restart of their publisher"},
     &SequenceCheck::Stats::outdated},
    {{"sequence_forgotten", kCounter, "Publishers evicted: max_publishers"},
     &SequenceCheck::Stats::forgotten},
};

}  // namespace

absl::Span<const FieldMetric<ActorStats>> ActorMetrics() { return kActors; }
absl::Span<const FieldMetric<KindHostStats>> KindHostMetrics() { return kKindHosts; }
absl::Span<const FieldMetric<KindStarterStats>> KindStarterMetrics() { return kKindStarters; }
absl::Span<const FieldMetric<PatrolStats>> PatrolMetrics() { return kPatrols; }
absl::Span<const FieldMetric<PublisherStats>> PublisherMetrics() { return kPublishers; }
absl::Span<const FieldMetric<ProducerStats>> ProducerMetrics() { return kProducers; }
absl::Span<const FieldMetric<SequenceCheck::Stats>> SequenceCheckMetrics() { return kSequences; }

void ExportMetrics(const ActorStats& stats, MetricsSink& sink) {
  ExportFields(ActorMetrics(), stats, sink);
  ExportCounts(kResidentsByKind, "kind", stats.residents_by_kind, sink);
  ExportCounts(kWaitingByKind, "kind", stats.waiting_by_kind, sink);
  ExportHandlers(kLetterFamilies, stats.handlers, sink);
}
void ExportMetrics(const KindHostStats& stats, MetricsSink& sink) {
  ExportFields(KindHostMetrics(), stats, sink);
}
void ExportMetrics(const KindStarterStats& stats, MetricsSink& sink) {
  ExportFields(KindStarterMetrics(), stats, sink);
}
void ExportMetrics(const PatrolStats& stats, MetricsSink& sink) {
  ExportFields(PatrolMetrics(), stats, sink);
}
void ExportMetrics(const PublisherStats& stats, MetricsSink& sink) {
  ExportFields(PublisherMetrics(), stats, sink);
}
void ExportMetrics(const ProducerStats& stats, MetricsSink& sink) {
  ExportFields(ProducerMetrics(), stats, sink);
}
void ExportMetrics(const SequenceCheck::Stats& stats, MetricsSink& sink) {
  ExportFields(SequenceCheckMetrics(), stats, sink);
}

}  // namespace grid
