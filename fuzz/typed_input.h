// TypedInput: a fuzzer's input as a sequence of steps, each with a MessagePack payload.
//
// A step is one byte that the target interprets, two bytes of length, and the payload.
#ifndef GRID_FUZZ_TYPED_INPUT_H_
#define GRID_FUZZ_TYPED_INPUT_H_

#include <cstdint>
#include <optional>

#include "fuzz/input.h"
#include "fuzz/require.h"
#include "serialization/codec.h"
#include "serialization/messagepack.h"

namespace grid::fuzz {

struct Step {
  static Step From(Input& input) {
    const uint8_t code = input.Byte();
    return {code, input.Bytes(input.Short())};
  }

  // Nothing if the payload is no T.
  template <typename T>
  std::optional<T> As() const {
    T value;
    if (!Decode(payload, value).ok()) return std::nullopt;
    return value;
  }

  uint8_t code = 0;
  BytesView payload;
};

// What a node sends must be readable by its peers.
template <typename T>
void RequireReadable(const T& message) {
  Buffer bytes = Buffer::Empty();
  T again;
  Require(Encode(message, bytes).ok() && Decode(bytes.view(), again).ok(),
          "a node has made a message that can't be read");
}

}  // namespace grid::fuzz

#endif  // GRID_FUZZ_TYPED_INPUT_H_
