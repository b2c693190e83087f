#include "grid/mux/reassembly.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "grid/base/invariant.h"

namespace grid {
namespace {

// Those that are kept for their memory.
constexpr size_t kIdle = 64;

}  // namespace

Reassembly::Partial* Reassembly::Find(MuxDirection from) {
  if (partials_.empty()) return nullptr;
  const auto found = partials_.find(from);
  return found == partials_.end() ? nullptr : found->second.get();
}

size_t Reassembly::BytesOf(const HandlerEntry* route) const {
  size_t bytes = 0;
  for (const auto& [from, partial] : partials_) {
    if (partial->route == route) bytes += partial->received();
  }
  return bytes;
}

Reassembly::Partial* Reassembly::Begin(MuxDirection from, const Message& message) {
  if (partials_.size() >= limits_.max_reassemblies) return nullptr;
  std::unique_ptr<Partial> partial;
  if (idle_.empty()) {
    partial = std::make_unique<Partial>();
  } else {
    partial = std::move(idle_.back());
    idle_.pop_back();
  }
  partial->from = from;
  partial->deadline = TimePoint::max();
  partial->op = message.op;
  partial->flags = message.flags;
  partial->seq = message.seq;
  return partials_.emplace(from, std::move(partial)).first->second.get();
}

void Reassembly::Provide(Partial* partial, AttachmentMemory memory) {
  Part& part = partial->attachment;
  part.memory = memory.bytes.first(part.announced);
  partial->provided = Attachment(part.memory, std::move(memory.release));
  ahead_ += part.ahead = part.announced;
}

// Makes room for `size` bytes. Each time, what has come has to be moved. So the memory goes straight to
// the announced size once a 128th of that is there, as long as this connection's announcements hold
// at most a quarter of what the pool has free, and half of the pool stays free. Without an announcement
// it goes to what the last payloads needed once a sixteenth is there. Otherwise it doubles.
bool Reassembly::Grow(Part& part, size_t size, bool is_attachment, Overdraft overdraft) {
  internal::Deduct(ahead_, std::exchange(part.ahead, 0));
  size_t capacity = size < usual_ ? std::min(usual_, 16 * size) : 2 * size;
  if (size <= part.announced) {
    // A step on the way to that size is as small as possible, because its bytes will be moved.
    const size_t leap = part.announced <= 128 * size
                            ? part.announced
                            : std::min(part.announced / 128 + 1, 128 * size);
    const size_t available = pool_.Available();
    if (ahead_ + leap <= available / 4 && available - leap >= pool_.budget() / 2) {
      ahead_ += part.ahead = leap;
    }
    capacity = part.ahead != 0 ? leap : std::min(part.announced, 2 * size);
  }
  capacity = std::min({capacity, limits_.max_payload_bytes, pool_.budget()});
  // Count only the growth, because the old block is freed at once. Leave out a sixteenth, so that a
  // payload near the budget's size arrives beside the small buffers of an idle node.
  const size_t old = part.pooled.capacity(), needed = BufferPool::CapacityFor(capacity);
  if (old != 0 && pool_.InUse() + needed - needed / 16 <= pool_.budget() + old)
    overdraft = Overdraft::kAllowed;
  // O_DIRECT has no use for less than a page, and the alignment would take most of the block.
  const bool aligned = is_attachment && part.announced >= BufferPool::kAlignment;
  Buffer larger =
      aligned ? pool_.TryTakeAligned(capacity, overdraft) : pool_.TryTake(capacity, overdraft);
  if (larger.is_nil()) return false;
  std::copy_n(part.memory.data(), part.filled, larger.data());
  part.memory = {larger.data(),
                 is_attachment ? std::min(larger.capacity(), part.announced) : larger.capacity()};
  part.pooled = std::move(larger);
  return true;
}

MutableBytes Reassembly::RoomFor(Partial* partial, uint64_t offset, size_t size) {
  const Part& part = partial->current();
  const MutableBytes room = part.memory.subspan(part.filled);
  return offset == partial->received() && size <= room.size() ? room.first(size) : MutableBytes();
}

Reassembly::Added Reassembly::Add(Partial* partial, const Message& fragment, uint64_t offset,
                                  Overdraft overdraft) {
  const BytesView bytes = fragment.payload;
  const bool of_attachment = partial->lacks_attachment();
  Part& part = partial->current();
  const size_t size = part.filled + bytes.size();
  // A fragment that shares the checksum of its batch lacks the flag.
  if (fragment.op != partial->op || ((fragment.flags ^ partial->flags) & ~kFlagCrc) != 0 ||
      fragment.seq != partial->seq || offset != partial->received() || bytes.empty() ||
      (of_attachment && size > part.announced)) {
    return Added::kMisfit;
  }
  if (partial->received() + bytes.size() > limits_.max_payload_bytes ||
      part.announced > limits_.max_payload_bytes) {
    return Added::kPayloadLimit;
  }
  if (bytes_ + bytes.size() > limits_.max_reassembly_bytes) return Added::kTotalLimit;
  if (size > part.memory.size()) {
    if (std::max(size, part.announced) > pool_.budget()) return Added::kAboveBudget;
    if (!Grow(part, size, of_attachment, overdraft)) return Added::kBufferedLimit;
  }
  uint8_t* const place = part.memory.data() + part.filled;
  if (place != bytes.data()) std::memcpy(place, bytes.data(), bytes.size());
  part.filled = size;
  bytes_ += bytes.size();
  return Added::kYes;
}

Buffer Reassembly::Remove(Partial* partial) {
  const auto take = [this](Part& from) {
    Part part = std::exchange(from, {});
    internal::Deduct(bytes_, part.filled);
    internal::Deduct(ahead_, part.ahead);
    if (!part.pooled.is_nil()) part.pooled.Resize(part.filled);
    return std::move(part.pooled);
  };
  Buffer payload = take(partial->payload), attached = take(partial->attachment);
  usual_ = std::max(payload.size(), usual_ - usual_ / 8);
  payload.Attach(attached.is_nil() ? std::move(partial->provided)
                                   : Attachment(std::move(attached)));
  const auto found = partials_.find(partial->from);
  if (idle_.size() < kIdle) idle_.push_back(std::move(found->second));
  partials_.erase(found);
  return payload;
}

}  // namespace grid
