// ExportMetrics: a directory's statistics for a MetricsSink (grid/metrics.h), beside a Manager's.
//
//   grid::ExportMetrics(manager.Stats(), exporter);
//   grid::ExportMetrics(node.directory().Stats(), exporter);
//
// The families of a Directory begin with "directory_", those of a table that is kept in memory with
// "registry_". Pure functions, any thread.
#ifndef GRID_GRID_DIRECTORY_DIRECTORY_METRICS_H_
#define GRID_GRID_DIRECTORY_DIRECTORY_METRICS_H_

#include <cstdint>

#include "absl/types/span.h"
#include "grid/directory/directory.h"
#include "grid/metrics.h"

namespace grid {

// The table of names in the memory of a directory leader.
struct RegistryStats {
  uint64_t entries = 0, sessions = 0, watches = 0;  // gauges
  uint64_t registered = 0, claimed = 0, deregistered = 0;
  uint64_t expired = 0;     // sessions whose lease ran out
  uint64_t superseded = 0;  // sessions ended by a newer incarnation
  uint64_t flushed = 0;     // registrations removed by Flush
  uint64_t coalesced = 0;   // times that a reader was too slow
  // Calls refused by a limit, or because the name has a holder.
  uint64_t entry_limit = 0, session_limit = 0, watch_limit = 0, already_held = 0;
};

void ExportMetrics(const DirectoryStats& stats, MetricsSink& sink);
void ExportMetrics(const RegistryStats& stats, MetricsSink& sink);

// The fields, for exporters that need another form.
absl::Span<const FieldMetric<DirectoryStats>> DirectoryMetrics();
absl::Span<const FieldMetric<RegistryStats>> RegistryMetrics();

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_DIRECTORY_METRICS_H_
