// OutputQueue: the messages to write on one connection, merged by group commit, and their order.
//
// While a batch is being written the next one fills; when the write ends the whole batch goes out
// as one WebSocket message: a Merged if it holds several, the plain message if it holds one. So
// merging never waits.
//
// Messages of one class leave in their order, and higher classes first. A large payload waits in a
// lane of its mux, behind all classes. In its turn, one batch of its fragments is encoded. Lanes of
// one class share evenly, by bytes (deficit round robin). A class that waits has its turn after
// kPatience bytes of others at the latest.
//
// Each mux keeps its order: while it has a lane, all its messages go through the lane, and a new
// lane starts only when the earlier messages of its mux have left.
//
// Messages of calls that have ended are taken out again (Prune), and a request that has waited
// leaves with the time that its caller has left.
//
// Belongs to one session; not thread-safe.
#ifndef GRID_GRID_MUX_OUTPUT_QUEUE_H_
#define GRID_GRID_MUX_OUTPUT_QUEUE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/base/ring.h"
#include "grid/mux/batch_queue.h"
#include "grid/mux/counters.h"
#include "grid/mux/fragmenter.h"
#include "grid/mux/split_size.h"
#include "handlers/priority.h"
#include "serialization/attachment.h"
#include "serialization/buffer_pool.h"
#include "serialization/message.h"

namespace grid {

// One direction of a mux. The two ends choose mux ids on their own, so an id alone is not enough.
struct MuxDirection {
  uint64_t mux_id = 0;
  bool from_opener = false;

  friend bool operator==(const MuxDirection&, const MuxDirection&) = default;
  template <typename H>
  friend H AbslHashValue(H hash, const MuxDirection& self) {
    return H::combine(std::move(hash), self.mux_id, self.from_opener);
  }
};

// That of the end that has sent `message`.
inline MuxDirection DirectionOf(const Message& message) {
  const bool from_opener = message.op == Op::kRequest || message.op == Op::kConnectMux ||
                           message.op == Op::kMuxClientMsg || message.op == Op::kUnblockSrvMux ||
                           message.op == Op::kDisconnectServerMux || message.op == Op::kPing;
  return {message.mux_id, from_opener};
}

class OutputQueue {
 public:
  // The first leave first.
  enum Class : uint8_t { kControl, kUrgent, kNormal, kBulk };
  static constexpr Class ClassOf(Priority priority) {
    switch (priority) {
      case Priority::kControl:
        return kControl;
      case Priority::kUrgent:
        return kUrgent;
      case Priority::kBulk:
        return kBulk;
      case Priority::kDefault:
      case Priority::kNormal:
        break;
    }
    return kNormal;
  }

  static constexpr size_t kBatchBytes = BatchQueue::kBatchBytes;
  // After so many bytes of others, a class that waits has its turn.
  static constexpr size_t kPatience = size_t{256} << 10;

  // What the extensions change in the written bytes.
  struct Format {
    bool split_checksums = false;
    bool batch_checksums = false;  // instead of one in each message
    SplitSize split_size = {};
  };

  // `pool` and `counters` must outlive the queue. A large payload counts as `most_counted` bytes at
  // most in counted_large().
  OutputQueue(BufferPool& pool, SessionCounters& counters, size_t most_counted = SIZE_MAX)
      : OutputQueue(pool, counters, most_counted, Format()) {}
  OutputQueue(BufferPool& pool, SessionCounters& counters, size_t most_counted,
              const Format& format)
      : pool_(pool), counters_(counters), most_counted_(most_counted), format_(format) {}

  // Identifies a message, for HasLeft.
  struct Ticket {
    uint64_t position = 0;
    uint64_t lane : 56 = 0;  // its serial number; 0: the message is in a class
    Class of : 8 = kNormal;
  };
  static_assert(sizeof(Ticket) == 2 * sizeof(uint64_t), "it is returned in registers");

  // Encodes `message` behind what waits in its class already.
  Ticket Push(const Message& message, Class of = kNormal) {
    BatchQueue& queue = classes_[of];
    Pushed(queue.Push(message, pool_), of);
    queue.Note({.mux_id = message.mux_id, .op = message.op});
    if (queue.back().messages == 1) queue.back().fresh_for = ended_;
    return {.position = queue.pushed(), .of = of};
  }
  // The same, in the lane of `from`, which is opened in class `of` if there is none.
  Ticket PushToLane(const Message& message, Class of, MuxDirection from);
  // A large message, in the lane of `from` likewise. It has left with its last fragment.
  Ticket PushToLane(Fragmenter message, Class of, MuxDirection from);
  // As Push, but the message leaves only when nothing else waits.
  void PushLast(const Message& message) { Pushed(last_.Push(message, pool_), kLast); }
  bool has_lanes() const { return !lanes_.empty(); }
  bool HasLane(MuxDirection from) const { return has_lanes() && lanes_.contains(from); }
  // Drops what waits in the lane, if there is one.
  void DropLane(MuxDirection from);

