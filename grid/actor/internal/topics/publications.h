// Publications: orders the publications of one publisher, limits those in flight, and collects their
// outcomes. It knows no subscriber's queue, and runs under the publisher's lock.
//
//   Add --> waiting --AdmitNext--> unaddressed --OnAddressed--> queued --Report--> finished
//
// A publication leaves the window once it waits only for subscribers that are away (Pass). A job whose
// workers have all left becomes unaddressed again (Return).
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLICATIONS_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLICATIONS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "grid/actor/internal/send/recipients_context.h"
#include "grid/actor/internal/topics/republication.h"
#include "grid/actor/publisher.h"
#include "handlers/recycling_allocator.h"

namespace grid::internal {

// One publication.
struct TopicItem {
  static constexpr uint32_t kUnlisted = UINT32_MAX;
  // A subscriber that was not simply reached.
  struct Exception {
    uint32_t index;       // in `audience`, or kUnlisted
    bool only_queued;     // see PublishReport::queued
    CandidatePtr target;  // that has taken its place; null: it has unsubscribed
    absl::Status status;
  };

  explicit TopicItem(EncodedMessage&& encoded)
      : message(std::move(encoded)), bytes(message.bytes().size()) {}

  bool IsAddressedTo(const CandidatePtr& target) const {
    return std::ranges::contains(*audience, target);
  }
  // Whether its report would list any subscriber. It must be addressed.
  bool HasReceiver() const;
  // Calls its completion, under no lock. `context` may be null.
  void Complete(RecipientsContext* context);

  EncodedMessage message;
  const size_t bytes;
  uint64_t position = 0;                 // among the publisher's admitted publications, from 1
  std::unique_ptr<Republication> again;  // set for a message that is republished
  PublishCompletion with_report;
  SendCompletion with_status;
  bool patient = false;                       // it waits for absent subscribers
  uint32_t absent = 0;                        // of `awaited`
  std::unique_ptr<AbsenceHandler> on_absent;  // null once it was called
  absl::Status refused;                       // it was not sent to any subscriber
  std::shared_ptr<const std::vector<CandidatePtr>> audience;
  std::vector<Exception> exceptions;
  // The queues that it is in. They share one reference, because each would cost an atomic count.
  size_t queues = 0;
  size_t awaited = 0;  // of these, the ones that it waits for before it completes
  std::shared_ptr<TopicItem> self;
  uint32_t holding = 0;  // of `awaited`, the ones that keep it in the window
  uint32_t budgeted_attempt = 0;
  uint64_t hook = 0;  // the epoch of the actor whose OnStart or stop hook has published it
  TimePoint began;    // set for a publication to groups
};
using TopicItemPtr = std::shared_ptr<TopicItem>;

// One publication in the queue of one subscriber.
struct QueuedItem {
  TopicItem* item = nullptr;  // null: it was sent over the stream, and is no longer waited for
  uint32_t index = 0;         // as in TopicItem::Exception
  uint16_t failovers = 0;     // to another subscriber of its group
  bool maybe_executed = false;
  bool reported : 1 = false;  // its publication no longer waits for it
  bool passed : 1 = false;    // it does not count in TopicItem::holding
  bool kept : 1 = false;      // for a subscriber that has vanished
  bool absent : 1 = false;    // it counts in TopicItem::absent
  bool promised : 1 = false;  // reported as OK: Stop reports its loss
  uint64_t call = 0;          // see EncodedMessage::call
};

class Publications {
 public:
  // Not std::deque, which takes 600 bytes even while it is empty.
  using Fifo = std::list<TopicItemPtr, RecyclingAllocator<TopicItemPtr>>;
  using Finished = absl::InlinedVector<TopicItemPtr, 1>;
  // Called when a publication waits only for absent subscribers. It must move TopicItem::on_absent out.
  using OnlyAbsent = absl::AnyInvocable<void(TopicItem&, absl::Status why)>;

  Publications(const PublisherOptions& options, PublisherStats& stats, OnlyAbsent only_absent)
      : options_(options), stats_(stats), only_absent_(std::move(only_absent)) {}

  uint64_t admitted() const { return admitted_; }          // the last position that was given
  uint64_t last() const { return admitted_ + waiting(); }  // that of the newest publication
  size_t waiting() const { return waiting_.size(); }
  size_t in_flight() const { return in_flight_; }
  size_t queued() const { return queued_; }  // once for each queue, also after their completion
  const Fifo& unaddressed() const { return unaddressed_; }
  bool has_finished() const { return !finished_.empty(); }
  bool has_retired() const { return !retired_.empty(); }
  // These two consider the publications up to the position `through`.
  bool HasUnfinished(uint64_t through) const {
    return waiting() + in_flight_ > 0 && admitted_ < through + in_flight_;
  }
  size_t CountInNoQueue(uint64_t through) const {
    through = std::min(through, last());
    return through - std::min<uint64_t>(through, admitted_ - unaddressed_.size());
  }

  // Whether a further publication to so many subscribers may be in flight.
  bool HasWindow(size_t subscribers) const;
  // Fails if too many wait for the window.
  absl::Status Add(const TopicItemPtr& item, size_t subscribers);
  // Returns the publication that gets the next position, or null if none may start.
  TopicItem* AdmitNext(size_t subscribers);
  // The first unaddressed publication is in all its queues, or fails.
  void OnAddressed();
  void RefuseNext(absl::Status why);
  // Addresses `item` again, before any later publication. It must have finished, and be in no queue.
  void Return(const TopicItemPtr& item);
  // These fail publications that are in no queue yet. False: `item` is not among those.
  bool Withdraw(const TopicItemPtr& item, const absl::Status& why);
  void Close(const absl::Status& why);

  // Counts a new entry for a queue, and returns it.
  QueuedItem Hold(QueuedItem pending);
  void Pass(const QueuedItem& pending) {
    if (!pending.passed && --pending.item->holding == 0) LeaveWindow(*pending.item);
  }
  void MarkAbsent(const QueuedItem& pending);
  // Its publication stops waiting for it. `target` is null if the subscriber has unsubscribed.
  void Report(const QueuedItem& pending, const CandidatePtr& target, const absl::Status& status,
              bool only_queued = false);
  // Removes one queue's reference to `item`, which may destroy it. Drop also counts it as missed.
  void Release(TopicItem& item);
  void Drop(TopicItem& item);

  void TakeFinished(Finished& empty) { empty.swap(finished_); }
  // Keeps small completed publications. Each Add destroys one, so that the memory goes to the caches
  // of the thread that allocates it.
  void Retire(Finished& completed);
  void DropRetired() { retired_.clear(); }

 private:
  bool waits_for_slow() const { return options_.slow == PublisherOptions::Slow::kWaitFor; }
  void OfferToPass(TopicItem& item);
  void Refuse(const TopicItemPtr& item, absl::Status why);
  void LeaveWindow(const TopicItem& item);

  const PublisherOptions& options_;
  PublisherStats& stats_;
  OnlyAbsent only_absent_;
  Fifo waiting_, unaddressed_;
  Finished finished_;
  std::vector<TopicItemPtr> retired_;
  uint64_t admitted_ = 0;
  size_t waiting_bytes_ = 0, in_flight_ = 0, in_flight_bytes_ = 0, queued_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLICATIONS_H_
