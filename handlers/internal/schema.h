// Schema: describes the payloads of one C++ type, for callers that don't have that type.
// schema_of.h derives it, handler 250 sends it (grid/docs/internals/protocol.md, "Schemas"), and grid/json/
// converts JSON by it. Plain values.
#ifndef GRID_HANDLERS_INTERNAL_SCHEMA_H_
#define GRID_HANDLERS_INTERNAL_SCHEMA_H_

#include <cstdint>
#include <string>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::internal {

// One of the types in a MessagePack value. The numbers are part of the protocol.
struct ValueType {
  enum class Kind : uint8_t {
    kAny = 0,  // a type that converts itself
    kNil = 1,
    kBool = 2,
    kInt = 3,
    kUint = 4,
    kFloat = 5,
    kString = 6,
    kBytes = 7,
    kTime = 8,
    kJson = 9,
    kOptional = 10,  // one part
    kList = 11,      // one part
    kMap = 12,       // the key and the value
    kMultimap = 13,  // the same; a key may occur several times
    kStruct = 14,    // a part for each field
    kTuple = 15,     // a part for each position
    kVariant = 16,   // a part for each alternative
  };

  Kind kind = Kind::kAny;
  std::string name = {};  // of a class, an enumeration or a duration
  // The bytes of a number. The most elements of a list, or bytes of a string, if its type limits them.
  uint64_t size = 0;
  std::vector<uint32_t> parts = {};  // indexes into Schema::types
  std::vector<std::string> fields = {};
  // Of a class that is sent by position: the encoded default of each field; empty where it is unknown.
  std::vector<Bytes> defaults = {};
  MSGPACK_DEFINE_MAP(kind, name, size, parts, fields, defaults);
};

struct Schema {
  // The numbers are part of the protocol.
  enum class Format : uint8_t { kOpaque = 0, kNoPayload = 1, kMessagePack = 2, kProtobuf = 3 };

  Format format = Format::kOpaque;
  bool attachment = false;  // WithAttachment
  // MessagePack: the first is the type of the payload. Types may refer to each other in cycles.
  std::vector<ValueType> types = {};
  // Protocol Buffers: the full name of the message, and a FileDescriptorSet that defines it.
  std::string message = {};
  Bytes descriptors = {};
  MSGPACK_DEFINE_MAP(format, attachment, types, message, descriptors);
};

// Returns a Schema that lives as long as the program. It is derived when it is first needed.
using SchemaSource = const Schema& (*)();

// The payloads of a handler or of a type of message. Null stands for opaque bytes.
struct SchemaSources {
  SchemaSource request = nullptr, input = nullptr, response = nullptr;
};

// The same as values. Of a stream, `request` opens it and `input` follows.
struct Signature {
  static Signature Of(const SchemaSources& sources);

  Schema request = {}, input = {}, response = {};
  MSGPACK_DEFINE_MAP(request, input, response);
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_SCHEMA_H_