  // Sets the deadline of the call that the message opens or answers. It must be the last one pushed.
  void SetDeadline(Ticket ticket, MuxDirection from, TimePoint deadline, TimePoint now) {
    if (ticket.lane != 0) return SetLaneDeadline(from, deadline);
    if (ticket.position == 0) return;  // nothing was pushed
    Batch& batch = classes_[ticket.of].back();
    batch.notes.back().deadline = deadline;
    batch.fresh_until = std::min(batch.fresh_until, FreshUntil(batch.notes.back(), now));
  }
  // A call has ended whose request or response may still wait here.
  void OnCallEnded() { ++ended_; }
  // Whether the call of a message has ended, by what the session knows.
  using HasEnded = absl::FunctionRef<bool(const MessageNote&)>;
  // Must be called before StartWrite. Removes the requests and responses of calls that have ended
  // from the batches that may be written next.
  void PruneNext(TimePoint now, HasEnded has_ended) {
    now_ = now;
    if (now >= lanes_fresh_until_) PruneLanes();
    for (unsigned of = waiting_ & ((1u << kClasses) - 1); of != 0; of &= of - 1) {
      const auto level = static_cast<Class>(std::countr_zero(of));
      if (!IsFresh(classes_[level].front())) Prune(level, Extent::kNext, has_ended);
    }
  }
  // Removes them everywhere, and the messages of streams that have ended, too. Those are removed
  // only here, all at once: a gap in a stream would be an error to the peer.
  void PruneAll(TimePoint now, HasEnded has_ended);

  bool has_waiting() const { return waiting_ != 0; }
  // Whether a message waits and none is being written.
  bool CanStartWrite() const { return !writing_ && waiting_ != 0; }
  // Whether to write now, even while more messages are being made: the peer would otherwise be idle
  // while we work. An earlier write would cost more system calls than it saves waiting.
  // `in_flight`: the number of our calls. A third of them is enough to keep both ends busy. If more
  // messages wait than we have calls, they are answers, and tell nothing about what is to come.
  bool IsRipe(size_t in_flight) const {
    if (!PaysForWrite()) return false;
    const Batch& last = classes_[kNormal].back();
    if (WorkOf(last) >= kMostWork) return true;
    return last.messages <= in_flight && 3 * size_t{last.messages} >= in_flight;
  }
  // Whether enough waits to be worth the system call, if this is a good moment.
  bool PaysForWrite() const {
    return !classes_[kNormal].empty() && WorkOf(classes_[kNormal].back()) >= kLeastWork;
  }
  // Whether only lanes have something to send.
  bool OnlyLanesWait() const { return (waiting_ & ((1u << kFirstLane) - 1)) == 0; }
  // Takes the next WebSocket message to write; its bytes stay valid, and may be changed by the
  // writer, until FinishWrite.
  MutableBytes StartWrite();
  // The rest of that message, if it is a Split. Valid as long, but must not be changed.
  BytesView writing_tail() const { return with_writer_.tail; }
  bool writing() const { return writing_; }
  // Before FinishWrite, if the socket did not take the message at once.
  void OnSlowWrite(TimePoint now) { format_.split_size.OnSlowWrite(now); }
  void FinishWrite();
  // Of the batch that is with the writer.
  size_t writing_bytes() const { return with_writer_.bytes(); }

  // What is not yet written: encoded messages, the batch being written included, and payloads that
  // are to be cut.
  size_t bytes() const { return bytes_; }
  // Parts of bytes(): control messages; large payloads; those of them that are not answers, which
  // the session admits only while there is room; and everything else.
  size_t control_bytes() const { return control_bytes_; }
  size_t large_bytes() const { return large_bytes_; }
  size_t admitted_large_bytes() const { return admitted_large_bytes_; }
  size_t other_bytes() const { return bytes_ - control_bytes_ - large_bytes_; }
  // Large payloads, each counted as `most_counted` bytes at most.
  size_t counted_large() const { return counted_large_; }
  // Whether the writing of a message of `from` has begun.
  bool HasLeft(Ticket ticket, MuxDirection from) const;

  // Drops everything but the batch that is with the writer.
  void Clear();

  // Releasing an attachment runs the program's code, which may start calls. So those that are no
  // longer needed are kept until ReleaseAttachments, which the owner calls when that is safe.
  void ReleaseLater(Attachment attachment) { unneeded_.push_back(std::move(attachment)); }
  void ReleaseLater(Buffer payload) {
    if (payload.has_attachment()) ReleaseLater(payload.TakeAttachment());
  }
  void ReleaseAttachments() {
    while (!unneeded_.empty()) {
      const Attachment last = std::move(unneeded_.back());
      unneeded_.pop_back();
    }
  }

