// MetricsSink: receives every counter and gauge of a Manager, with names and labels, for export to
// Prometheus, OpenTelemetry or another system.
//
//   class Exporter final : public grid::MetricsSink {
//     void Sample(const grid::MetricFamily& family, absl::Span<const grid::MetricLabel> labels,
//                 grid::MetricValue value) override { ... }
//   };
//   Exporter exporter;
//   grid::ExportMetrics(manager.Stats(), exporter);     // at each scrape
//
// This is the only list of a Manager's statistics; gridnode makes its pages from it. Directories,
// memberships and actors have lists of their own, such as grid/directory/directory_metrics.h.
#ifndef GRID_GRID_METRICS_H_
#define GRID_GRID_METRICS_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/types/span.h"
#include "grid/stats.h"

namespace grid {

enum class MetricKind {
  kCounter,  // only grows, as long as the Manager lives
  kGauge,
};

// All samples of one name. Lives for ever.
struct MetricFamily {
  std::string_view name = {};  // "bytes_in"; ends with the unit unless that is bytes or a count
  MetricKind kind = MetricKind::kCounter;
  std::string_view help = {};  // a line, without a full stop
};

// `peer`: the name of the other host; `reason`: why something was dropped or refused. Of families
// that begin with "rpc_" `rpc_method` is the handler's id, `subroute` its subroute, `handler_name`
// its name if it has one, `error_type` the status of a call that failed. A program with several
// managers tells them apart by a label of its own, which its sink adds.
struct MetricLabel {
  std::string_view name = {};
  std::string_view value = {};
};

// Counters are always uint64_t.
using MetricValue = std::variant<uint64_t, double>;

// Called inside ExportMetrics, on its thread. `labels` are valid only during Sample.
class MetricsSink {
 public:
  virtual ~MetricsSink() = default;
  // Comes before the samples of each family, also when there are none.
  virtual void Begin(const MetricFamily& family) { (void)family; }
  virtual void Sample(const MetricFamily& family, absl::Span<const MetricLabel> labels,
                      MetricValue value) = 0;

  // The same for histograms of durations, whose names end in "_seconds"; their `kind` means nothing.
  virtual void BeginHistogram(const MetricFamily& family) { (void)family; }
  virtual void Histogram(const MetricFamily& family, absl::Span<const MetricLabel> labels,
                         const Durations& durations) {
    (void)family, (void)labels, (void)durations;
  }
};

// A field of `Stats` that is a plain number.
template <typename Stats>
struct FieldMetric {
  MetricFamily family;  // named after the field, with a prefix such as "directory_" or none
  uint64_t Stats::*value;
};

// One sample of each of `fields`, without labels.
template <typename Stats>
void ExportFields(absl::Span<const FieldMetric<Stats>> fields, const Stats& stats,
                  MetricsSink& sink) {
  for (const auto& [family, value] : fields) {
    sink.Begin(family);
    sink.Sample(family, {}, stats.*value);
  }
}

// One sample for each of `counts`, with its key as the value of `label`.
void ExportCounts(const MetricFamily& family, std::string_view label,
                  const std::map<std::string, uint64_t>& counts, MetricsSink& sink);

// The names under which a list of HandlerStats is exported.
struct HandlerFamilies {
  std::array<FieldMetric<HandlerStats>, 4> fields;
  MetricFamily errors, duration, queued, in_handler = {};  // a histogram without a name is left out
  MetricFamily shed = {}, waiting = {}, concurrency_limit = {};  // the same
};
void ExportHandlers(const HandlerFamilies& families, const std::vector<HandlerStats>& handlers,
                    MetricsSink& sink);

// Exports all of `stats`, family by family, except `total`, which is the sum of the others.
void ExportMetrics(const ManagerStats& stats, MetricsSink& sink);

// Replaces the rows of each handler that has more than `most` subroutes by their sum, with the subroute
// "*". The sum includes the subroutes that were unregistered, so its counters do not fall while
// the handler stays above the limit.
void SumSubroutes(size_t most, ManagerStats* stats);

// The fields that are plain numbers, for exporters that need another form.
absl::Span<const FieldMetric<ConnectionStats>> ConnectionMetrics();
absl::Span<const FieldMetric<ManagerStats>> ManagerMetrics();

}  // namespace grid

#endif  // GRID_GRID_METRICS_H_
