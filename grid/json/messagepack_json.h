// Converts between JSON and MessagePack by a Schema.
// grid/docs/reference/formats.md, "JSON", has the mapping.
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

// The two dialects. kBase64 is the canonical one. kText is for people, and gridctl's default: bytes are text
// or the document that they hold, 64-bit integers have no quotes, and any key of a map may be an object's.
enum class BytesAs { kBase64, kText };

// Whether the types refer only to each other, and each has the parts that its kind needs.
absl::Status CheckTypes(std::span<const ValueType> types);

absl::StatusOr<Buffer> JsonToMessagePack(const boost::json::value& value,
                                         std::span<const ValueType> types, BytesAs bytes_as);

// A part of `payload` that does not match its type is converted as that of a kAny.
absl::StatusOr<std::string> MessagePackToJson(BytesView payload, std::span<const ValueType> types,
                                              BytesAs bytes_as = BytesAs::kBase64);

// Makes integers of the whole numbers in `value`, because Boost.JSON prints the double 1 as 1E0.
void ShowWholeNumbers(boost::json::value& value);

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
