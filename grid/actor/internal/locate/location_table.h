// LocationTable: the Locations of one actor system, one for each name and each distinct selector.
//
//   std::shared_ptr<Location> cart = table->Of("shop/cart/7").value();
//
// The table keeps a Location after its last handle has gone, so that a new handle needs no lookup.
// It keeps ActorLimits::max_locations names and kMaxIdleSelectors selectors in this way, and evicts
// those that were not used recently. Lookups of names are batched. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_TABLE_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_TABLE_H_

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/locate/change_feeds.h"
#include "grid/actor/internal/locate/location.h"
#include "grid/actor/internal/locate/pattern_subscription.h"
#include "grid/base/light_mutex.h"
#include "grid/base/totals.h"
#include "grid/loop/alarms.h"
#include "grid/membership/membership_view.h"

namespace grid::internal {

class MissingTargets;

struct LocationTableOptions {
  Directory* directory;  // not used after Close
  std::string self;
  std::shared_ptr<Clock> clock;
  std::shared_ptr<Alarms> alarms;
  ActorLimits limits;
  uint64_t seed;
  // Calls its second argument with OK once there is a connection to a member, or with the reason
  // why there never will be.
  std::function<void(const std::string&, absl::AnyInvocable<void(absl::Status)>)> when_connected;
  // These make the Locations, which are of a class of the layer that sends messages.
  std::function<std::shared_ptr<Location>(std::shared_ptr<LocationTable>, Name)> make_for_name;
  std::function<std::shared_ptr<Location>(std::shared_ptr<LocationTable>, Selector)>
      make_for_selector;
};

class LocationTable final : public std::enable_shared_from_this<LocationTable> {
 public:
  static constexpr size_t kMaxIdleSelectors = 100;
  // One transaction of etcd takes as many names.
  static constexpr size_t kNamesPerLookup = 100;
  // A lookup is shared by calls with different deadlines, and each asks again while it has time.
  static constexpr std::chrono::seconds kNameLookupTimeout{3};

  explicit LocationTable(LocationTableOptions options);

  // Fails if `name` is not a valid name.
  absl::StatusOr<std::shared_ptr<Location>> Of(std::string_view name);
  // `selector` has been checked. See Location::FilterLocally.
  std::shared_ptr<Location> Of(const Selector& selector, bool filter_locally = false);
  // Whether publications to `selector` also go to the patterns that match its path.
  static bool IsTopic(const Selector& selector);
  // On a hosted directory, the watch of the patterns starts once this node has used topics in both ways,
  // so that a first publication need not wait for a failover. A node that only calls pools is spared it.
  enum TopicUse { kFollowed = 1, kSentToAll = 2 };
  void NoteUse(const Selector& selector, TopicUse use);
  // All subscriptions to patterns, for a publisher. Their watch lasts until Close. Null once closed.
  std::shared_ptr<Location> Patterns();

  // This process holds `entry` from now on, so that its own next message finds it.
  void Learn(const Entry& entry);
  // `entry` has ended. `unsubscribed`: on purpose.
  void Forget(const Entry& entry, bool unsubscribed);
  // Names whose members are suspect or down are looked up again before each use.
  void SetMembers(const MembershipView& view);
  // `sweep` runs periodically on the control thread, while a topic holds a pattern that has gone.
  void OnDepartedPatterns(std::function<void()> sweep);

  // Drops all Locations and their callbacks. Must be called, because they refer to the table.
  void Close();

  const std::string& self() const { return options_.self; }
  Clock& clock() const { return *options_.clock; }
  Alarms& alarms() const { return *options_.alarms; }
  const ActorLimits& limits() const { return options_.limits; }
  // Of all that sends messages.
  Totals<ActorStats>& counters() { return counters_; }

  // --- For Locations, which may hold their lock ---

