// SendWindow and ReceiveWindow: the two ends of flow control in one direction of a stream, in
// messages and in bytes of payload (grid/docs/internals/protocol.md, "Credits").
//
//   sender                                  receiver
//   SendWindow                              ReceiveWindow
//   open()? -> Use(bytes)  -- message -->   Receive(bytes)
//                                           ... the application reads: Consume(1, bytes)
//   Grant(credits)         <-- credits --   GrantDue()? -> TakeGrant()
//
// Without the extension `credits` bytes do not count: both ends begin with kUnlimitedBytes, which
// no stream uses up.
#ifndef GRID_GRID_MUX_FLOW_CONTROL_H_
#define GRID_GRID_MUX_FLOW_CONTROL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "grid/base/clock.h"

namespace grid {

// Half of the range: the sum of two does not overflow.
inline constexpr int64_t kUnlimitedBytes = INT64_MAX / 2;

struct Credits {
  uint32_t messages = 0;
  uint64_t bytes = 0;
};

class SendWindow {
 public:
  // One message may be sent, of whatever size.
  bool open() const { return messages_ > 0 && bytes_ > 0; }
  // More of a message that has been begun may be sent.
  bool open_for_more() const { return bytes_ > 0; }
  // For a message that is sent.
  void Use(size_t bytes) {
    --messages_;
    UseMore(bytes);
  }
  // For several, which had credit.
  void Use(Credits sent) {
    messages_ -= sent.messages;
    UseMore(sent.bytes);
  }
  // For a further piece of a message.
  void UseMore(size_t bytes) { bytes_ -= static_cast<int64_t>(bytes); }
  // Saturates: a peer that grants for ever must not wrap it.
  void Grant(Credits more) {
    messages_ += std::min(more.messages, UINT32_MAX - messages_);
    const auto bytes = static_cast<int64_t>(std::min<uint64_t>(more.bytes, kUnlimitedBytes));
    bytes_ = std::min(bytes_ + bytes, kUnlimitedBytes);
  }

 private:
  uint32_t messages_ = 0;
  int64_t bytes_ = 0;  // below 0 after a message larger than what was left
};

class ReceiveWindow {
 public:
  // Must be called once, before anything else. `size.bytes` at most kUnlimitedBytes.
  // `stated_bytes`: the size that the program has asked for, if that is larger.
  void Open(Credits size, uint64_t max_bytes, uint64_t stated_bytes = 0) {
    stated_bytes_ = std::max(stated_bytes, size.bytes);
    size_messages_ = left_messages_ = size.messages;
    size_bytes_ = left_bytes_ = static_cast<int64_t>(size.bytes);
    base_ = size;
    max_bytes_ = max_bytes;
  }
  Credits size() const { return {size_messages_, static_cast<uint64_t>(size_bytes_)}; }
  uint64_t growth() const { return size().bytes - base_.bytes; }
  uint64_t max_bytes() const { return max_bytes_; }
  // An eager window may grow from its first grant on. It also wants to hold two messages, so that one
  // travels while the other is read.
  void MakeEager(TimePoint now) {
    eager_ = true;
    round_start_ = now;
  }
  // See MemoryShare::OpenUncountedWindow.
  void MakeUncounted() { counted_ = false; }
  bool counted() const { return counted_; }
  uint64_t BytesOfTwoMessages() const { return eager_ ? std::min(2 * last_bytes_, max_bytes_) : 0; }

  // Another message may come.
  bool open() const { return left_messages_ > 0 && left_bytes_ > 0; }
  // For a message that has come. False: the sender had no credit for it.
  bool Receive(size_t bytes) {
    if (!open()) return false;
    --left_messages_;
    last_bytes_ = bytes;
    ReceiveMore(bytes);
    return true;
  }
  // The same for more of a message that has begun.
  bool open_for_more() const { return left_bytes_ > 0; }
  void ReceiveMore(size_t bytes) { left_bytes_ -= static_cast<int64_t>(bytes); }
  // The application has read messages; never more than were received.
  void Consume(uint32_t messages, size_t bytes) {
    messages = std::min(messages, size_messages_ - left_messages_ - due_messages_);
    bytes = std::min<uint64_t>(bytes, unread_bytes());
    due_messages_ += messages;
    due_bytes_ += static_cast<int64_t>(bytes);
    round_messages_ += messages;
    round_bytes_ += bytes;
  }

