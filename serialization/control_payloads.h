// Payloads of the connection-level messages: ConnectRequest, ConnectResponse, PingMessage,
// PongMessage, MuxConnectError (grid/docs/internals/protocol.md). Times are written in Go's form.
//
// Each is a MessagePack map with string keys. Encoding appends to a Buffer; decoding skips unknown
// keys (with bounded depth), leaves missing fields at their defaults, accepts any order, and
// returns InvalidArgument naming the field for a wrong type. Trailing bytes are ignored.
#ifndef GRID_SERIALIZATION_CONTROL_PAYLOADS_H_
#define GRID_SERIALIZATION_CONTROL_PAYLOADS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "serialization/buffer.h"
#include "serialization/bytes.h"
#include "serialization/extensions.h"
#include "serialization/wire_time.h"

namespace grid {

// The 16 bytes of an instance's UUID: new for every start of a process.
using InstanceId = std::array<uint8_t, 16>;

struct ConnectRequest {  // keys ID, Host, Time, Token; Ext and Node where there are any
  InstanceId id = {};
  std::string host = {};
  WireTime time = {};
  std::string token = {};
  Extensions extensions = {};
  std::string node = {};  // one encoded MessagePack value; empty: none
};

struct ConnectResponse {  // keys ID, Accepted, RejectedReason; Ext and Node where there are any
  InstanceId id = {};
  bool accepted = false;
  std::string rejected_reason = {};
  Extensions extensions = {};
  std::string node = {};  // as in the request
};

struct PingMessage {  // key t
  WireTime time = {};
};

struct PongMessage {                      // keys nf, e, t
  bool not_found = false;                 // no such mux
  std::optional<std::string> error = {};  // nil when absent
  WireTime time = {};                     // copied from the ping
};

struct MuxConnectError {  // key Error
  std::string error = {};
};

void Encode(const ConnectRequest& value, Buffer* out);
void Encode(const ConnectResponse& value, Buffer* out);
void Encode(const PingMessage& value, Buffer* out);
void Encode(const PongMessage& value, Buffer* out);
void Encode(const MuxConnectError& value, Buffer* out);

absl::Status Decode(BytesView bytes, ConnectRequest* value);
absl::Status Decode(BytesView bytes, ConnectResponse* value);
absl::Status Decode(BytesView bytes, PingMessage* value);
absl::Status Decode(BytesView bytes, PongMessage* value);
absl::Status Decode(BytesView bytes, MuxConnectError* value);

}  // namespace grid

#endif  // GRID_SERIALIZATION_CONTROL_PAYLOADS_H_
