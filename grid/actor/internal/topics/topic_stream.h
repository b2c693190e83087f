// TopicStream: the state of one publisher's stream to one member, and the count of the requests that
// decides when to open it. It does no I/O, and runs under the publisher's lock.
//
//   kNone --> kOpening --> kUnconfirmed --> kIdle <--> kWriting        OnEnd: back to kNone
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_STREAM_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_STREAM_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "grid/actor/internal/topics/frame_interceptor.h"
#include "grid/actor/internal/topics/publications.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/base/invariant.h"
#include "handlers/delivery.h"
#include "handlers/stream.h"

namespace grid::internal {

class TopicStream {
 public:
  enum class State { kNone, kOpening, kUnconfirmed, kIdle, kWriting };

  State state() const { return state_; }
  const std::shared_ptr<Stream>& get() const { return stream_; }  // null before kUnconfirmed
  const std::shared_ptr<FrameInterceptor>& interceptor() const { return interceptor_; }
  TimePoint used() const { return used_; }
  bool has_changes() const { return !changes_.empty(); }
  bool has_frames() const { return !frames_.empty(); }
  bool MayOpen() const { return state_ == State::kNone && used_ >= next_open_; }
  bool IsSilent() const { return ack_due_ < used_; }

  void OnUsed(TimePoint now) { used_ = now; }
  void OnAck() { ack_due_ = TimePoint::max(); }
  // The acknowledgement may wait behind that input, so its time begins again. Small messages don't count,
  // because pings also arrive over a link that is dead in our direction.
  void OnBulkInput(TimePoint at) { ack_due_ = std::max(ack_due_, at + AckTimeout()); }
  void CountRequests(size_t publications, size_t deliveries) {
    publications_ += publications;
    deliveries_ += deliveries;
  }
  // Whether the recent requests and these queued messages are enough to pay for a stream.
  bool IsBusy(size_t publications, size_t deliveries) {
    // Keep counting through a backlog, because a long round trip alone may keep the rate low.
    if (publications == 1 && counted_from_ + kBusyWithin <= used_) {
      counted_from_ = used_;
      publications_ = deliveries_ = 0;
    }
    publications += publications_;
    return publications >= kBusyPublications ||
           (publications > 1 && deliveries + deliveries_ >= kBusyDeliveries);
  }

  // The next frame carries these changes of the member's slots.
  void AddSlot(SlotTarget slot) { changes_.added.push_back(std::move(slot)); }
  void RemoveSlot(uint64_t slot) { changes_.removed.push_back(slot); }
  void Skip(SlotNumber message) { changes_.skipped.push_back(message); }
  void AddFrame(std::vector<uint64_t> slots, const std::vector<const TopicItem*>& items) {
    GRID_INVARIANT(state_ == State::kIdle);
    if (ack_due_ == TimePoint::max()) ack_due_ = used_ + AckTimeout();
    TopicHeader header = std::exchange(changes_, {});
    header.to = std::move(slots);
    size_t bytes = 0;
    for (const TopicItem* item : items) bytes += TopicMessageBytes(item->message);
    Buffer& encoded = frames_.emplace_back(EncodeTopicHeader(header, bytes));
    for (const TopicItem* item : items) AppendTopicMessage(item->message, encoded);
  }

  void BeginOpen() {
    Move(State::kNone, State::kOpening);
    publications_ = deliveries_ = 0;
  }
  void OnOpened(std::shared_ptr<Stream> stream, std::shared_ptr<FrameInterceptor> interceptor) {
    Move(State::kOpening, State::kUnconfirmed);
    stream_ = std::move(stream);
    interceptor_ = std::move(interceptor);
  }
  void OnConfirmed(TimePoint now) {
    Move(State::kUnconfirmed, State::kIdle);
    round_trip_ = now - used_;
  }
  Buffer BeginWrite() {
    Move(State::kIdle, State::kWriting);
    Buffer frame = std::move(frames_.front());
    frames_.pop_front();
    return frame;
  }
  void OnWritten() { Move(State::kWriting, State::kIdle); }
  // Returns the interceptor, which must be destroyed without the lock.
  std::shared_ptr<FrameInterceptor> OnEnd(const absl::Status& why, TimePoint now) {
    const bool left = absl::IsNotFound(why) && DeliveryOf(why) == Delivery::kNotSent;
    const bool refused = state_ < State::kIdle && !why.ok() && !IsUnreachable(why) && !left;
    next_open_ = now + (refused ? kReopenAfterRefusal : kReopenAfterLoss);
    state_ = State::kNone;
    stream_ = nullptr;
    frames_.clear();
    changes_ = {};
    return std::move(interceptor_);
  }

 private:
  // After a stream has failed, messages go one by one for so long. A member that has refused the
  // stream has too many.
  static constexpr std::chrono::seconds kReopenAfterLoss{1}, kReopenAfterRefusal{60};
  // A topic is busy at a member with so many publications or deliveries within this time.
  static constexpr size_t kBusyPublications = 16, kBusyDeliveries = 64;
  static constexpr std::chrono::seconds kBusyWithin{1};
  // An acknowledgement is overdue after two round trips and this time.
  static constexpr std::chrono::milliseconds kAckMargin{50};

  Duration AckTimeout() const { return 2 * round_trip_ + kAckMargin; }
  void Move(State from, State to) {
    GRID_INVARIANT(state_ == from);
    state_ = to;
  }

  State state_ = State::kNone;
  std::shared_ptr<Stream> stream_;
  std::shared_ptr<FrameInterceptor> interceptor_;
  std::list<Buffer, RecyclingAllocator<Buffer>> frames_;  // not yet written
  TopicHeader changes_;
  TimePoint used_ = {}, counted_from_ = {}, next_open_ = TimePoint::min();
  Duration round_trip_ = {};  // of the opening
  TimePoint ack_due_ = TimePoint::max();
  size_t publications_ = 0, deliveries_ = 0;  // without a stream, since `counted_from_`
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_STREAM_H_
