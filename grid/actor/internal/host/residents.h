// Residents: the targets of this process, and the boxes for their letters.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/string_view.h"
#include "grid/actor/internal/host/arrival_order.h"
#include "grid/actor/internal/host/remembered_calls.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/letter.h"
#include "grid/base/host_url.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/entry.h"
#include "grid/directory/name.h"
#include "grid/loop/alarms.h"
#include "handlers/context.h"
#include "handlers/internal/subject.h"

namespace grid::internal {

// Matches callers against ActorOptions::trusted_callers. Immutable; any thread.
class TrustedCallers {
 public:
  TrustedCallers() = default;
  explicit TrustedCallers(const std::vector<std::string>& entries) {
    for (const std::string& entry : entries) {
      const bool subject = IsSubjectForm(entry);
      entries_.push_back({subject, subject ? NormalSubject(entry) : NormalName(entry)});
    }
  }

  // An empty list has all callers.
  bool Has(const Caller& caller) const {
    if (entries_.empty()) return true;
    const std::string subject = NormalSubject(caller.tls_subject);
    return std::any_of(entries_.begin(), entries_.end(), [&](const Entry& entry) {
      return entry.text == (entry.is_subject ? subject : caller.host);
    });
  }

 private:
  struct Entry {
    bool is_subject;
    std::string text;
  };

  std::vector<Entry> entries_;
};

// A letter for one target of this process.
struct LocalDelivery {
  std::string_view name = {};
  uint64_t epoch = 0;
  // As EncodedMessage::deduplicate and EncodedMessage::call.
  std::chrono::milliseconds deduplicate{0};
  uint64_t call = 0;
  DeliveryOrder order = {};
  // Instead of `order`, for a sender in this process. Such a sender sees a rejection before it sends
  // the next letter, so this matters only behind letters that have waited for the registration.
  DeliveryOrder local_order = {};
};

// How long a member notifies publishers that an ended subscriber may return.
inline constexpr std::chrono::seconds kVanishedRemembered{60};

class Residents final : public std::enable_shared_from_this<Residents> {
 public:
  // `self`: our own member, whose letters are always trusted.
  // `has_session` says whether the directory knows this incarnation of the member; null: it does.
  Residents(std::string self, std::shared_ptr<RememberedCalls> remembered,
            std::shared_ptr<Clock> clock, std::shared_ptr<Alarms> alarms,
            std::function<bool()> has_session = nullptr)
      : self_(std::move(self)),
        remembered_(std::move(remembered)),
        clock_(std::move(clock)),
        alarms_(std::move(alarms)),
        has_session_(std::move(has_session)) {}

  // Precedes the registration of `name`. Others may hear from the directory that we hold it before
  // we do: their letters wait for Add, or for EndClaim. Each BeginClaim has one EndClaim.
  void BeginClaim(const Name& name);
  void EndClaim(const Name& name);

  // If the target is here already, only its mailbox is replaced. If `entry` is a subscription, the
  // target accepts only the publications that match the subscription's topic or pattern.
  void Add(const Name& name, uint64_t epoch, std::shared_ptr<LetterBox> box,
           const std::vector<std::string>& trusted_callers, const Entry* entry = nullptr);
  // Later letters get NoSuchTargetError. No effect when the target is not there.
  void Remove(const Name& name, uint64_t epoch);
  // The member stops, so publishers must not take a missing subscriber for unsubscribed.
  void SetStopping() { stopping_ = true; }
  // The same for the subscribers so far, whose lease was lost.
  void OnLeaseLost() { least_epoch_ = view() + 1; }
  // The same for one actor that has failed or moves, until the watches have surely reported that.
  void NoteVanished(uint64_t epoch);
  // From now on all mailboxes are closed to other nodes, unless `admits` their name or the actor
  // is retiring. At most once.
  using Admission = std::function<bool(const std::string& node)>;
  void AdmitOnly(Admission admits) {
    admits_ = std::move(admits);
    restricted_ = true;
  }
  bool Admits(const Caller& sender) const {
    return !restricted_ || sender.host == self_ || admits_(sender.host);
  }

