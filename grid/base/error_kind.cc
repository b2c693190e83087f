#include "grid/base/error_kind.h"

#include "absl/strings/cord.h"

namespace grid::internal {
namespace {

constexpr char kErrorKindUrl[] = "grid/error-kind";

const char* KindOfStatusCode(const absl::Status& error) {
  if (absl::IsDeadlineExceeded(error)) return "no response in time";
  if (absl::IsUnavailable(error)) return "it is unavailable";
  if (absl::IsPermissionDenied(error)) return "access is denied";
  if (absl::IsUnauthenticated(error)) return "a certificate or a login is refused";
  if (absl::IsResourceExhausted(error)) return "a limit is reached";
  if (absl::IsNotFound(error)) return "nothing is found";
  return "the request fails";
}

}  // namespace

absl::Status WithErrorKind(absl::Status error, absl::string_view kind) {
  error.SetPayload(kErrorKindUrl, absl::Cord(kind));
  return error;
}

std::optional<std::string> AttachedErrorKind(const absl::Status& error) {
  const auto kind = error.GetPayload(kErrorKindUrl);
  return kind.has_value() ? std::optional(std::string(*kind)) : std::nullopt;
}

std::string ErrorKind(const absl::Status& error) {
  return AttachedErrorKind(error).value_or(KindOfStatusCode(error));
}

std::string PublicReason(const absl::Status& reason) {
  return AttachedErrorKind(reason).value_or(std::string(reason.message()));
}

}  // namespace grid::internal
