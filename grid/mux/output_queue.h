// OutputQueue: the messages to write on one connection, and their order. A state machine without I/O.
//
// The order, from the first rule to the last:
//
//   1. Each mux keeps its own order. While it has a lane, all its messages go through that lane, and a
//      new lane starts only when the earlier messages of its mux have left. So does each line of ordered
//      requests: while one of them has a lane, the later ones get lanes behind it.
//   2. A level that waits has its turn after kPatience bytes of others at the latest.
//   3. Otherwise the lowest level goes first. Each priority class has two levels: its small messages,
//      and then its large ones.
//   4. The small messages of a class leave in their order, merged into batches. Large messages wait in
//      lanes, in the order of lanes.h, and are cut into fragments only when their turn has come.
//   5. Under a backlog, unfragmented responses of 16 KiB and more wait in a second queue of their
//      class, so that small messages pass them. They share the link equally, by bytes, with the small
//      messages, and with the lanes of their class that have no later deadline. A response with an
//      earlier deadline than the oldest of them counts as small, while few small messages wait.
//
// So a read-ahead delays other responses of similar size, unless those are below 64 KiB and have an earlier
// deadline.
//
//   Push --> waits --> PruneNext --> StartWrite, ExtendWrite --> FinishWrite
//              |           |
//              +-----------+--> dropped: its call has ended, or it would be late (lateness.h)
//
// Merging never waits: while one write is in progress, the next batch fills. A request that has waited
// leaves with the time that its caller has left.
//
// Belongs to one session; not thread-safe.
//
// Each batch has a note for every message, with its mux id, op and deadline. Pruning encodes the
// batch again without the dead messages. PruneNext may run inside a function that starts a call,
// where no completion may run, so a call whose request was dropped ends by its timer. While a
// backlog lasts, the session calls PruneAll every 100 ms.
//
// A message with an attachment uses a lane from 16 KiB on, and a smaller one is copied into a
// batch. A Buffer waits in its lane without a copy. Without `bulk`, it is then copied into its
// fragments. One write gathers up to 16 WebSocket messages, unless the dialer masks them. It stays
// about as long as one fragment may be, because a new urgent message waits for the whole write.
#ifndef GRID_GRID_MUX_OUTPUT_QUEUE_H_
#define GRID_GRID_MUX_OUTPUT_QUEUE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/mux/batch_queue.h"
#include "grid/mux/counters.h"
#include "grid/mux/fragmenter.h"
#include "grid/mux/lanes.h"
#include "grid/mux/lateness.h"
#include "grid/mux/link_rate.h"
#include "handlers/priority.h"
#include "serialization/attachment.h"
#include "serialization/buffer_pool.h"
#include "serialization/message.h"
#include "serialization/message_parts.h"

namespace grid {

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

  struct Config {
    size_t most_counted = SIZE_MAX;     // of one large payload, in counted_large()
    size_t most_incomplete = SIZE_MAX;  // payloads at the peer
    bool drops_late = true;             // false: a message is dropped only after its deadline
    bool split_checksums = false;
    bool batch_checksums = false;  // instead of one in each message
    SplitSize split_size = {};
  };

  // `pool` and `counters` must outlive the queue.
  OutputQueue(BufferPool& pool, SessionCounters& counters)
      : OutputQueue(pool, counters, Config()) {}
  OutputQueue(BufferPool& pool, SessionCounters& counters, const Config& config);
  OutputQueue(const OutputQueue&) = delete;
  OutputQueue& operator=(const OutputQueue&) = delete;

  // Identifies a message, for HasLeft.
  struct Ticket {
    uint64_t position = 0;
    uint64_t lane : 56 = 0;        // its serial number; 0: the message is in a class
    uint64_t queue : 8 = kNormal;  // in queues_, without a lane
  };
  static_assert(sizeof(Ticket) == 2 * sizeof(uint64_t), "it is returned in registers");
  static constexpr Ticket NeverLeaves() { return {.position = UINT64_MAX}; }

