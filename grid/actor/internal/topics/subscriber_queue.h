// SubscriberQueue: the publications that one subscriber has yet to acknowledge, oldest first. The first
// `sent()` are in flight, either over the stream or as one request. It runs under the publisher's lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_QUEUE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_QUEUE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "grid/actor/internal/topics/publications.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/base/invariant.h"
#include "grid/base/ring.h"

namespace grid::internal {

class SubscriberQueue {
 public:
  // What may be in flight to one subscriber, and in one frame. A larger message goes alone.
  static constexpr size_t kMaxBytesInFlight = size_t{1} << 20, kMaxFrameBytes = size_t{64} << 10;

  // `window` limits the messages in flight. It grows with each acknowledgement.
  explicit SubscriberQueue(size_t window) : window_(window) {}

  size_t size() const { return items_.size(); }
  bool empty() const { return items_.empty(); }
  size_t sent() const { return sent_; }
  size_t awaited() const { return awaited_; }  // without skipped messages
  size_t bytes() const { return bytes_; }      // of the awaited messages
  const QueuedItem& operator[](size_t index) { return items_[index]; }
  // Needs an awaited message.
  size_t FirstAwaited() {
    size_t index = 0;
    while (items_[index].item == nullptr) ++index;
    return index;
  }
  bool HasKept() { return awaited_ > 0 && items_[FirstAwaited()].kept; }
  bool Holds(uint64_t sequence) const {
    bool found = false;
    items_.ForEach([&](const QueuedItem& one) {
      found |= one.item != nullptr && one.item->message.publication->sequence == sequence;
    });
    return found;
  }
  // The subscriber is busy with the first message, so that one does not count.
  bool IsFull(const TopicItem& next, const PublisherOptions& options) const {
    if (size() <= 1) return false;
    const size_t first = items_.front().item != nullptr ? items_.front().item->bytes : 0;
    return size() > options.max_behind || bytes_ - first + next.bytes > options.max_queue_bytes;
  }
  bool IsConsistent() const {
    size_t awaited = 0, bytes = 0;
    items_.ForEach([&](const QueuedItem& pending) {
      awaited += pending.item != nullptr;
      bytes += pending.item != nullptr ? pending.item->bytes : 0;
    });
    return awaited == awaited_ && bytes == bytes_ && sent_ <= size() && sent_bytes_ <= bytes_;
  }

  void Push(QueuedItem pending) {
    ++awaited_;
    bytes_ += pending.item->bytes;
    items_.PushBack(pending);
  }
  QueuedItem Take(size_t index) {
    GRID_INVARIANT(sent_ <= index && index < size());
    const QueuedItem taken = items_[index];
    for (size_t i = index; i > 0; --i) items_[i] = items_[i - 1];
    items_.DropFront();
    return Uncount(taken, /*streamed=*/false);
  }
  void MoveToBack(size_t count) {
    GRID_INVARIANT(count == 0 || sent_ == 0);
    for (; count > 0; --count) items_.PushBack(items_.PopFront());
  }
  void SetKept(bool kept) {
    for (size_t i = 0; i < size(); ++i) items_[i].kept = kept && items_[i].item != nullptr;
  }
  void BreakPromise(size_t index) {
    items_[index].kept = true;
    items_[index].promised = false;
  }
  // These three return the entry as it was, for Publications::Report, Pass and MarkAbsent.
  QueuedItem OnReported(size_t index, bool promised = false) {
    const QueuedItem before = items_[index];
    items_[index].reported = true;
    items_[index].promised = promised;
    return before;
  }
  QueuedItem OnPassed(size_t index) {
    const QueuedItem before = items_[index];
    items_[index].passed = true;
    return before;
  }
  QueuedItem OnAbsent(size_t index) {
    const QueuedItem before = items_[index];
    items_[index].absent = true;
    return before;
  }

  // --- The first message ---

  void SetCall(uint64_t call) { items_[0].call = call; }
  void OnAttemptFailed(bool maybe_executed) { items_[0].maybe_executed = maybe_executed; }
  QueuedItem FailOver() {
    ++items_[0].failovers;
    return Take(0);
  }
  void OnRequestSent() { sent_ = 1; }
  void OnRequestEnded() { sent_ = 0; }
  void OnSuccess(size_t messages) { window_ = std::min(window_ + messages, kMaxMessagesPerFrame); }
  // Each failure makes the member discard all later messages, so few are sent until some succeed.
  void OnFailure() { window_ = 1; }

  // --- The stream ---

  uint64_t slot() const { return slot_; }  // 0: the member has none for this queue
  void SetSlot(uint64_t slot) { slot_ = slot; }
  SlotNumber NumberOf(size_t index) const { return {slot_, acknowledged_ + index}; }
  // Fills an empty frame, with at most `limit` messages in flight. True: a further frame may follow.
  bool Send(size_t limit, std::vector<const TopicItem*>& frame) {
    const size_t end = std::min({size(), window_, limit}), before = sent_bytes_;
    for (; sent_ < end && sent_bytes_ < kMaxBytesInFlight; ++sent_) {
      const TopicItem& item = *items_[sent_].item;
      if (!frame.empty() && sent_bytes_ - before + item.bytes > kMaxFrameBytes) return true;
      frame.push_back(&item);
      sent_bytes_ += item.bytes;
    }
    return false;
  }
  // Abandons a message in flight. Its place stays, because the member acknowledges by number.
  QueuedItem Skip(size_t index) {
    GRID_INVARIANT(index < sent_ && slot_ != 0);
    return Uncount(std::exchange(items_[index], {}), /*streamed=*/true);
  }
  QueuedItem Acknowledge() {
    Deduct(sent_, 1);
    ++acknowledged_;
    return Uncount(items_.PopFront(), /*streamed=*/true);
  }
  // The messages in flight may have been executed. Returns how many of them are awaited.
  size_t OnStreamLost() {
    for (size_t i = 0; i < sent_; ++i) items_[i].maybe_executed = true;
    return awaited_ - (size() - sent_);
  }
  // Nothing is in flight any more, and the slot is gone.
  void Rewind() {
    std::exchange(items_, {}).ForEach([this](const QueuedItem& pending) {
      if (pending.item != nullptr) items_.PushBack(pending);
    });
    sent_ = sent_bytes_ = acknowledged_ = slot_ = 0;
  }

 private:
  QueuedItem Uncount(QueuedItem pending, bool streamed) {
    if (pending.item == nullptr) return pending;
    --awaited_;
    bytes_ -= pending.item->bytes;
    if (streamed) sent_bytes_ -= pending.item->bytes;
    return pending;
  }

  Ring<QueuedItem> items_;
  size_t awaited_ = 0, bytes_ = 0, sent_ = 0, sent_bytes_ = 0, window_;
  uint64_t slot_ = 0, acknowledged_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_SUBSCRIBER_QUEUE_H_
