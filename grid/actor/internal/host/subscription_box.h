// SubscriptionBox: the name below a topic that ActorContext::Subscribe registers. Its messages go
// straight into the actor's mailbox, so publishers see an ordinary subscriber. It ends with its actor.
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_SUBSCRIPTION_BOX_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_SUBSCRIPTION_BOX_H_

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "grid/actor/internal/host/resident_box.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/creation_order.h"
#include "grid/loop/waiting_list.h"

namespace grid::internal {

class SubscriptionBox final : public ResidentBox, public CreationNumber {
 public:
  // `holding` is that of the actor.
  SubscriptionBox(ResidentBox& actor, Holding holding, const Name& subscriber)
      : ResidentBox(actor.runtime(), subscriber, MailboxOptions(), Holding::kShared),
        actor_(actor.weak_from_this()),
        actor_epoch_(actor.epoch()),
        actor_lease_(holding == Holding::kExclusive ? std::optional(actor.lease()) : std::nullopt),
        registered_(std::make_shared<WaitingList>(runtime_->control)) {
    SetSubscriber();
  }

  WaitingList& registered() { return *registered_; }
  bool closed() const { return closed_; }
  uint64_t actor_epoch() const { return actor_epoch_; }
  // The actor; null once the subscription has ended.
  std::shared_ptr<ResidentBox> Receiver() const { return closed_ ? nullptr : actor_.lock(); }
  bool actor_lost_its_name() const { return actor_lease_.has_value() && !actor_lease_->valid(); }
  // False: it has ended before.
  bool End(Ending ending) {
    SetEnding(ending);
    return StopBecause(StopMode::kKill, absl::OkStatus());
  }
  // Whether the box has ended, and its name is released or kept on purpose (subscription_ends.h).
  bool released() const { return released_; }
  void SetReleased() { released_ = true; }

  bool Put(Letter&& letter) override {
    if (const auto actor = Receiver()) return actor->Put(std::move(letter));
    if (!may_return()) {
      RefuseClosed(letter);
    } else {
      const absl::Status why = AsVanished(ClosedError(name().text()));
      letter.reply.Refuse(ending() == Ending::kMoves ? why : WithFate(why, TargetFate::kEnded));
    }
    return false;
  }
  bool retiring() const override {
    // A member that admits no more senders must still let Put say that the actor moves.
    if (closed_) return ending() == Ending::kMoves;
    const auto actor = Receiver();
    return actor != nullptr && actor->retiring();
  }
  bool PutAtOnce(Letter&) override { return false; }
  double fill() override {
    const auto actor = Receiver();
    return actor != nullptr ? actor->fill() : 0;
  }
  bool StopBecause(StopMode, const absl::Status&) override {
    if (closed_.exchange(true)) return false;
    SetStopped();
    return true;
  }

 private:
  void Wake() override {}

  const std::weak_ptr<ResidentBox> actor_;
  const uint64_t actor_epoch_;
  const std::optional<LeaseToken> actor_lease_;  // of an exclusive actor
  const std::shared_ptr<WaitingList> registered_;
  std::atomic<bool> closed_{false}, released_{false};
};

// Those of one actor, on its strand.
struct ActorSubscriptions {
  std::map<std::string, std::shared_ptr<SubscriptionBox>> by_topic;
  size_t open_at_sweep = 0;  // closed ones are removed each time the map has doubled
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_SUBSCRIPTION_BOX_H_
