#include "handlers/call_meta.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "serialization/bytes.h"

namespace grid {
namespace {

size_t BytesOf(const CallMeta& meta) {
  return meta.metadata.bytes().size() + meta.trace_state.size();
}

}  // namespace

void KeptCallMeta::Keep(const CallMeta& meta, BufferPool* pool) {
  if (const size_t size = BytesOf(meta); size != 0) {
    bytes_ = pool != nullptr ? pool->Take(size) : Buffer::Unpooled(size);
  }
  Fill(meta);
}

bool KeptCallMeta::TryKeepBytes(const CallMeta& meta, BufferPool& pool, Overdraft overdraft) {
  Buffer bytes;
  if (const size_t size = BytesOf(meta); size != 0) {
    bytes = pool.TryTake(size, overdraft);
    if (bytes.is_nil()) return false;
  }
  bytes_ = std::move(bytes);
  Fill(meta);
  return true;
}

void KeptCallMeta::Fill(const CallMeta& meta) {
  trace_ = meta.trace;
  span_ = meta.span;
  state_bytes_ = static_cast<uint32_t>(meta.trace_state.size());
  if (bytes_.is_nil()) return;
  const BytesView metadata = meta.metadata.bytes();
  std::copy(meta.trace_state.begin(), meta.trace_state.end(),
            std::copy(metadata.begin(), metadata.end(), bytes_.data()));
}

CallMeta KeptCallMeta::ViewBytes() const {
  const BytesView bytes = bytes_.view();
  const size_t metadata = bytes.size() - state_bytes_;
  return {.trace = trace_,
          .metadata = metadata == 0 ? MetadataView() : MetadataView::Of(bytes.first(metadata)),
          .trace_state = AsText(bytes.subspan(metadata)),
          .span = span_};
}

}  // namespace grid
