// PayloadCompressor: compresses payloads for one peer, at the level and with the dictionaries that
// both ends agreed on. Compresses nothing where they did not agree on zstd.
//
// Immutable; any thread. The thread that hands a payload over compresses it, so that requests from
// other threads and the answers of workers cost the I/O thread no time.
//
// Workers decompress the requests of their own handlers. The I/O thread decompresses everything
// else, once the session has found a receiver.
#ifndef GRID_GRID_RUNTIME_LINK_PAYLOAD_COMPRESSOR_H_
#define GRID_GRID_RUNTIME_LINK_PAYLOAD_COMPRESSOR_H_

#include <cstddef>
#include <memory>
#include <utility>

#include "handlers/compression.h"
#include "serialization/buffer_pool.h"
#include "serialization/extensions.h"
#include "serialization/payload_ref.h"
#include "serialization/zstd_codec.h"

namespace grid {

// A payload on its way to a session.
struct OutgoingPayload {
  Buffer frame;           // when it was compressed
  Compressed compressed;  // what the payload was before; whether compression was tried

  // What to send for `payload`; valid while this is.
  PayloadRef Wire(PayloadRef payload) {
    return compressed.original_bytes != 0 ? PayloadRef(std::move(frame)) : payload;
  }
};

class PayloadCompressor {
 public:
  // `codec` may be null where zstd is off. Payloads above `max_bytes` are not compressed: the
  // session refuses them.
  PayloadCompressor(std::shared_ptr<ZstdCodec> codec, const Extensions& agreed, BufferPool& pool,
                    size_t max_bytes)
      : codec_(std::move(codec)),
        level_(codec_ == nullptr ? 0 : agreed.zstd),
        dictionaries_(agreed.dictionaries),
        pool_(pool),
        max_bytes_(max_bytes) {}

  // A payload with an attachment is not compressed.
  OutgoingPayload Compress(const Compression& how, PayloadRef payload) const {
    OutgoingPayload out;
    if (!how.enabled || level_ == 0 || payload.size() < how.min_bytes || payload.size() == 0 ||
        payload.size() > max_bytes_ || payload.attached_bytes() != 0) {
      return out;
    }
    const uint32_t dictionary = dictionaries_.contains(how.dictionary) ? how.dictionary : 0;
    out.compressed = codec_->Compress(payload.view(), level_, dictionary, pool_, &out.frame);
    return out;
  }

 private:
  const std::shared_ptr<ZstdCodec> codec_;
  const uint32_t level_;  // 0: nothing is compressed
  const DictionaryIds dictionaries_;
  BufferPool& pool_;
  const size_t max_bytes_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_PAYLOAD_COMPRESSOR_H_
