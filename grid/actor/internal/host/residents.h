// Residents: the targets of this process, and the boxes for their letters.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/string_view.h"
#include "grid/actor/internal/host/remembered_calls.h"
#include "grid/actor/internal/host/trusted_callers.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/letter.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/name.h"

namespace grid::internal {

// A letter for one target of this process.
struct LocalDelivery {
  std::string_view name = {};
  uint64_t epoch = 0;
  // As EncodedMessage::deduplicate and EncodedMessage::call.
  std::chrono::milliseconds deduplicate{0};
  uint64_t call = 0;
};

class Residents {
 public:
  // `self`: our own member, whose letters are always trusted.
  // `has_session` says whether the directory knows this incarnation of the member; null: it does.
  Residents(std::string self, std::shared_ptr<RememberedCalls> remembered,
            std::function<bool()> has_session = nullptr)
      : self_(std::move(self)),
        remembered_(std::move(remembered)),
        has_session_(std::move(has_session)) {}

  // Precedes the registration of `name`. Others may hear from the directory that we hold it before
  // we do: their letters wait for Add, or for EndClaim. Each BeginClaim has one EndClaim.
  void BeginClaim(const Name& name);
  void EndClaim(const Name& name);

  void Add(const Name& name, uint64_t epoch, std::shared_ptr<LetterBox> box,
           const std::vector<std::string>& trusted_callers);
  // Later letters get NoSuchTargetError. No effect when the target is not there.
  void Remove(const Name& name, uint64_t epoch);

  // Puts the letter, whose sender is set, into its box; or answers it: NoSuchTargetError,
  // kPermissionDenied for an untrusted sender (both kRejected), or from RememberedCalls.
  void Deliver(const LocalDelivery& to, Letter&& letter);

  // The box; null when there is no such target, or it does not trust `sender`. Null stands for our
  // own process.
  std::shared_ptr<LetterBox> Find(std::string_view name, uint64_t epoch,
                                  const Sender* sender = nullptr);

  // The greatest epoch of any registration here so far.
  uint64_t view() const { return view_.load(std::memory_order_relaxed); }
  // Totals: letters for targets that are not here, and letters from untrusted senders.
  uint64_t missing() const { return missing_.load(std::memory_order_relaxed); }
  uint64_t untrusted() const { return untrusted_.load(std::memory_order_relaxed); }

 private:
  static constexpr size_t kShards = 16;  // threads that deliver at once rarely meet

  struct Slot {
    uint64_t epoch = 0;
    std::shared_ptr<LetterBox> box = {};
    TrustedCallers trusted = {};
  };
  using Slots = absl::InlinedVector<Slot, 1>;
  // A letter that waits for the registration. Its name is the claim's.
  struct Early {
    LocalDelivery to;
    Letter letter;
  };
  struct Claim {
    size_t registrations = 0;  // under way
    uint64_t after = 0;        // they have greater epochs
    std::vector<Early> letters = {};
  };
  struct Shard {
    LightMutex mutex;
    // A name has several slots where several hold it, shared.
    absl::flat_hash_map<std::string, Slots> slots ABSL_GUARDED_BY(mutex);
    absl::flat_hash_map<std::string, Claim> claims ABSL_GUARDED_BY(mutex);
  };

  Shard& ShardOf(size_t hash) {
    // Other bits than those that the table inside looks at first.
    return shards_[(hash >> 48) % kShards];
  }
  // Null if there is no such target.
  static const Slot* SlotIn(const Shard& shard, absl::string_view name, size_t hash, uint64_t epoch)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  void DeliverEarly(const Name& name, std::vector<Early> letters);
  bool Trusts(const Slot& slot, const Sender& sender) const;
  // Takes the letter, if the registration of its target may be under way.
  [[gnu::cold]] static bool KeepEarly(Shard& shard, const LocalDelivery& to, Letter& letter)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  [[gnu::cold]] void RefuseMissing(const LocalDelivery& to, Letter& letter);
  [[gnu::cold]] void RefuseUntrusted(const LocalDelivery& to, Letter& letter);
  // False: the call was here before, and RememberedCalls answers it.
  bool IsFirst(const LocalDelivery& to, Letter& letter);

  const std::string self_;
  const std::shared_ptr<RememberedCalls> remembered_;
  const std::function<bool()> has_session_;
  std::array<Shard, kShards> shards_;
  std::atomic<uint64_t> view_{0};
  std::atomic<uint64_t> missing_{0};
  std::atomic<uint64_t> untrusted_{0};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_
