#include "grid/actor/internal/host/mailbox_queue.h"

#include <algorithm>
#include <utility>

namespace grid::internal {
namespace {

// How many places a queue keeps while it is empty.
constexpr size_t kIdlePlaces = 64;

// The sender hears now that it is in the mailbox, if that is all it waits for.
ReplyToken TakeDelivered(Letter& letter) {
  if (letter.acknowledge != Acknowledgement::kDelivered) return {};
  return std::move(letter.reply);
}

}  // namespace

bool MailboxQueue::HasRoom(size_t bytes, HeldLetters held) const {
  const size_t letters = size() + held.letters;
  if (letters == 0) return true;
  return letters < options_.capacity && bytes_ + held.bytes + bytes <= options_.max_bytes;
}

MailboxQueue::PutResult MailboxQueue::Put(Letter& letter, TimePoint now, HeldLetters held) {
  PutResult result;
  const size_t bytes = letter.content().size();
  if (closed_) {
    result.outcome = Outcome::kClosed;
    return result;
  }
  // Whoever waits comes first.
  if (!HasRoom(bytes, held) || !waiting_.empty()) {
    if (options_.overflow == Overflow::kReject) {
      result.outcome = Outcome::kFull;
      return result;
    }
    if (options_.overflow == Overflow::kWaitForCredit) {
      const bool credit = waiting_.size() < options_.max_waiting &&
                          (waiting_.empty() || waiting_bytes_ + bytes <= options_.max_bytes);
      const bool expired = letter.deadline <= now;
      result.outcome = credit && !expired ? Outcome::kWaiting : Outcome::kNoCredit;
      if (result.outcome == Outcome::kNoCredit) return result;
      waiting_bytes_ += bytes;
      waiting_.PushBack(std::move(letter));
      return result;
    }
    while (!empty() && !HasRoom(bytes, held)) result.dropped.push_back(PopOldest());
  }
  result.delivered = TakeDelivered(letter);
  Push(std::move(letter));
  return result;
}

void MailboxQueue::Push(Letter&& letter) {
  bytes_ += letter.content().size();
  if (empty()) {
    first_.emplace(std::move(letter));
    return;
  }
  // A burst is likely to be as long as the last one: growing to that in steps would move letters.
  if (letters_.size() == letters_.places() && !letters_.empty()) letters_.Reserve(last_longest_);
  letters_.PushBack(std::move(letter));
  longest_ = std::max(longest_, letters_.size());
}

Letter MailboxQueue::PopOldest() {
  Letter oldest = first_.has_value() ? *std::move(first_) : letters_.PopFront();
  first_.reset();
  bytes_ -= oldest.content().size();
  return oldest;
}

std::optional<Letter> MailboxQueue::Take(std::vector<ReplyToken>& delivered) {
  if (empty()) return std::nullopt;
  std::optional<Letter> taken(PopOldest());
  Admit(delivered);
  return taken;
}

void MailboxQueue::Admit(std::vector<ReplyToken>& delivered) {
  while (!waiting_.empty() && HasRoom(waiting_.front().content().size(), {})) {
    Letter letter = waiting_.PopFront();
    waiting_bytes_ -= letter.content().size();
    if (ReplyToken token = TakeDelivered(letter)) delivered.push_back(std::move(token));
    Push(std::move(letter));
  }
}

HeldLetters MailboxQueue::TakeAll(std::optional<Letter>& oldest, Ring<Letter>& others) {
  if (!empty()) oldest.emplace(PopOldest());
  if (!letters_.empty()) std::swap(others, letters_);
  return {others.size(), std::exchange(bytes_, 0)};
}

void MailboxQueue::Reuse(Ring<Letter>& spare) {
  if (letters_.empty() && letters_.places() < spare.places()) std::swap(letters_, spare);
  if (spare.places() > 0) spare = {};
  if (longest_ > 0) last_longest_ = std::exchange(longest_, 0);
  if (letters_.empty() && letters_.places() > kIdlePlaces) letters_ = {};
}

std::vector<Letter> MailboxQueue::TakeExpired(TimePoint now, std::vector<ReplyToken>& delivered) {
  std::vector<Letter> expired;
  for (size_t left = waiting_.size(); left > 0; --left) {
    Letter letter = waiting_.PopFront();
    if (letter.deadline > now) {
      waiting_.PushBack(std::move(letter));
    } else {
      waiting_bytes_ -= letter.content().size();
      expired.push_back(std::move(letter));
    }
  }
  Admit(delivered);  // there may be room for smaller ones
  return expired;
}

TimePoint MailboxQueue::NextExpiry() const {
  TimePoint next = Letter::kNoDeadline;
  waiting_.ForEach([&](const Letter& letter) { next = std::min(next, letter.deadline); });
  return next;
}

std::vector<Letter> MailboxQueue::CloseAndTakeAll() {
  closed_ = true;
  std::vector<Letter> all;
  all.reserve(size() + waiting_.size());
  if (first_.has_value()) all.push_back(PopOldest());
  for (Ring<Letter>* ring : {&letters_, &waiting_}) {
    while (!ring->empty()) all.push_back(ring->PopFront());
    *ring = {};
  }
  bytes_ = waiting_bytes_ = 0;
  return all;
}

}  // namespace grid::internal