  // Encodes `message` behind what waits in its class already.
  Ticket Push(const Message& message, Class of = kNormal, bool continued = false) {
    const bool yields = message.payload.size() >= SplitSize::kLeast &&
                        message.op == Op::kResponse && ResponseYields(of);
    const auto index = static_cast<uint8_t>(yields ? ResponsesOf(of) : of);
    BatchQueue& queue = queues_[index];
    const size_t size = queue.Push(message, pool_);
    if (size_t* const part = PartOf(index)) *part += size;
    Pushed(size, BatchesLevel(of));
    queue.Note({.mux_id = message.mux_id, .op = message.op, .continued = continued});
    if (queue.back().messages == 1) queue.back().fresh_for = ended_;
    return {.position = queue.pushed(), .queue = index};
  }
  // The same for all fragments of a message that is smaller than SplitSize::kLeast. They share a batch.
  Ticket Push(Fragmenter message, Class of);
  // The same, in the lane of `from`, which is opened in class `of` if there is none.
  Ticket PushToLane(const Message& message, Class of, MuxDirection from);
  // A large message, in the lane of `from` likewise. It has left with its last fragment.
  Ticket PushToLane(Fragmenter message, Class of, MuxDirection from);
  // As Push, but the message leaves only when nothing else waits.
  void PushLast(const Message& message) { Pushed(queues_[kLast].Push(message, pool_), kLast); }
  bool has_lanes() const { return !lanes_.empty(); }
  // Whether a small message has to go through a lane to keep its order.
  bool NeedsLane(MuxDirection from) const {
    return has_lanes() && (lanes_.contains(from) || (line_.has_value() && lines_.contains(*line_)));
  }
  static CallLine LineOf(uint16_t handler, const SubrouteId* subroute, Priority priority) {
    return {(subroute != nullptr ? *subroute : SubrouteId()).ForHandler(handler),
            ClassOf(priority)};
  }
  // Must be set while an ordered request is pushed, and only then.
  void set_line(const std::optional<CallLine>& line) { line_ = line; }
  // Must be set before a response of rule 5 is pushed.
  void set_response_deadline(TimePoint deadline) { response_deadline_ = deadline; }
  // Drops what waits in the lane, if there is one.
  void DropLane(MuxDirection from, TimePoint now = {});

  // Sets the deadline of the call that the message opens or answers. It must be the last one pushed.
  void SetDeadline(Ticket ticket, MuxDirection from, TimePoint deadline, TimePoint now) {
    lateness_.OnArrival(now);
    if (ticket.lane != 0) return SetLaneDeadline(from, deadline, now);
    if (ticket.position == 0) return;  // nothing was pushed
    Batch& batch = queues_[ticket.queue].back();
    standing_[ticket.queue % kClasses].OnArrival(now);
    auto note = batch.notes.rbegin();
    batch.since = std::min(batch.since, now);
    do {
      note->deadline = deadline;
    } while (++note != batch.notes.rend() && note->continued);
    batch.fresh_until = std::min(batch.fresh_until, FreshUntil(batch.notes.back(), now));
  }
  // A call has ended whose request or response may still wait here.
  void OnCallEnded() { ++ended_; }
  // Whether the call of a message has ended, by what the session knows.
  using HasEnded = absl::FunctionRef<bool(const MessageNote&)>;
  // Must be called before StartWrite and ExtendWrite. Of the requests and responses that may be
  // written next, removes those that are late or whose calls have ended.
  void PruneNext(TimePoint now, HasEnded has_ended) {
    now_ = now;
    for (unsigned levels = waiting_ & kBatchesLevels; levels != 0; levels &= levels - 1) {
      const Class of = ClassAt(std::countr_zero(levels));
      for (const int index : {int{of}, ResponsesOf(of)}) {
        BatchQueue& queue = queues_[static_cast<size_t>(index)];
        if (queue.empty()) continue;
        const Batch& next = queue.front();
        if (!IsFresh(next) || MayBeLate(next)) Prune(index, Extent::kNext, has_ended);
      }
    }
    if (has_lanes()) PruneNextLanes();
  }
  // Removes them everywhere, and the messages of streams that have ended, too. Those are removed
  // only here, all at once: a gap in a stream would be an error to the peer.
  void PruneAll(TimePoint now, HasEnded has_ended);

  // A request, or a response in a lane, that was removed although its call had not ended.
  struct Late {
    MuxDirection from;
    uint32_t seq = 0;
    bool expired = false;  // its deadline has passed
  };
  // The owner must empty this after pruning.
  std::vector<Late>& late() { return late_; }
  // Whether writes have had to wait for the connection lately.
  bool IsSaturated(TimePoint now) const { return rate_.TimeFor(0, now).has_value(); }
  void OnRoundTrip(Duration time) { lateness_.OnRoundTrip(time); }

