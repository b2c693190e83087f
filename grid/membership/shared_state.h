// SharedState: small values that each member publishes to all others, such as its load, the version
// of its configuration or the features of its release. Each member has its own value for a key.
//
//   SharedState& state = members->state();  // gossip_membership.h
//   absl::Status set = state.Set("disk", "0.7");
//   for (const SharedValue& disk : state.Get("disk")) ...  // disk.member, disk.value, disk.age
//   absl::StatusOr<SharedStateWatcher> watcher = state.Watch("disk");
//   absl::StatusOr<std::vector<SharedValue>> disks = co_await watcher->Next();
//   absl::StatusOr<std::string> version = co_await state.Agreed("schema");  // all have the same
//
// A change reaches all members within a few seconds, usually within one. Each change costs every
// member about 0.6 KiB of traffic, so a cluster can sustain about 20 changes/s. Values are not
// stored on disk, and a member's values disappear when it is down.
//
// Any thread. Completions run on their associated executor, otherwise on the membership's thread
// (do not block there).
#ifndef GRID_GRID_MEMBERSHIP_SHARED_STATE_H_
#define GRID_GRID_MEMBERSHIP_SHARED_STATE_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/event_watcher.h"
#include "handlers/completion.h"

namespace grid {

struct SharedValue {
  std::string member = {};
  std::string value = {};
  // The time since the member set the value, accurate to about a second whatever its clock shows.
  std::chrono::milliseconds age{0};
};

// Delivers the values of one key. Next (grid/directory/event_watcher.h) completes with all of them,
// by member, once any has changed since the last ones delivered: a slow reader misses intermediate
// values, never the latest. The first Next completes at once.
class SharedStateWatcher : public EventWatcher<std::vector<SharedValue>> {
 public:
  using EventWatcher::EventWatcher;
};

class SharedState {
 public:
  virtual ~SharedState() = default;

  // Sets this member's value for `key`. The value stays until the next Set, even if this member is
  // marked down and joins again. A Node sets the key "load" by itself every few seconds. Errors:
  //   kInvalidArgument: the key is empty or has more than 255 bytes.
  //   kResourceExhausted names the limit, max_keys or max_value_bytes.
  //   kFailedPrecondition: this node is a client.
  //   kCancelled: this member has left.
  virtual absl::Status Set(const std::string& key, std::string value) = 0;
  // The values of all members that have one and are not down, by member.
  virtual std::vector<SharedValue> Get(std::string_view key) const = 0;
  // The keys for which any member has a value, sorted.
  virtual std::vector<std::string> Keys() const = 0;
  // Fails with kResourceExhausted if watches and pending calls of Agreed together exceed
  // max_watches.
  virtual absl::StatusOr<SharedStateWatcher> Watch(std::string key) = 0;

  // Completes with the value once all members have the same one. It waits for a suspect until that
  // member is up again or down. Fails with kResourceExhausted like Watch, and with
  // kCancelled on terminal or partial cancellation or when the membership ends.
  template <typename Token = asio::use_awaitable_t<>>
  auto Agreed(std::string key, Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<std::string>>(token, &SharedState::StartAgreed,
                                                                  this, std::move(key));
  }

  virtual void StartAgreed(std::string key, Completion<absl::StatusOr<std::string>> completion) = 0;
};

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_SHARED_STATE_H_
