// SubscriberPresence: what a publisher has learned about one subscriber. The conditions overlap, and
// only the events below change them. It runs under the publisher's lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_PRESENCE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_PRESENCE_H_

#include "grid/base/invariant.h"

namespace grid::internal {

class SubscriberPresence {
 public:
  bool expected() const { return expected_; }
  bool ended() const { return ended_; }
  bool disrupted() const { return disrupted_; }
  bool stalled() const { return stalled_; }
  bool overtaken() const { return overtaken_; }
  bool evicted() const { return evicted_; }
  bool reregistered() const { return reregistered_; }
  bool inherits() const { return inherits_; }
  bool unsubscribed() const { return unsubscribed_; }

  void OnResponse() { stalled_ = ended_ = disrupted_ = inherits_ = false; }
  void OnInherited() { inherits_ = true; }
  void OnStall() { stalled_ = true; }
  void OnRefusal() { ended_ = true; }
  void OnMemberLost() { disrupted_ = true; }
  void OnHoldExpired() { overtaken_ = true; }
  void OnLeft() { expected_ = false; }
  void OnEvicted() { evicted_ = true; }
  void OnFormerEpochRefused() { reregistered_ = false; }
  void OnUnsubscribed() { unsubscribed_ = true; }
  void OnListed() {
    expected_ = true;
    overtaken_ = unsubscribed_ = false;
  }
  // It is listed again, and messages were kept for it.
  void OnReturned() {
    GRID_INVARIANT(expected_);
    stalled_ = ended_ = false;
  }
  void OnReregistered() {
    GRID_INVARIANT(!evicted_ && !overtaken_);
    reregistered_ = true;
    ended_ = false;
  }

 private:
  bool expected_ = true;       // while it is not listed, new messages are kept for it
  bool ended_ = false;         // its member has said that this registration takes no more messages
  bool disrupted_ = false;     // its member has stopped or failed since its last message
  bool stalled_ = false;       // a message has taken long, and none has succeeded since
  bool overtaken_ = false;     // the hold has expired, so its messages are too old for a new holder
  bool evicted_ = false;       // it was too slow, and gets no more messages
  bool reregistered_ = false;  // messages in flight may still name its former epoch
  bool inherits_ = false;      // it has a former holder's messages, and has handled none yet
  bool unsubscribed_ = false;  // its messages are kept only in case its name has a later holder
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_PRESENCE_H_