  // Half of the window has been read: worth a message of its own. A sender that waits gets its
  // credit in any case once everything is read.
  bool GrantDue() const { return DueIsOneIn(2); }
  // How much more can be read after `read`, until a grant is due. A grant that `read` makes due counts
  // as sent, and may shrink the window to its first size.
  Credits UntilGrant(Credits read) const {
    const int64_t half = (int64_t{size_messages_} + 1) / 2;
    const int64_t messages = half - due_messages_ - read.messages;
    const int64_t bytes = (size_bytes_ + 1) / 2 - due_bytes_ - static_cast<int64_t>(read.bytes);
    const uint64_t least_half = (base_.bytes + 1) / 2;
    if (messages <= 0 || bytes <= 0) return {static_cast<uint32_t>(half), least_half};
    return {static_cast<uint32_t>(messages), std::min(static_cast<uint64_t>(bytes), least_half)};
  }
  // A quarter has been read: worth adding to a message that leaves anyway.
  bool GrantRides() const { return DueIsOneIn(4); }
  // What was read and is not granted again yet.
  Credits TakeGrant() {
    const Credits grant{due_messages_, static_cast<uint64_t>(due_bytes_)};
    left_messages_ += due_messages_;
    left_bytes_ += due_bytes_;
    due_messages_ = 0;
    due_bytes_ = 0;
    return grant;
  }

  // Called at each grant. Returns by how many bytes the window should grow: it doubles if more than
  // a third of it was read per round trip since the last check, which was at least one `round_trip`
  // ago. A third, because a sender that the window limits may get as little as half of it at a
  // time, and that takes a little longer than a round trip to come.
  uint64_t WantedGrowth(TimePoint now, Duration round_trip) {
    const Duration passed = now - round_start_;
    if (passed < round_trip) return 0;
    const double rounds =
        static_cast<double>(passed.count()) / static_cast<double>(round_trip.count());
    const bool limits =
        3.0 * static_cast<double>(round_bytes_) > rounds * static_cast<double>(size_bytes_) ||
        3.0 * round_messages_ > rounds * size_messages_;
    round_start_ = now;
    round_bytes_ = 0;
    round_messages_ = 0;
    const auto size = static_cast<uint64_t>(size_bytes_);
    return limits && max_bytes_ > size ? std::min(size, max_bytes_ - size) : 0;
  }
  // Takes effect with the next grant, so the window shrinks by no more than is due. Its messages grow in
  // proportion. `bytes` must be at least the size that it was opened with.
  void Resize(uint64_t bytes) {
    const int64_t change = std::max(static_cast<int64_t>(bytes) - size_bytes_, -due_bytes_);
    size_bytes_ += change;
    due_bytes_ += change;
    const double factor = static_cast<double>(size_bytes_) / static_cast<double>(stated_bytes_);
    const auto messages = static_cast<uint32_t>(
        std::clamp<double>(factor * base_.messages, size_messages_, UINT32_MAX));
    due_messages_ += messages - size_messages_;
    size_messages_ = messages;
  }

  // Adds one message to the window, with the next grant, if unread messages fill it.
  void EnsureOneMessage() {
    if (left_messages_ + due_messages_ > 0) return;
    ++size_messages_;
    ++due_messages_;
  }
  bool all_read() const {
    return left_messages_ + due_messages_ == size_messages_ && unread_bytes() == 0;
  }
  uint64_t unread_bytes() const {
    return static_cast<uint64_t>(size_bytes_ - left_bytes_ - due_bytes_);
  }

 private:
  // size = left + unread + due.
  bool DueIsOneIn(uint32_t parts) const {
    return (due_messages_ > 0 || due_bytes_ > 0) &&
           (uint64_t{due_messages_} * parts >= size_messages_ || due_bytes_ * parts >= size_bytes_);
  }

  int64_t size_bytes_ = 0;
  int64_t left_bytes_ = 0;  // the sender may use; below 0 after a large message
  int64_t due_bytes_ = 0;   // read, not granted again yet
  Credits base_;
  uint64_t stated_bytes_ = 0;
  uint64_t max_bytes_ = 0;
  uint64_t last_bytes_ = 0;  // of a message
  bool eager_ = false, counted_ = true;
  uint64_t round_bytes_ = 0;  // read since round_start_
  TimePoint round_start_{};
  uint32_t size_messages_ = 0;
  uint32_t left_messages_ = 0;
  uint32_t due_messages_ = 0;
  uint32_t round_messages_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_FLOW_CONTROL_H_
