// Compression: whether the payloads of a handler or a call are compressed. Takes effect where both
// ends offer the extension `zstd` (grid/docs/internals/protocol.md, "Zstd").
//
// Off by default. Never enable it for payloads that hold a secret (a token, a key, personal data)
// beside text that an attacker can choose. The compressed length depends on the contents, so an
// attacker who sees the lengths can guess the secret bit by bit, under TLS too (CRIME, BREACH).
#ifndef GRID_HANDLERS_COMPRESSION_H_
#define GRID_HANDLERS_COMPRESSION_H_

#include <cstdint>

namespace grid {

// In the options of a request or stream, this applies to the caller's payloads. In a registration
// it applies to the responses, whatever the caller chose. Errors are never compressed, nor are
// payloads that would not become smaller by at least an eighth.
//
// A payload is compressed on the thread that calls Request, OpenStream or Write, or on which the
// handler ends. If that is the connection's I/O thread, or if there is no connection yet, the I/O
// thread compresses it, at some 300 MB/s.
struct Compression {
  bool enabled = false;
  // Smaller payloads are not compressed: that saves little, and without a dictionary mostly
  // nothing.
  uint32_t min_bytes = 1024;
  // Id of a dictionary for payloads that are alike, one of ManagerOptions::dictionaries; 0: none.
  // For a peer that does not have this dictionary, payloads are compressed without it.
  // Small, similar payloads need a dictionary at both ends, and a lower min_bytes.
  uint32_t dictionary = 0;
};

}  // namespace grid

#endif  // GRID_HANDLERS_COMPRESSION_H_
