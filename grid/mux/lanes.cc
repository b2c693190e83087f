#include "grid/mux/lanes.h"

#include <algorithm>
#include <bit>

namespace grid {
namespace {

// What a flow earns in each round. It may overdraw that by one write.
constexpr size_t kQuantum = size_t{32} << 10;

}  // namespace

size_t LaneSchedule::SizeClassOf(size_t size) {
  const auto bits = static_cast<size_t>(std::bit_width(size >> 17));
  return std::min((bits + 2) / 3, kSizeClasses - 1);
}

void LaneSchedule::Add(Lane& lane, LaneFlow* of_line) {
  const bool is_stream = lane.kind == Lane::kStream;
  LaneFlow& flow = of_line != nullptr ? *of_line
                   : is_stream        ? lane.own_flow
                                      : by_size_[SizeClassOf(lane.size)];
  lane.flow = &flow;
  flow.lanes.push_back(lane);
  if (is_stream) ++streams_;
  if (flow.lanes.size() > 1) return;
  flow.deficit = 0;
  flow.standing = {};
  flow.has_place = turns_.size() < places_;
  if (flow.has_place) return turns_.push_back(flow);
  // The few size classes go first. Streams and lines may be many, so they take turns.
  is_stream || of_line != nullptr ? waiting_.push_back(flow) : waiting_.push_front(flow);
}

void LaneSchedule::Remove(Lane& lane) {
  LaneFlow& flow = *lane.flow;
  const bool was_first = &flow.lanes.front() == &lane;
  flow.lanes.erase(flow.lanes.iterator_to(lane));
  if (lane.kind == Lane::kStream) --streams_;
  if (flow.lanes.empty()) return Leave(flow);
  if (was_first && flow.has_place && !waiting_.empty()) {
    Leave(flow);
    waiting_.push_back(flow);
  }
}

// Gives the flow's place, if it has one, to the next that waits.
void LaneSchedule::Leave(LaneFlow& flow) {
  if (!std::exchange(flow.has_place, false)) {
    waiting_.erase(waiting_.iterator_to(flow));
    return;
  }
  turns_.erase(turns_.iterator_to(flow));
  if (waiting_.empty()) return;
  waiting_.front().has_place = true;
  turns_.splice(turns_.end(), waiting_, waiting_.begin());
}

Lane& LaneSchedule::Next() {
  while (turns_.front().deficit <= 0) {
    LaneFlow& flow = turns_.front();
    // A flow has the shares of all its lanes, but no more than all streams together.
    const size_t shares = std::min(flow.lanes.size(), std::max<size_t>(streams_, 1));
    flow.deficit += static_cast<int64_t>(shares * kQuantum);
    turns_.splice(turns_.end(), turns_, turns_.begin());
  }
  return static_cast<Lane&>(turns_.front().lanes.front());
}

void LaneSchedule::OnSent(Lane& lane, size_t bytes) {
  LaneFlow& flow = *lane.flow;
  flow.deficit -= static_cast<int64_t>(bytes);
  if (lane.kind == Lane::kStream && !waiting_.empty() && !lane.IsWithinMessage()) {
    Leave(flow);
    waiting_.push_back(flow);
  }
}

}  // namespace grid