  // Asks the directory, and passes the answer to Location::OnResolved.
  void LookUp(std::shared_ptr<Location> location, const Selector& selector);
  ChangeFeeds& feeds() { return feeds_; }
  // Passes the answers to Location::OnMissingResolved.
  void LookUpMissing(std::weak_ptr<Location> location, Target target);
  bool hosted() const { return hosted_; }  // see DirectoryBackend::IsHosted
  // Nothing: there are too many watches. A watch counts in ActorStats::watches.
  std::optional<Watcher> Watch(Location& location, const Selector& selector);
  std::shared_ptr<const std::atomic<MemberHealth>> HealthOf(const std::string& member);
  uint64_t NextSeed() { return RandomOf(seed_.fetch_add(kRandomStep, std::memory_order_relaxed)); }

  // Calls Location::Reached of all selectors once there is a connection to `member`, perhaps inside
  // this call.
  void WhenConnected(const std::string& member);

 private:
  friend class ChangeFeeds;
  using LocationPtr = std::shared_ptr<Location>;
  static constexpr size_t kShards = 16;

  // Finds a Location by the text of its name.
  struct ByName {
    using is_transparent = void;
    static absl::string_view Text(absl::string_view name) { return name; }
    static absl::string_view Text(const LocationPtr& location) { return location->name()->text(); }
    size_t operator()(const auto& key) const { return absl::Hash<absl::string_view>()(Text(key)); }
    bool operator()(const auto& a, const auto& b) const { return Text(a) == Text(b); }
  };
  struct alignas(64) Shard {
    LightMutex mutex;
    bool closed ABSL_GUARDED_BY(mutex) = false;
    absl::flat_hash_set<LocationPtr, ByName, ByName> names ABSL_GUARDED_BY(mutex);
    size_t evict_at ABSL_GUARDED_BY(mutex) = 0;  // more than the limit while handles hold many
  };

  Shard& ShardOf(size_t hash) {
    // Other bits than those that the set looks at first.
    return shards_[(hash >> 48) % kShards];
  }
  [[gnu::noinline]] absl::StatusOr<LocationPtr> Add(std::string_view name, size_t hash);
  void MakeRoom(Shard& shard, std::vector<LocationPtr>* evicted)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  LocationPtr FindName(const Name& name);

  LocationPtr FindOrMakePatterns();
  void FollowPatterns();

  void AddWatchable(std::string key, LocationPtr location) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The Location of `name`, and those of the selectors that may match it.
  std::vector<LocationPtr> MayMatch(const Name& name);
  // The selectors with a path or name at or below `path`.
  std::vector<LocationPtr> SelectorsUnder(const Path& path);
  bool HasSelectorsUnder(const Path& path);
  size_t CountWatchable();
  // Evicts the selectors without a handle, all but `keep` of them, and those not recently used.
  void EvictSelectors(size_t keep, bool unused);
  void OnSweep();

  void AskNames() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnNames(const std::vector<LocationPtr>& batch, const absl::StatusOr<Resolution>& resolution);
  void OnConnected(const std::string& member, const absl::Status& connected);

  LocationTableOptions options_;
  std::atomic<uint64_t> seed_;
  Totals<ActorStats> counters_;
  std::array<Shard, kShards> shards_;
  ChangeFeeds feeds_{*this, options_.directory};
  const std::shared_ptr<MissingTargets> missing_;
  const bool hosted_ = options_.directory->IsHosted();
  std::atomic<int> topic_uses_{0};

  // Taken after the lock of a Location.
  std::mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  LocationPtr patterns_ ABSL_GUARDED_BY(mutex_);
  // Selectors by their text, and watched names.
  std::map<std::string, LocationPtr> watchable_ ABSL_GUARDED_BY(mutex_);
  // The selectors among them, by their IndexKeys.
  std::multimap<std::string, Location*, std::less<>> selectors_ ABSL_GUARDED_BY(mutex_);
  size_t evict_at_ ABSL_GUARDED_BY(mutex_) = kMaxIdleSelectors;
  bool sweeping_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<LocationPtr> unasked_ ABSL_GUARDED_BY(mutex_);  // names
  size_t batches_ ABSL_GUARDED_BY(mutex_) = 0;               // in flight
  std::map<std::string, std::shared_ptr<std::atomic<MemberHealth>>> health_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> registered_once_ ABSL_GUARDED_BY(mutex_);  // of the members in the view
  std::function<void()> sweep_patterns_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> disconnected_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_TABLE_H_