  bool has_waiting() const { return waiting_ != 0; }
  // Whether a message waits and none is being written.
  bool CanStartWrite() const { return !writing() && waiting_ != 0; }
  // Whether to write now, even while more messages are being made: the peer would otherwise be idle
  // while we work. An earlier write would cost more system calls than it saves waiting.
  // `in_flight`: the number of our calls. A third of them is enough to keep both ends busy. If more
  // messages wait than we have calls, they are answers, and tell nothing about what is to come.
  bool IsRipe(size_t in_flight) const {
    if (!PaysForWrite()) return false;
    const Batch& last = queues_[kNormal].back();
    if (WorkOf(last) >= kMostWork) return true;
    return last.messages <= in_flight && 3 * size_t{last.messages} >= in_flight;
  }
  // Whether enough waits to be worth the system call, if this is a good moment.
  bool PaysForWrite() const {
    return !queues_[kNormal].empty() && WorkOf(queues_[kNormal].back()) >= kLeastWork;
  }
  // Whether only lanes have something to send.
  bool OnlyLanesWait() const { return (waiting_ & kBatchesLevels) == 0; }
  // Begins a write with the next WebSocket message, and returns its head. All its parts stay valid
  // until FinishWrite. The writer may change the head.
  MutableBytes StartWrite();
  // Adds the next message to that write, unless none waits or the write would become too long.
  bool ExtendWrite();
  // The messages of the write.
  std::span<const MessageParts> writing_parts() const { return parts_; }
  bool writing() const { return !parts_.empty(); }
  size_t writing_bytes() const { return writing_bytes_; }
  // Before FinishWrite, if the socket did not take the messages at once.
  void OnSlowWrite(TimePoint now) {
    rate_.OnSlowWrite(now);
    config_.split_size.OnSlowWrite(now);
  }
  void FinishWrite();
  // Whether only the write in progress keeps a payload: its call has ended, or this is its last part.
  bool WriteKeepsPayloads() const { return !finished_.empty(); }
  // Releases those payloads. The writer must no longer read the tails of writing_parts().
  void ReleaseTails() {
    for (Fragmenter& cut : finished_) ReleaseLater(cut.TakePayload());
    finished_.clear();
  }

  // What is not yet written: encoded messages, the batch being written included, and payloads that
  // are to be cut.
  size_t bytes() const { return bytes_; }
  // Parts of bytes(): control messages; the large messages of a kind of lane, including the responses
  // of rule 5; and everything else.
  size_t control_bytes() const { return control_bytes_; }
  size_t large_bytes(Lane::Kind kind) const { return large_bytes_[kind]; }
  size_t other_bytes() const {
    return bytes_ - control_bytes_ - large_bytes_[Lane::kRequest] - large_bytes_[Lane::kResponse] -
           large_bytes_[Lane::kStream];
  }
  // As large_bytes, but only in lanes, and each message counts as `most_counted` bytes at most.
  size_t counted_large(Lane::Kind kind) const { return counted_large_[kind]; }
  // Whether the writing of a message of `from` has begun.
  bool HasLeft(Ticket ticket, MuxDirection from) const;

  // Drops everything but the batch that is with the writer.
  void Clear();

