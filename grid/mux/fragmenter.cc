#include "grid/mux/fragmenter.h"

#include <algorithm>
#include <utility>

namespace grid {
namespace {

constexpr size_t kLargestSegment = size_t{64} << 10;  // of TCP

}  // namespace

Fragmenter::Fragmenter(const Message& message, Buffer payload, size_t most, BufferPool& pool,
                       Format format)
    : whole_(message),
      payload_(std::move(payload)),
      attached_(payload_.attachment().size()),
      format_(format),
      most_(most) {
  whole_.flags |= kFlagExtended;
  if (!message.extension.empty()) {
    extension_ = pool.Copy(message.extension);
    ExtensionFields fields;
    if (ReadExtension(extension_, &fields)) handler_ = fields.handler;
  }
  if (message.subroute != nullptr) {
    std::copy_n(message.subroute, kSubrouteIdSize, subroute_.begin());
  }
}

Batch Fragmenter::NextSplit(size_t most, bool checksums, BufferPool& pool) {
  const Attachment& attachment = payload_.attachment();
  const bool unchecked = format_.unchecked && offset_ < attached_ && attachment.is_unchecked();
  ExtensionBlock block;
  Message fragment = Advance(most, unchecked, &block);
  if (checksums) fragment.flags |= kFlagCrc;
  Batch batch = Batch::Split(fragment, unchecked, pool);
  batch.can_wait = left() > 0 && fragment.payload.size() >= kLargestSegment;
  return batch;
}

Message Fragmenter::Advance(size_t most, bool unchecked, ExtensionBlock* block) {
  const size_t size = std::min(most, contiguous());
  Message fragment = whole_;
  fragment.payload = offset_ < attached_ ? payload_.attachment().view().subspan(offset_, size)
                                         : payload_.view().subspan(offset_ - attached_, size);
  if (whole_.subroute != nullptr) fragment.subroute = subroute_.data();
  ExtensionFields fields{.handler = handler_};
  fields.more = size < left();
  // The message's own fields are in the last fragment, because they are needed when it is whole. Only
  // the handler is needed from the first fragment on.
  if (!fields.more && !extension_.is_nil()) ReadExtension(extension_, &fields);
  fields.offset = offset_;
  fields.unchecked = unchecked;
  if (format_.announces && offset_ == 0) {
    fields.attachment_bytes = attached_;
    fields.payload_bytes = payload_.size();
  }
  block->Write(fields);
  fragment.extension = block->view();
  offset_ += size;
  return fragment;
}

}  // namespace grid