  // Puts the letter, whose sender is set, into its box; or answers it: NoSuchTargetError,
  // kPermissionDenied for an untrusted sender, OutOfOrderError (all kRejected), or from
  // RememberedCalls. A letter that is ahead of its turn waits here. False: the box has rejected it.
  bool Deliver(const LocalDelivery& to, Letter&& letter);
  // Identifies a sending process.
  static uint64_t SenderKey(const Caller& process);
  // A letter was refused before it came here, so those behind it need not wait for it.
  void Skip(const LocalDelivery& to, uint64_t sender) { Release(to, sender, Fate::kSkipped); }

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

  // A letter that waits for the registration or for its turn. Its name is not set.
  struct Early {
    LocalDelivery to;
    Letter letter;
  };
  using Order = ArrivalOrder<Early>;
  struct Slot {
    uint64_t epoch = 0;
    std::shared_ptr<LetterBox> box = {};
    TrustedCallers trusted = {};
    Order order = {};
    uint64_t refused_early = 0;    // the last such LocalDelivery::local_order
    bool checking = false;         // an alarm will call RefuseOverdue
    uint64_t first_epoch = epoch;  // of this box, which registers again after a lost lease
    std::unique_ptr<const std::string> pattern = {};
    bool subscription = false;
  };
  using Slots = absl::InlinedVector<Slot, 1>;
  // What has become of a letter that others may be waiting for.
  enum class Fate { kSettled, kRejectedByBox, kSkipped };
  struct Claim {
    size_t registrations = 0;  // under way
    uint64_t after = 0;        // they have greater epochs
    std::vector<Early> letters = {};
    // The thread that delivers letters which have waited. Others' letters must not pass those.
    std::thread::id delivering = {};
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
  static Slot* SlotIn(Shard& shard, absl::string_view name, size_t hash, uint64_t epoch)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  // Delivers the letters that have waited for a registration of `name`.
  void DeliverEarly(const Name& name);
  // False: the box has rejected it.
  bool PutIn(LetterBox& box, const LocalDelivery& to, Letter& letter);
  // False: it can't be held.
  [[gnu::cold]] bool Hold(Slot& slot, const LocalDelivery& to, Letter& letter);
  // Delivers or refuses the letters that were held behind the one that `to` describes.
  [[gnu::cold]] void Release(const LocalDelivery& to, uint64_t sender, Fate fate);
  void RefuseOverdue(const std::string& name, uint64_t epoch);
  bool Trusts(std::string_view name, const Slot& slot, const Sender& sender) const;
  // Takes the letter if the registration of its target may be in progress, or if it must follow
  // letters that have waited for that. `registered`: the target is here.
  [[gnu::cold]] static bool KeepEarly(Shard& shard, const LocalDelivery& to, Letter& letter,
                                      bool registered) ABSL_EXCLUSIVE_LOCKS_REQUIRED(shard.mutex);
  bool HasRegisteredAgain(const LocalDelivery& to);
  void ForgetVanished(uint64_t epoch);
  [[gnu::cold]] void RefuseMissing(const LocalDelivery& to, Letter& letter);
  [[gnu::cold]] void RefuseUntrusted(const LocalDelivery& to, Letter& letter);
  // False: the call was here before, and RememberedCalls answers it.
  bool IsFirst(const LocalDelivery& to, Letter& letter);

  const std::string self_;
  const std::shared_ptr<RememberedCalls> remembered_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<Alarms> alarms_;
  const std::function<bool()> has_session_;
  std::array<Shard, kShards> shards_;
  std::atomic<uint64_t> view_{0};
  std::atomic<uint64_t> least_epoch_{UINT64_MAX};  // lower ones belong to an earlier lease
  std::atomic<bool> stopping_{false}, restricted_{false};
  Admission admits_;  // constant once `restricted_`
  std::mutex vanished_mutex_;
  std::set<uint64_t> vanished_ ABSL_GUARDED_BY(vanished_mutex_);  // epochs
  std::atomic<uint64_t> missing_{0};
  std::atomic<uint64_t> untrusted_{0};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENTS_H_
