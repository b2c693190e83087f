// Handler 252: a member makes a request to handler 231 or 232 for a client that has called over
// HTTP. The receiving member serves it as a request of that client, so that access rules,
// interceptors, admission filters and trusted_callers judge the client and not the member.
//
//   | ForwardedCall as MessagePack | the payload of the request |
//
// The response is that of the inner handler. Pure functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_FORWARDING_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_FORWARDING_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "handlers/context.h"
#include "handlers/handler_id.h"
#include "serialization/buffer.h"
#include "serialization/messagepack.h"

namespace grid::internal {

struct ForwardedCall {
  uint16_t handler = 0;
  // The client, as in Caller and CallerIdentity.
  std::string address = {}, tls_subject = {};
  uint8_t source = 0;
  bool is_operator = false;
  std::string subject = {};
  std::vector<std::string> alternative_names = {};
  std::string jwt_subject = {};
  MSGPACK_DEFINE_MAP(handler, address, tls_subject, source, is_operator, subject, alternative_names,
                     jwt_subject);

  CallerIdentity Identity() const;
};

Buffer EncodeForwarded(const Caller& client, HandlerId handler, BytesView payload);
// Leaves the inner payload in `request`.
absl::StatusOr<ForwardedCall> DecodeForwarded(Buffer& request);
// Adds advice if the member lacks handler 252. `error` is that of the request itself, since an
// actor's errors arrive inside a response.
absl::Status ExplainForwardingError(const absl::Status& error);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_FORWARDING_H_
