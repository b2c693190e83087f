// LoadReport: tells the other members how busy this one is, as `load` in the SharedState:
//
//   actors=120, actors.shop/cart=110, bytes=3000000, memory=0.3, messages=2000, processor=0.25,
//   requests=4
//
// `processor` and `memory` are the parts in use, 0 to 1, of the CPUs and the memory that the process
// may use. `requests` counts those in flight, in either direction. `messages` and `bytes` are rates
// per second. The numbers are rounded, because every change is a message to all members.
//
// Belongs to the thread of `io`. Everything must outlive it.
#ifndef GRID_GRID_NODE_REPORTS_LOAD_REPORT_H_
#define GRID_GRID_NODE_REPORTS_LOAD_REPORT_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "grid/actor/actor_system.h"
#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "grid/manager.h"
#include "grid/membership/gossip_membership.h"
#include "handlers/internal/resources.h"

namespace grid::internal {

inline constexpr char kLoadKey[] = "load";
// One number of such a text. Nothing: it has none.
std::optional<double> LoadMetric(std::string_view load, std::string_view metric);

class LoadReport final {
 public:
  LoadReport(boost::asio::io_context& io, const Manager& manager, const ActorSystem& actors,
             GossipMembership& members, std::shared_ptr<Clock> clock);

 private:
  void Tell();
  std::string Load();
  // Since the last call.
  double ProcessorsInUse();
  void AddTraffic(const ConnectionStats& total, Attributes& load);

  const Manager& manager_;
  const ActorSystem& actors_;
  GossipMembership& members_;
  const std::shared_ptr<Clock> clock_;
  const bool of_machine_;  // false on a clock of a test's own, whose runs are to be the same
  const Resources resources_;
  Resources::CpuTime cpu_;
  TimePoint cpu_at_ = {};
  TimePoint traffic_at_;
  uint64_t messages_ = 0, bytes_ = 0;  // until then
  std::string told_;
  LoopTimer timer_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_LOAD_REPORT_H_
