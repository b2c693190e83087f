// Converts between JSON and MessagePack by a Schema. grid/docs/http.md, "JSON", has the mapping.
//
// `types` is Schema::types, and has passed CheckTypes. Errors are kInvalidArgument, and name the
// field. Pure functions.
#ifndef GRID_GRID_JSON_MESSAGEPACK_JSON_H_
#define GRID_GRID_JSON_MESSAGEPACK_JSON_H_

#include <boost/json/value.hpp>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "handlers/internal/schema.h"
#include "serialization/buffer.h"

namespace grid::internal {

// What a JSON string means for a field of bytes, or for a grid::Json. kText also accepts the other
// forms that gridctl prints by default.
enum class BytesAs { kBase64, kText };

// Whether the types refer only to each other, and each has the parts that its kind needs.
absl::Status CheckTypes(std::span<const ValueType> types);

absl::StatusOr<Buffer> JsonToMessagePack(const boost::json::value& value,
                                         std::span<const ValueType> types, BytesAs bytes_as);

// A part of `payload` that does not match its type is converted as that of a kAny.
absl::StatusOr<std::string> MessagePackToJson(BytesView payload, std::span<const ValueType> types);

// The most levels of a MessagePack value, in either direction.
inline constexpr int kMaxValueDepth = 128;

// Whether JSON has an object for a map with such keys. Otherwise it has an array of pairs.
bool IsObjectKey(const ValueType& key);
// With BytesAs::kText: whether an object's key may be the JSON of such a key, which can't be taken for text.
bool HasJsonAsKey(const ValueType& key);

// Either alphabet, with or without padding.
absl::StatusOr<std::string> FromBase64(std::string_view text);
// With its quotes.
std::string ToBase64Json(std::string_view bytes);

}  // namespace grid::internal

#endif  // GRID_GRID_JSON_MESSAGEPACK_JSON_H_
