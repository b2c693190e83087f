// ProcessHistory: the last process of each member. It finds members that were replaced while their
// earlier process may still run, for example on a machine that has lost its network. Such a process
// may hold names, and a new leader would take its successor's "I hold nothing" for the member's.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_PROCESS_HISTORY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_PROCESS_HISTORY_H_

#include <map>
#include <string>
#include <vector>

#include "grid/directory/internal/election/election_messages.h"

namespace grid::internal {

class ProcessHistory {
 public:
  // Records a process that we have heard from. Returns whether an earlier one of that member may
  // still hold names. That is so until a directory leader has given this one a session.
  bool Note(const KnownProcess& process);
  // Compares the knowledge of another member with ours, and returns the same.
  bool Merge(const std::vector<KnownProcess>& processes);
  std::vector<KnownProcess> All() const;

 private:
  struct Record {
    KnownProcess process;
    bool has_predecessor = false;
  };

  Record& RecordOf(const KnownProcess& process);

  std::map<std::string, Record> records_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_PROCESS_HISTORY_H_
