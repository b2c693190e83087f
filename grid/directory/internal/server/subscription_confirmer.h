// SubscriptionConfirmer: confirms, on the directory leader, that all publishers know of a new
// subscription. It tracks followers: the watches with which nodes cache their topics' subscribers.
//
//   member --Confirm(names)--> leader --a mark behind the changes--> each node that uses such a topic
//   member <------done-------- leader <----------OnApplied---------- the node has applied the changes
//
// A node that misses the deadline is late. It still gets marks, but no request waits for it until it has
// applied one. A state machine without I/O, locks or a clock. Callbacks must not call it.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_SUBSCRIPTION_CONFIRMER_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_SUBSCRIPTION_CONFIRMER_H_

#include <bitset>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "grid/directory/name.h"

namespace grid::internal {

class SubscriptionConfirmer {
 public:
  static constexpr std::chrono::seconds kLongestWait{1};
  // With this many readers, the leader gathers changes and marks during a pause.
  static constexpr size_t kManyReaders = 40;

  // Gets one late node for each name that is not confirmed. It is empty after Abort.
  using Done = absl::AnyInvocable<void(std::vector<std::string> late)>;
  // Sends a mark behind the changes so far. An urgent one skips the pause.
  using SendMark = absl::AnyInvocable<void(uint64_t mark, bool urgent)>;

  // Adds a watch of `path`, and returns its id. With `by_lookups` it is a feed of a complete directory,
  // and its node caches only the topics that it looks up from now on.
  uint64_t Add(const std::string& node, const Path& path, bool by_lookups, SendMark send);
  void Remove(uint64_t id);
  void OnLookup(const std::string& node, const Path& topic);
  void OnApplied(const std::string& node, uint64_t id, uint64_t mark);

  // Whether a node other than `member` may have cached a list that `name` belongs to.
  bool AnyUses(const Name& name, const std::string& member);
  // Calls `done` once those nodes have applied all changes so far. Returns the argument for Expire.
  uint64_t Confirm(std::vector<Name> names, std::string member, Done done);
  // Ends that wait, unless it has ended.
  void Expire(uint64_t request);
  // Ends all waits unconfirmed, because this node is not the leader.
  void Abort();

 private:
  // A Bloom filter of 128 KiB. A false match only costs a needless confirmation.
  class TopicFilter {
   public:
    void Add(std::string_view topic);
    bool MayHaveAbove(const Name& name) const;

   private:
    static constexpr size_t kBits = size_t{1} << 20;
    std::bitset<kBits> bits_;
  };
  struct Node {
    size_t watches = 0;
    bool late = false;
    std::weak_ptr<TopicFilter> looked_up;  // its feeds own it
  };
  using Nodes = std::map<std::string, Node>;
  using Index = std::multimap<std::string, uint64_t, std::less<>>;
  struct Watch {
    Nodes::iterator node;
    Index::iterator indexed;
    SendMark send;
    std::shared_ptr<TopicFilter> looked_up = {};  // null: it uses all topics below its path
    uint64_t sent = 0, applied = 0;               // marks
  };
  struct Request {
    std::vector<Name> names;
    std::string member;
    Done done;
    std::set<uint64_t> awaited = {};  // watches
  };
  using Requests = std::map<uint64_t, Request>;  // by mark

  std::vector<uint64_t> UsersOf(const Name& name, const std::string& member);
  // Sends the request's mark to the users that lack it. Ends the request unless it awaits one.
  void Advance(Requests::iterator at, bool may_wait);
  // The requests up to `mark` no longer await this watch.
  void Release(uint64_t id, uint64_t mark);

  uint64_t last_number_ = 0;  // of watches and marks
  Nodes nodes_;
  std::map<uint64_t, Watch> watches_;
  Index by_path_;
  Requests requests_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_SUBSCRIPTION_CONFIRMER_H_