  // Releasing an attachment runs the program's code, which may start calls. So those that are no
  // longer needed are kept until ReleaseAttachments, which the owner calls when that is safe.
  void ReleaseLater(Attachment attachment) {
    if (attachment.HasRelease()) unneeded_.push_back(std::move(attachment));
  }
  void ReleaseLater(Buffer payload) {
    if (payload.has_attachment()) ReleaseLater(payload.TakeAttachment());
  }
  void ReleaseAttachments() {
    while (has_unneeded()) TakeUnneeded();
  }
  bool has_unneeded() const { return !unneeded_.empty(); }
  // Leaves the release of the latest such attachment to the caller. Empty if there is none.
  Attachment TakeUnneeded() {
    if (unneeded_.empty()) return {};
    Attachment last = std::move(unneeded_.back());
    unneeded_.pop_back();
    return last;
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

  // A level is the batches of a class, its lanes, or those of PushLast. Lower levels are served first.
  static constexpr int kClasses = 4;
  static constexpr int kLast = 2 * kClasses;
  static constexpr int kLevels = kLast + 1;
  static constexpr unsigned kBatchesLevels = 0b01010101;
  static constexpr int BatchesLevel(int of) { return 2 * of; }
  static constexpr int LanesLevel(int of) { return 2 * of + 1; }
  static constexpr Class ClassAt(int level) { return static_cast<Class>(level / 2); }
  // queues_ has one queue for each class, one more for its responses, and that of PushLast.
  static constexpr int ResponsesOf(int of) { return kClasses + of; }
  // The part of bytes() that counts the messages of a queue; null for other_bytes().
  size_t* PartOf(int queue) {
    if (queue == kControl) return &control_bytes_;
    return queue >= kClasses && queue != kLast ? &large_bytes_[Lane::kResponse] : nullptr;
  }

  // Messages in one write. Each needs up to three of the 64 buffers that Asio passes to the kernel.
  static constexpr size_t kMostGathered = 16;

  void Pushed(size_t size, int level) {
    counters_.messages_out.Add(1);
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
  // A batch that has hardly waited is not worth a look at each of its messages.
  bool MayBeLate(const Batch& batch) const {
    return batch.since != TimePoint::max() && now_ - batch.since > std::chrono::milliseconds(1);
  }
  void SetLaneDeadline(MuxDirection from, TimePoint deadline, TimePoint now);
  void Prune(int queue, Extent extent, HasEnded has_ended);
  void Prune(Batch& batch, StandingQueue& standing, Extent extent, HasEnded has_ended);
  bool IsLate(const StandingQueue& queue, const Lateness::Candidate& message);
  bool IsLate(const Lane& lane);
  void PruneNextLanes();
  void DropLate(Lane& lane);

  // output_lanes.cc
  Lane& LaneOf(MuxDirection from, Class of, Op op, uint32_t seq, size_t size);
  void CloseLane(Lane& lane);
  void ClearLane(Lane& lane);
  void Discard(Lane& lane, TimePoint now);
  // Each large message counts with what is left of it, between these two.
  void AddLarge(const Lane& lane, size_t bytes);
  void SubtractLarge(const Lane& lane, size_t bytes);
  size_t FragmentBytes(const Fragmenter& cut) const;
  size_t NextBytes(const Lane& lane) const;
  Batch TakeFrom(Lane& lane);
  Batch Cut(Lane::Large& large);
  void Retire(Lane::Large& large);

  // output_queue.cc
  // Where the next message comes from: a lane, or else one of queues_.
  struct Source {
    int level;
    Lane* lane;
    int queue;
    int turn;  // the level whose turn it is
  };
  bool ResponseYields(Class of) const;
  Source NextSource();
  void Take(const Source& source);
  void UpdateLeads(const Source& source, size_t bytes);
  void OnQueueEmpty(int queue);
  void EndBusyPeriodIfIdle();

  BufferPool& pool_;
  SessionCounters& counters_;
  Config config_;

  // What waits.
  std::array<BatchQueue, kLast + 1> queues_;
  // By how many bytes a level is ahead of the responses of its class; at most a batch.
  std::array<int64_t, kLevels> lead_{};
  absl::flat_hash_map<MuxDirection, std::unique_ptr<Lane>> lanes_;
  absl::node_hash_map<CallLine, LaneFlow> lines_;  // those that have lanes
  std::optional<CallLine> line_;
  TimePoint response_deadline_ = TimePoint::max();
  size_t turn_bytes_ = 0;  // that lines have sent since a turn has ended
  std::array<LaneSchedule, kClasses> schedules_;
  std::vector<std::unique_ptr<Lane>> idle_lanes_;
  uint64_t lanes_opened_ = 0;
  unsigned waiting_ = 0;                  // levels where something waits, as bits
  std::array<size_t, kLevels> passed_{};  // bytes of others that left while a level waits
  size_t bytes_ = 0;
  size_t control_bytes_ = 0;
  std::array<size_t, Lane::kKinds> large_bytes_{};
  std::array<size_t, Lane::kKinds> counted_large_{};

  // What is dropped.
  TimePoint now_;                                 // of the last pruning
  uint64_t ended_ = 0;                            // calls of OnCallEnded
  uint64_t written_ = 0;                          // bytes
  uint64_t busy_period_ = 1;                      // ends when nothing waits
  std::array<StandingQueue, kClasses> standing_;  // of the two queues of each class
  LinkRate rate_;
  Lateness lateness_{rate_};
  std::vector<Late> late_;
  std::vector<Attachment> unneeded_;

  // The write in progress.
  uint64_t write_number_ = 1;  // or that of the next one
  std::vector<MessageParts> parts_;
  std::vector<Buffer> heads_;         // have the heads of parts_
  std::vector<Fragmenter> finished_;  // have tails of parts_, and have left their lanes
  size_t writing_bytes_ = 0;
  BatchQueue cut_;  // the fragments of one message; otherwise empty
};

}  // namespace grid

#endif  // GRID_GRID_MUX_OUTPUT_QUEUE_H_
