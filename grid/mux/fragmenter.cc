#include "grid/mux/fragmenter.h"

#include <algorithm>
#include <utility>

namespace grid {

Fragmenter::Fragmenter(const Message& message, Buffer payload, size_t most, BufferPool& pool,
                       bool announce)
    : whole_(message),
      payload_(std::move(payload)),
      attachment_(payload_.attachment().view()),
      announce_(announce),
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

Message Fragmenter::Next(ExtensionBlock* block, size_t most) {
  Message part = whole_;
  part.payload = contiguous().first(std::min(most, contiguous().size()));
  if (whole_.subroute != nullptr) part.subroute = subroute_.data();
  ExtensionFields fields{.handler = handler_};
  fields.more = part.payload.size() < left();
  // The message's own fields are in the last fragment: they are needed when it is whole. But who is
  // to get it is looked at from the first one on.
  if (!fields.more && !extension_.is_nil()) ReadExtension(extension_, &fields);
  fields.offset = offset_;
  if (announce_ && offset_ == 0) {
    fields.attachment_bytes = attachment_.size();
    fields.payload_bytes = payload_.size();
  }
  block->Write(fields);
  part.extension = block->view();
  offset_ += part.payload.size();
  return part;
}

}  // namespace grid
