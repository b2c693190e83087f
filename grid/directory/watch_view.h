// WatchView: the state of one watch: the entries that match its Selector, and the events that its
// reader has not taken yet. A state machine without I/O; writer and reader share a thread or a
// lock.
//
//   WatchView view(selector, 1000);
//   view.Reset(all);  view.Put(entry);  view.Remove(name, epoch);
//   while (view.ready()) Tell(view.Take());
//
// At most `max_events` events wait. One more drops them all, and the next event has all entries. So
// a slow reader costs no more memory than the entries themselves; it misses intermediate states,
// never the latest.
#ifndef GRID_GRID_DIRECTORY_WATCH_VIEW_H_
#define GRID_GRID_DIRECTORY_WATCH_VIEW_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "grid/directory/entry.h"
#include "grid/directory/selector.h"

namespace grid {

struct WatchEvent {
  enum class Kind {
    kSnapshot,        // the first event: all entries
    kAdded,           // a new registration
    kChanged,         // its attributes have changed; same epoch
    kRemoved,         // as it was last seen
    kResynchronised,  // all entries again, which replace those known: after the directory was
                      // lost, or the reader was too slow
  };
  Kind kind = Kind::kSnapshot;
  // By name, then epoch; one entry for kAdded, kChanged and kRemoved.
  std::vector<Entry> entries = {};
  // Of kSnapshot and kResynchronised. False while members re-register their names after a failover:
  // names may be missing, and those that the watch knew before are still listed. If the
  // complete directory differs from this list, another kResynchronised follows.
  bool complete = true;
  // Of kRemoved, after a failover: the name is not gone. The event that adds its new entry follows
  // at once, so a reader can apply both together.
  bool replaced = false;

  // Whether these are all entries, which replace those known.
  bool whole() const { return kind == Kind::kSnapshot || kind == Kind::kResynchronised; }
};

class WatchView {
 public:
  // With `changes_only` it keeps no entries, and passes every change on. An overflow then costs its
  // reader many lookups, so 20 times `max_events` may wait.
  WatchView(Selector selector, size_t max_events, bool changes_only = false);

  const Selector& selector() const { return selector_; }

  // Replaces all entries. Those that don't match the selector are left out, here and below.
  // Unless the list is `complete` it only adds, and the next complete one removes what has gone.
  void Reset(std::vector<Entry> entries, bool complete = true);
  // As Reset with a complete list, but without an event if that list is what the view has.
  void Complete(std::vector<Entry> entries);
  // One that is new or has changed.
  void Put(const Entry& entry);
  void Remove(const Name& name, uint64_t epoch);
  // Does what an event of another view says, so that this view mirrors that one.
  void Apply(const WatchEvent& event);

  // Whether there is an event to take. Not before the first Reset.
  bool ready() const { return whole_ || !events_.empty(); }
  WatchEvent Take();

  // Whether there was a Reset. Before it there are no Entries.
  bool filled() const { return filled_; }
  std::vector<Entry> Entries() const;
  bool complete() const { return complete_; }  // as the last Reset has said
  // How often events were dropped because too many waited.
  uint64_t coalesced() const { return coalesced_; }

 private:
  using Key = std::pair<Name, uint64_t>;

  void Push(WatchEvent::Kind kind, const Entry& entry, bool replaced = false);
  void Erase(const Key& key, bool replaced);

  // Removes the entries of before a failover that can't exist beside `entry`.
  void RemoveReplaced(const Entry& entry);

  const Selector selector_;
  const size_t max_events_;
  const bool changes_only_;
  std::map<Key, Entry> known_;
  std::deque<WatchEvent> events_;  // empty while whole_
  bool filled_ = false;
  bool complete_ = true;
  bool whole_ = false;  // the next event has all entries
  bool told_ = false;   // the snapshot was taken
  uint64_t coalesced_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_WATCH_VIEW_H_
