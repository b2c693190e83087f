// Republication: the earlier report of a message that is sent again. It says which subscribers get the
// message, and adds their outcomes to that report. It belongs to its TopicItem.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLICATION_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLICATION_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "grid/actor/publisher.h"

namespace grid::internal {

class Republication {
 public:
  // `group_segments`: as for GroupOf. With `skips_gone`, a subscriber that is no receiver any more is left
  // out of the report, because a Producer's batch would otherwise never succeed.
  Republication(PublishReport earlier, size_t group_segments, bool skips_gone);

  const Publication& publication() const { return earlier_.publication; }
  // Whether `target` gets the message: its name or group has failed, and it has not had the message.
  bool Address(const Target& target);
  // Whether the report lists any subscriber, even if this attempt reaches none.
  bool HasReceiver() const { return !skips_gone_ || !served_.empty(); }
  // An earlier failure for which `latest` has no outcome becomes kNotFound, unless it is skipped.
  PublishReport Merge(PublishReport latest);

 private:
  // A name or a group.
  struct Party {
    std::vector<PublishReport::Failure> failures;
    bool addressed = false;
  };
  std::string PartyOf(const Target& target) const;

  const size_t group_segments_;
  const bool skips_gone_;
  PublishReport earlier_;  // without its failures
  std::set<Target> served_;
  std::map<std::string, Party> failed_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLICATION_H_
