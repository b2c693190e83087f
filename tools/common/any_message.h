// AnyMessage: a MessagePack value of whatever shape, as the JSON that says the same: for programs
// that send and show messages without knowing their types.
//
//   AnyMessage::FromText(R"({"by": 2})");   // a map
//   AnyMessage::FromText("hello");          // a string: it is no JSON
//
// Nil is std::nullopt at the top, and null below it. What JSON does not have is shown as text: of
// bytes, UTF-8 or C's escapes; of a key that is no string, its JSON; an extension as {"extension",
// "bytes"}; numbers that are not finite as "nan", "inf" and "-inf". An extension that is a time also has
// "time", and bytes that are a JSON object or array are that value. Values; any thread.
#ifndef GRID_TOOLS_COMMON_ANY_MESSAGE_H_
#define GRID_TOOLS_COMMON_ANY_MESSAGE_H_

#include <boost/json/value.hpp>
#include <cstdint>
#include <msgpack.hpp>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "handlers/internal/schema.h"
#include "serialization/buffer.h"

namespace grid::tools {

struct AnyMessage {
  boost::json::value value;
  // The Schema::types of what is decoded next, if they are known. A part whose usual form would not convert
  // back to it is then shown as {"base64"}, as text, or as a list of [key, value].
  std::span<const internal::ValueType> types = {};

  // `text` as JSON where it is that, at most 32 levels deep; otherwise the string itself. Nothing:
  // it is JSON's null.
  static std::optional<AnyMessage> FromText(std::string_view text);

  // For msgpack::packer; see serialization/messagepack.h.
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    const Buffer packed = Packed();
    packer.pack_bin_body(packed.text().data(), static_cast<uint32_t>(packed.size()));  // as it is
  }
  void msgpack_unpack(const msgpack::object& object);

 private:
  Buffer Packed() const;
};

// To be shown: null where there is no message, and a whole number without a fraction, whatever its
// type.
boost::json::value ToJson(const std::optional<AnyMessage>& message);

}  // namespace grid::tools

#endif  // GRID_TOOLS_COMMON_ANY_MESSAGE_H_
