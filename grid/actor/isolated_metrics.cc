#include "grid/actor/isolated_metrics.h"

namespace grid {
namespace {

using enum MetricKind;

constexpr FieldMetric<IsolatedProcessesStats> kIsolated[] = {
    {{"isolated_running", kGauge, "Running processes of isolated actors"},
     &IsolatedProcessesStats::running},
    {{"isolated_started", kCounter, "Processes whose actor has started"},
     &IsolatedProcessesStats::started},
    {{"isolated_start_failures", kCounter, "Processes whose actor failed to start"},
     &IsolatedProcessesStats::start_failures},
    {{"isolated_start_timeouts", kCounter, "Processes whose actor did not start in time"},
     &IsolatedProcessesStats::start_timeouts},
    {{"isolated_died", kCounter, "Processes that exited unexpectedly"},
     &IsolatedProcessesStats::died},
    {{"isolated_killed", kCounter, "Processes killed because they did not exit in time"},
     &IsolatedProcessesStats::killed},
    {{"isolated_letters", kCounter, "Messages sent to processes"},
     &IsolatedProcessesStats::letters},
    {{"isolated_process_limit", kCounter, "Starts refused: max_processes"},
     &IsolatedProcessesStats::process_limit},
    {{"isolated_frame_limit", kCounter, "Messages refused: max_frame_bytes"},
     &IsolatedProcessesStats::frame_limit},
};

}  // namespace

absl::Span<const FieldMetric<IsolatedProcessesStats>> IsolatedProcessesMetrics() {
  return kIsolated;
}

void ExportMetrics(const IsolatedProcessesStats& stats, MetricsSink& sink) {
  ExportFields(IsolatedProcessesMetrics(), stats, sink);
}

}  // namespace grid
