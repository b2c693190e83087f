#include "grid/directory/internal/election/process_history.h"

#include <algorithm>

#include "grid/directory/process_id.h"

namespace grid::internal {
namespace {

// Members that are named by their addresses come and go under ever new names.
constexpr size_t kMostProcessRecords = 10'000;

bool MayOverlap(const KnownProcess& later, const KnownProcess& earlier) {
  return !earlier.left && !ProcessId{later.id, later.lock}.Succeeds({earlier.id, earlier.lock});
}

}  // namespace

ProcessHistory::Record& ProcessHistory::RecordOf(const KnownProcess& process) {
  if (records_.size() >= kMostProcessRecords && !records_.contains(process.member)) {
    // The members that still run are noted again in the next round.
    const auto left = std::find_if(records_.begin(), records_.end(),
                                   [](const auto& entry) { return entry.second.process.left; });
    records_.erase(left != records_.end() ? left : records_.begin());
  }
  return records_.try_emplace(process.member, Record{process}).first->second;
}

bool ProcessHistory::Note(const KnownProcess& process) {
  Record& record = RecordOf(process);
  const bool replaced = record.has_predecessor || MayOverlap(process, record.process);
  record = {process, replaced && !process.admitted};
  return replaced;
}

bool ProcessHistory::Merge(const std::vector<KnownProcess>& processes) {
  bool replaced = false;
  for (const KnownProcess& theirs : processes) {
    const KnownProcess& ours = RecordOf(theirs).process;
    // Either may be the earlier one.
    replaced = replaced || (MayOverlap(ours, theirs) && !ours.left);
  }
  return replaced;
}

std::vector<KnownProcess> ProcessHistory::All() const {
  std::vector<KnownProcess> all;
  for (const auto& [member, record] : records_) {
    if (record.process.id != 0) all.push_back(record.process);
  }
  return all;
}

}  // namespace grid::internal
