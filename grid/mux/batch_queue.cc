#include "grid/mux/batch_queue.h"

#include <algorithm>
#include <bit>
#include <chrono>
#include <utility>

#include "serialization/merged.h"
#include "serialization/split.h"

namespace grid {
namespace {

constexpr size_t kHeadroom = kMaxMergedHeader;
constexpr size_t kSpareNotes = 32;

}  // namespace

uint32_t RemainingMs(TimePoint deadline, TimePoint now) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - now).count();
  return static_cast<uint32_t>(std::clamp<int64_t>(left, 1, UINT32_MAX));
}

Batch Batch::Split(const Message& fragment, bool unchecked, BufferPool& pool) {
  Buffer inner = pool.Take(kMaxMessageOverhead + kMaxExtensionOverhead);
  const Message head = SplitHeadOf(fragment, &inner, unchecked);
  const size_t size = EncodedSize(head);
  Batch batch;
  batch.block = pool.Take(kHeadroom + kMaxBinHeader + size);
  batch.block.Resize(kHeadroom);
  batch.Append(head, size);
  batch.tail = fragment.payload;
  return batch;
}

size_t Batch::bytes() const { return block.size() - kHeadroom + tail.size(); }

MutableBytes Batch::Seal(bool checksum) {
  if (checksum) block.Reserve(block.size() + kCrcSize);
  uint8_t* const body = block.data() + kHeadroom;
  uint8_t* const begin =
      messages > 1 ? WriteMergedHeaderBackward(messages, body) : body + first_header;
  const MutableBytes bytes(begin, block.data() + block.size());
  return checksum ? AddChecksum(bytes) : bytes;
}

void Batch::Append(const Message& message, size_t size) {
  const size_t header = BinHeaderSize(size);
  const size_t at = block.size();
  block.Resize(at + header + size);
  EncodeMessage(message, WriteBinHeader(size, block.data() + at));
  if (messages++ == 0) first_header = static_cast<uint32_t>(header);
}

void Batch::Rewrite(TimePoint now, BufferPool& pool) {
  const Buffer old = std::exchange(block, pool.Take(block.size()));
  block.Resize(kHeadroom);
  MergedReader reader(std::exchange(messages, 0), old.view().subspan(kHeadroom));
  for (const MessageNote& note : notes) {
    BytesView bytes;
    Message message;
    if (!reader.Next(&bytes) || note.op == Op::kInvalid) continue;
    DecodeMessage(bytes, &message);  // our own encoding
    if (Opens(note.op) && note.deadline != TimePoint::max()) {
      message.deadline_ms = std::min(message.deadline_ms, RemainingMs(note.deadline, now));
    }
    Append(message, EncodedSize(message));
  }
  std::erase_if(notes, [](const MessageNote& note) { return note.op == Op::kInvalid; });
}

size_t BatchQueue::Push(const Message& message, BufferPool& pool) {
  const size_t size = EncodedSize(message);
  const size_t header = BinHeaderSize(size);
  Batch& batch = FitsAsItIs(header + size) ? back() : BatchFor(header + size, pool);
  batch.Append(message, size);
  batch.end = pushed_ += header + size;
  return header + size;
}

void BatchQueue::Note(const MessageNote& note) {
  std::vector<MessageNote>& notes = batches_.back().notes;
  if (notes.capacity() == 0 && !spare_notes_.empty()) {
    notes = std::move(spare_notes_.back());
    spare_notes_.pop_back();
  }
  notes.push_back(note);
}

bool BatchQueue::HasRoomFor(size_t payload) const {
  const size_t size = payload + kMaxMessageOverhead + kMaxExtensionOverhead;
  return open_ && kHeadroom + size <= kBatchBytes / 2 && back().block.size() + size <= kBatchBytes;
}

// The usual case of BatchFor: the last batch has room, and need not grow.
inline bool BatchQueue::FitsAsItIs(size_t size) const {
  if (!open_ || kHeadroom + size > kBatchBytes / 2) return false;
  const Buffer& block = back().block;
  return block.size() + size <= std::min(block.capacity(), kBatchBytes);
}

[[gnu::noinline]] Batch& BatchQueue::BatchFor(size_t size, BufferPool& pool) {
  // A message that would fill most of a batch travels alone: nothing small waits behind its copy.
  const bool alone = kHeadroom + size > kBatchBytes / 2;
  if (open_ && !alone) {
    Batch& last = batches_.back();
    const size_t needed = last.block.size() + size;
    if (needed <= kBatchBytes) {
      if (needed > last.block.capacity()) {
        last.block.Reserve(std::min(kBatchBytes, std::bit_ceil(needed)));
      }
      return last;
    }
  }
  Batch& batch = batches_.PushBack(Batch());
  batch.block = pool.Take(alone ? kHeadroom + size : std::max(usual_, kHeadroom + size));
  batch.block.Resize(kHeadroom);
  open_ = !alone;
  return batch;
}

Batch BatchQueue::Pop() {
  Batch batch = batches_.PopFront();
  Retire(batch);
  popped_ = batches_.empty() ? pushed_ : batch.end;
  if (batches_.empty()) open_ = false;
  usual_ = std::clamp(std::bit_ceil(batch.block.size()), size_t{1024}, kBatchBytes);
  return batch;
}

void BatchQueue::Retire(Batch& batch) {
  if (batch.notes.capacity() == 0 || spare_notes_.size() == kSpareNotes) return;
  batch.notes.clear();
  spare_notes_.push_back(std::move(batch.notes));
}

void BatchQueue::Change(absl::FunctionRef<bool(Batch&)> change) {
  size_t seen = 0;
  for (bool more = true; more && seen < batches_.size();) more = change(batches_[seen++]);
  if (seen == batches_.size() && seen > 0 && back().messages == 0) open_ = false;
  // Moves those that have messages left towards the back, and drops the others from the front.
  size_t first = seen;
  for (size_t i = seen; i-- > 0;) {
    if (batches_[i].messages > 0 && --first != i) std::swap(batches_[first], batches_[i]);
  }
  for (; first > 0; --first) {
    Retire(batches_.front());
    batches_.DropFront();
  }
  if (batches_.empty()) popped_ = pushed_;
}

size_t BatchQueue::Clear() {
  size_t dropped = 0;
  batches_.ForEach([&](const Batch& batch) { dropped += batch.bytes(); });
  batches_.Clear();
  open_ = false;
  popped_ = pushed_;
  return dropped;
}

}  // namespace grid
