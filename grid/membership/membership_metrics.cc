#include "grid/membership/membership_metrics.h"

namespace grid {
namespace {

using enum MetricKind;

constexpr FieldMetric<MembershipStats> kMembership[] = {
    {{"membership_members", kGauge, "Members in the view, those that are down included"},
     &MembershipStats::members},
    {{"membership_joined", kGauge, "1 while this node is visible to the other members"},
     &MembershipStats::joined},
    {{"membership_views", kGauge, "The number of the newest view"}, &MembershipStats::views},
    {{"membership_lost", kCounter, "Times that this node lost its membership with its lease"},
     &MembershipStats::lost},
    {{"membership_suspected", kCounter, "Times that a silent member became suspect"},
     &MembershipStats::suspected},
    {{"membership_retries", kCounter, "Retries after a failure to join, update or watch"},
     &MembershipStats::retries},
    {{"membership_tombstones", kGauge, "Incarnations that were declared down"},
     &MembershipStats::tombstones},
    {{"membership_declared", kCounter, "Times that this member declared a member down"},
     &MembershipStats::declared},
    {{"membership_renounced", kCounter, "Times that this member was declared down"},
     &MembershipStats::renounced},
    {{"membership_ignored", kCounter, "Records of gossip ignored as invalid or unknown"},
     &MembershipStats::ignored},
    {{"membership_member_limit", kCounter, "Members left out: max_members"},
     &MembershipStats::member_limit},
    {{"membership_watch_limit", kCounter, "Watches refused: max_watches"},
     &MembershipStats::watch_limit},
    {{"membership_refuted", kCounter, "Times that this member refuted a suspicion"},
     &MembershipStats::refuted},
    {{"membership_bad_links", kCounter,
      "Times that other members reached a member that this one could not"},
     &MembershipStats::bad_links},
    {{"membership_key_limit", kCounter, "Shared values left out or refused: max_keys"},
     &MembershipStats::key_limit},
    {{"membership_value_limit", kCounter, "Shared values left out or refused: max_value_bytes"},
     &MembershipStats::value_limit},
    {{"membership_message_limit", kCounter, "Messages that were full: max_message_bytes"},
     &MembershipStats::message_limit},
};

}  // namespace

absl::Span<const FieldMetric<MembershipStats>> MembershipMetrics() { return kMembership; }

void ExportMetrics(const MembershipStats& stats, MetricsSink& sink) {
  ExportFields(MembershipMetrics(), stats, sink);
}

}  // namespace grid
