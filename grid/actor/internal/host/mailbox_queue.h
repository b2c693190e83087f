// MailboxQueue: the letters that wait for one actor or mailbox: bounded in number and bytes, with
// the three rules for a full queue (Overflow), and closing.
//
//             room             Take, TakeAll
//   Put ---> queued ---------------------------> the actor
//    | none     ^
//    |          | room again
//    +---> waiting (kWaitForCredit only) ---> its deadline passed: TakeExpired
//
// A state machine without threads and clocks: the time is an argument. Letters that must be
// answered are returned, so that this can be done without a lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_QUEUE_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_QUEUE_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "grid/actor/actor_options.h"
#include "grid/actor/letter.h"
#include "grid/base/ring.h"

namespace grid::internal {

// Letters that were taken and have not begun yet: they count as if they were still in the queue.
struct HeldLetters {
  size_t letters = 0;
  size_t bytes = 0;
};

class MailboxQueue {
 public:
  explicit MailboxQueue(const MailboxOptions& options) : options_(options) {}

  enum class Outcome { kQueued, kWaiting, kFull, kNoCredit, kClosed };
  struct PutResult {
    Outcome outcome = Outcome::kQueued;
    ReplyToken delivered;         // to be answered with nil: the letter is in the mailbox
    std::vector<Letter> dropped;  // made room (kDropOldest)
  };
  // Whether Put would queue the letter, and drop none.
  bool HasRoomFor(const Letter& letter, HeldLetters held = {}) const {
    return !closed_ && waiting_.empty() && HasRoom(letter.content().size(), held);
  }
  // Queues a letter that HasRoomFor has allowed. Its ReplyToken stays with it.
  void Push(Letter&& letter);
  // `letter` is unchanged unless the outcome is kQueued or kWaiting.
  PutResult Put(Letter& letter, TimePoint now, HeldLetters held = {});

  // The oldest letter; nothing when there is none. Letters that wait for room take its place; their
  // acknowledgements are added to `delivered`.
  std::optional<Letter> Take(std::vector<ReplyToken>& delivered);
  // Takes all queued letters; not with kWaitForCredit. Both arguments must be empty. Returns the
  // number and the bytes of `others`.
  HeldLetters TakeAll(std::optional<Letter>& oldest, Ring<Letter>& others);
  // Takes over the memory of `spare`, which is empty, if it has more room than that of the queue.
  void Reuse(Ring<Letter>& spare);

  // The letters whose deadline has passed while they waited for room. `delivered` as in Take.
  std::vector<Letter> TakeExpired(TimePoint now, std::vector<ReplyToken>& delivered);
  // When the next such deadline passes; kNoDeadline for never.
  TimePoint NextExpiry() const;

  // No more letters are taken; those that wait for room still come in.
  void Close() { closed_ = true; }
  bool closed() const { return closed_; }
  // Closes the queue, and returns all letters, the oldest first.
  std::vector<Letter> CloseAndTakeAll();

  bool empty() const { return size() == 0; }
  size_t size() const { return (first_.has_value() ? 1 : 0) + letters_.size(); }
  size_t bytes() const { return bytes_; }
  size_t waiting() const { return waiting_.size(); }
  size_t waiting_bytes() const { return waiting_bytes_; }

 private:
  bool HasRoom(size_t bytes, HeldLetters held) const;
  // The queue must not be empty.
  Letter PopOldest();
  void Admit(std::vector<ReplyToken>& delivered);

  const MailboxOptions options_;
  bool closed_ = false;
  // A letter that finds the queue empty is kept in place, and is older than all of letters_. So an
  // actor that gets one letter at a time needs no memory for them, and has no cache miss there.
  std::optional<Letter> first_;
  Ring<Letter> letters_;
  size_t bytes_ = 0;
  // The greatest size of letters_ since the last Reuse, and before it.
  size_t longest_ = 0;
  size_t last_longest_ = 0;
  Ring<Letter> waiting_;
  size_t waiting_bytes_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_QUEUE_H_
