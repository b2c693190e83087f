// TargetFacts: what a Location knows of its targets at one moment. A plain value.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_FACTS_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_FACTS_H_

#include <optional>

#include "grid/base/clock.h"

namespace grid::internal {

struct TargetFacts {
  bool current = false;    // the targets can be used without a lookup
  bool has_all = false;    // no live target is missing
  bool reachable = false;  // as far as is known, some target can be reached
  bool known = false;      // there is a target, if only an unreachable one
  bool followed = false;   // a watch reports each change, so the directory needs no polling
  // A target may appear at any time: the directory is incomplete, or a target that is closed still
  // holds its name.
  bool expected = false;
  std::optional<TimePoint> gone_since = {};  // when the last target disappeared
  // `has_all` dates from before a gap of the feed, and the directory can't confirm it at the moment.
  bool unconfirmed = false;
  bool notifies = false;  // it has a watch or a feed, which reports each change or a gap
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_FACTS_H_
