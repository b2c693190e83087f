// OwnPublications: the publications that a node has begun before its stop, and has yet to deliver to its
// own subscribers. The stop ends these subscribers only afterwards. For the thread that stops the node.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_OWN_PUBLICATIONS_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_OWN_PUBLICATIONS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "grid/actor/internal/system/system_core.h"

namespace grid::internal {

class OwnPublications {
 public:
  explicit OwnPublications(SystemCore& system);

  bool IsFinished() const { return backlogs_.empty(); }
  // Whether `actor` must go on for now. It is then closed to other nodes, which would prolong the stop.
  bool Spares(const Name& actor);
  // Removes the finished backlogs, or with `time_is_up` all, and counts their undelivered messages as
  // lost. True: some actor is no longer spared.
  bool Advance(bool time_is_up);

 private:
  struct Receiver {
    size_t backlogs = 0;
    std::set<std::shared_ptr<ResidentBox>> holders;
  };
  using Receivers = std::map<Name, Receiver>;
  struct Backlog {
    LocalBacklog publications;
    std::vector<Receivers::iterator> receivers;
  };

  SystemCore& system_;
  Receivers receivers_;
  std::vector<Backlog> backlogs_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_OWN_PUBLICATIONS_H_
