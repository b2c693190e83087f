// Extensions: the optional features beyond version 1 (grid/docs/internals/protocol.md, "Extensions"). Each
// end announces its own in the Connect exchange, and uses those that both have.
#ifndef GRID_SERIALIZATION_EXTENSIONS_H_
#define GRID_SERIALIZATION_EXTENSIONS_H_

#include <cstdint>
#include <string_view>

#include "serialization/dictionary_ids.h"

namespace grid {

// The value of each feature; 0: off.
struct Extensions {
  uint32_t credits = 0;     // 1: several credits at once, windows in bytes too
  uint32_t fragments = 0;   // most bytes of a fragment's payload
  uint32_t zstd = 0;        // compression level
  uint32_t meta = 0;        // 1: a trace and metadata on requests and streams; more: see below
  uint32_t status = 0;      // 1: errors carry code and delivery class; 2: their details too
  uint32_t handlers16 = 0;  // 1: handler ids above 255
  uint32_t goaway = 0;      // 1: Disconnect begins a drain
  uint32_t client = 0;      // 1: the dialer may be no member of the mesh
  // The dictionaries that zstd may use.
  DictionaryIds dictionaries = {};
  // The rest needs `fragments`.
  uint32_t bulk = 0;      // attachments, and Splits with a tail of at most so many bytes
  uint32_t batches = 0;   // 1: one checksum for all messages of a Merged
  uint32_t unmasked = 0;  // 1: the dialer's WebSocket frames have the masking key 0
  uint32_t tls = 0;       // 1: this end's socket has TLS; no checksums where both have
  // Needs `goaway` instead. 1: this end's credentials may change or be revoked; 2: see below.
  uint32_t renew = 0;
  // These need `fragments` again.
  uint32_t unchecked = 0;     // 1: the tail of a Split may come without a checksum; needs `bulk`
  uint32_t reassemblies = 0;  // the most payloads that may be incomplete at a time

  friend bool operator==(const Extensions&, const Extensions&) = default;
};

// The name on the wire of each feature with a number. The dictionaries are sent as an array of
// their ids, under the name below.
struct ExtensionName {
  std::string_view name;
  uint32_t Extensions::*value;
};
inline constexpr ExtensionName kExtensionNames[] = {
    {"credits", &Extensions::credits},
    {"fragments", &Extensions::fragments},
    {"zstd", &Extensions::zstd},
    {"meta", &Extensions::meta},
    {"status", &Extensions::status},
    {"handlers16", &Extensions::handlers16},
    {"goaway", &Extensions::goaway},
    {"client", &Extensions::client},
    {"bulk", &Extensions::bulk},
    {"batches", &Extensions::batches},
    {"unmasked", &Extensions::unmasked},
    {"tls", &Extensions::tls},
    {"renew", &Extensions::renew},
    {"unchecked", &Extensions::unchecked},
    {"reassemblies", &Extensions::reassemblies},
};

inline constexpr std::string_view kDictionariesName = "dictionaries";

// The value of `meta` from which on a call carries a tracestate.
inline constexpr uint32_t kMetaWithTraceState = 2;
// The value of `meta` from which on metadata may be large, and responses carry it.
inline constexpr uint32_t kMetaLarge = 3;
// The value of `status` from which on errors carry their details.
inline constexpr uint32_t kStatusWithDetails = 2;

// The value of `renew` by which a dialer says that this connection only proves new credentials for
// the one that it has.
inline constexpr uint32_t kRenewal = 2;

// Smaller fragments would be mostly headers. If either end announces them, fragments are off.
inline constexpr uint32_t kMinFragmentBytes = 1024;

// The features that two ends use: of each the smaller value, no fragments below kMinFragmentBytes,
// nothing that needs fragments without them, and, with zstd, the dictionaries that both have.
Extensions Agree(const Extensions& ours, const Extensions& theirs);

}  // namespace grid

#endif  // GRID_SERIALIZATION_EXTENSIONS_H_
