// Encoded: a value that Python encodes and decodes, for the typed interfaces of the library.
#ifndef GRID_GRID_PYTHON_NATIVE_ENCODED_H_
#define GRID_GRID_PYTHON_NATIVE_ENCODED_H_

#include <string>

#include "serialization/codec.h"

namespace grid {
namespace python {
struct Encoded {
  BytesView outgoing = {};
  std::string incoming = {};
};
}  // namespace python

template <>
struct Codec<python::Encoded> {
  static absl::Status Encode(const python::Encoded& value, Buffer& out) {
    out.Append(value.outgoing);
    return absl::OkStatus();
  }
  static absl::Status Decode(BytesView bytes, python::Encoded& value, const DecodeLimits&) {
    value.incoming = AsText(bytes);
    return absl::OkStatus();
  }
};

}  // namespace grid

#endif  // GRID_GRID_PYTHON_NATIVE_ENCODED_H_
