// ExportMetrics: passes the statistics of actors in processes of their own to a MetricsSink
// (grid/metrics.h), like those of a Manager.
//
//   grid::ExportMetrics(*node.Stats().isolated, exporter);
//
// The families begin with "isolated_". Pure functions, any thread.
#ifndef GRID_GRID_ACTOR_ISOLATED_METRICS_H_
#define GRID_GRID_ACTOR_ISOLATED_METRICS_H_

#include "absl/types/span.h"
#include "grid/actor/isolated_processes.h"
#include "grid/metrics.h"

namespace grid {

void ExportMetrics(const IsolatedProcessesStats& stats, MetricsSink& sink);

// The exported fields, for other output formats.
absl::Span<const FieldMetric<IsolatedProcessesStats>> IsolatedProcessesMetrics();

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ISOLATED_METRICS_H_