 private:
  // The work behind a batch, in bytes: each message adds kMessageWork to its size. Measured with
  // many calls in flight: a write pays from 16 KiB on at 32 B, from 48 KiB on at 512 B. With 64
  // calls of 512 B in flight, a third of them is worth half as much again as all at once.
  static constexpr size_t kMessageWork = 160;
  static constexpr size_t kLeastWork = size_t{12} << 10;
  static constexpr size_t kMostWork = size_t{56} << 10;
  static size_t WorkOf(const Batch& batch) {
    return batch.block.size() + batch.messages * kMessageWork;
  }

  // A level is a class, the lanes of a class, or last_. Lower levels are served first.
  static constexpr int kClasses = 4;
  static constexpr int kFirstLane = kClasses;
  static constexpr int kLast = 2 * kClasses;
  static constexpr int kLevels = kLast + 1;

  struct Large {
    Fragmenter cut;
    uint64_t after = 0;  // leaves once `batches` has popped this position
  };
  struct Lane {
    // Whether a fragment of the oldest large message leaves next.
    bool IsCutting() const { return !large.empty() && large.front().after <= batches.popped(); }
    bool empty() const { return large.empty() && batches.empty(); }
    size_t NextBytes() const;

    MuxDirection from;
    uint64_t serial = 0;
    TimePoint deadline = TimePoint::max();  // of the call that its first message opens or answers
    Class of = kNormal;
    uint64_t after = 0;    // starts once its class has popped this position
    uint64_t pushed = 0;   // messages so far
    uint64_t left = 0;     // of these, how many have left
    size_t deficit = 0;    // bytes that it may send in its turn
    bool granted = false;  // it is its turn, and its share was added
    BatchQueue batches;    // small messages, between the large ones
    Ring<Large> large;
    Lane* next = nullptr;  // of the same class, in a ring
  };

  void Pushed(size_t size, int level) {
    counters_.messages_out.Add(1);
    if (level == kControl) control_bytes_ += size;
    Waits(size, level);
  }
  void Waits(size_t size, int level) {
    bytes_ += size;
    waiting_ |= 1u << level;
    counters_.output_bytes.Set(bytes_);
  }

  // output_pruning.cc
  enum class Extent { kNext, kAll };
  // Until when a message may leave as it was encoded at `now`. Encoding a request again costs two
  // passes over its bytes, so the deadline that it states may be a little late.
  static TimePoint FreshUntil(const MessageNote& note, TimePoint now) {
    if (!Opens(note.op)) return note.deadline;
    return now + std::clamp<Duration>((note.deadline - now) / 128, std::chrono::milliseconds(1),
                                      std::chrono::milliseconds(50));
  }
  bool IsFresh(const Batch& batch) const {
    return now_ < batch.fresh_until && batch.fresh_for == ended_;
  }
  void SetLaneDeadline(MuxDirection from, TimePoint deadline);
  void Prune(Class of, Extent extent, HasEnded has_ended);
  void Prune(Batch& batch, Extent extent, HasEnded has_ended);
  void PruneLanes();

  int NextLevel();
  Lane* NextLane(Class of);
  Lane* LaneOf(MuxDirection from, Class of);
  Lane* OpenLane(MuxDirection from, Class of);
  size_t ClearLane(Lane* lane);
  // What is left of a large payload changes between SubtractLarge and AddLarge.
  void AddLarge(const Fragmenter& cut);
  void SubtractLarge(const Fragmenter& cut);
  Batch TakeFrom(Lane* lane);
  Batch Cut(Fragmenter& cut);
  void Retire(Fragmenter& cut);
  void CloseLane(Lane* lane);
  void Passed(int level, size_t bytes);

  BufferPool& pool_;
  SessionCounters& counters_;
  const size_t most_counted_;
  Format format_;
  std::array<BatchQueue, kClasses> classes_;
  BatchQueue last_;
  BatchQueue cut_;  // the fragments of one write; otherwise empty
  absl::flat_hash_map<MuxDirection, std::unique_ptr<Lane>> lanes_;
  std::array<Lane*, kClasses> last_lane_{};  // of each class's ring; the next one is its first
  std::vector<std::unique_ptr<Lane>> idle_lanes_;
  uint64_t lanes_opened_ = 0;
  size_t largest_ = kBatchBytes;          // the largest batch of a lane: the share of each turn
  unsigned waiting_ = 0;                  // levels where something waits, as bits
  std::array<size_t, kLevels> passed_{};  // bytes of others that left while a level waits

  TimePoint now_;                                   // of the last pruning
  uint64_t ended_ = 0;                              // calls of OnCallEnded
  TimePoint lanes_fresh_until_ = TimePoint::max();  // no response in a lane expires earlier

  std::vector<Attachment> unneeded_;

  Batch with_writer_;
  const void* tail_source_ = nullptr;  // Fragmenter::id of its tail
  Buffer tail_owner_;                  // that payload, if it has left its lane meanwhile
  bool writing_ = false;
  size_t bytes_ = 0;
  size_t control_bytes_ = 0;
  size_t large_bytes_ = 0;
  size_t admitted_large_bytes_ = 0;
  size_t counted_large_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_OUTPUT_QUEUE_H_
