#include "grid/actor/internal/send/forwarding.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {

CallerIdentity ForwardedCall::Identity() const {
  const bool known = source <= static_cast<uint8_t>(IdentitySource::kCertificate);
  return {.source = known ? static_cast<IdentitySource>(source) : IdentitySource::kNone,
          .role = is_operator ? CallerRole::kOperator : CallerRole::kClient,
          .subject = subject,
          .alternative_names = alternative_names,
          .jwt_subject = jwt_subject};
}

Buffer EncodeForwarded(const Caller& client, HandlerId handler, BytesView payload) {
  const ForwardedCall call{.handler = handler.value(),
                           .address = client.address,
                           .tls_subject = client.tls_subject,
                           .source = static_cast<uint8_t>(client.identity.source),
                           .is_operator = client.identity.role == CallerRole::kOperator,
                           .subject = client.identity.subject,
                           .alternative_names = client.identity.alternative_names,
                           .jwt_subject = client.identity.jwt_subject};
  Buffer request;
  Encode(call, request).IgnoreError();  // only a string of 4 GiB could fail
  request.Append(payload);
  return request;
}

absl::StatusOr<ForwardedCall> DecodeForwarded(Buffer& request) {
  ForwardedCall call;
  MsgpackReader in(request.view());
  if (in.Skip() != MsgpackError::kOk) {
    return absl::InvalidArgumentError("the header of a forwarded request is malformed");
  }
  const BytesView header = request.view().first(request.size() - in.remaining());
  if (absl::Status decoded = Decode(header, call); !decoded.ok()) return decoded;
  request.DropFront(header.size());
  return call;
}

absl::Status ExplainForwardingError(const absl::Status& error) {
  if (!absl::IsUnimplemented(error) || !IsSafeToRetry(error)) return error;
  return WithText(error, absl::StrCat(error.message(),
                                      "; the actor's member must enable calls over HTTP, too"));
}

}  // namespace grid::internal
