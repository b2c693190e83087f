#include "grid/http/http_error.h"

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Payloads that begin so are the library's own, and never come from a peer.
constexpr char kOwnPayloads[] = "grid/";
constexpr char kHttpStatusPayload[] = "grid/http-status";

std::string AsJsonText(absl::string_view text) {
  const std::string_view view(text.data(), text.size());
  return IsUtf8(view) ? std::string(view) : Escaped(view);
}

}  // namespace

absl::Status Refused(absl::Status why, boost::beast::http::status status) {
  why.SetPayload(kHttpStatusPayload, absl::Cord(absl::StrCat(static_cast<unsigned>(status))));
  return WithDelivery(std::move(why), Delivery::kRejected);
}

// The mapping is that of Google's APIs and of grpc-gateway.
unsigned HttpStatusOf(const absl::Status& error) {
  unsigned chosen = 0;
  const auto payload = error.GetPayload(kHttpStatusPayload);
  if (payload.has_value() && absl::SimpleAtoi(std::string(*payload), &chosen)) return chosen;
  using enum absl::StatusCode;
  switch (error.code()) {
    case kInvalidArgument:
    case kFailedPrecondition:
    case kOutOfRange:
      return 400;
    case kUnauthenticated:
      return 401;
    case kPermissionDenied:
      return 403;
    case kNotFound:
      return 404;
    case kAlreadyExists:
    case kAborted:
      return 409;
    case kResourceExhausted:
      return 429;
    case kCancelled:
      return 499;
    case kUnimplemented:
      return 501;
    case kUnavailable:
      return 503;
    case kDeadlineExceeded:
      return 504;
    default:
      return 500;
  }
}

std::string ErrorJson(const absl::Status& error) {
  // The caller has sent its request. What this node has not passed on, it has rejected.
  const Delivery delivery = IsSafeToRetry(error) ? Delivery::kRejected : DeliveryOf(error);
  boost::json::object fields{{"code", absl::StatusCodeToString(error.code())},
                             {"message", AsJsonText(error.message())},
                             {"delivery", std::string(DeliveryName(delivery))}};
  boost::json::object details;
  error.ForEachPayload([&](absl::string_view url, const absl::Cord& bytes) {
    if (absl::StartsWith(url, kOwnPayloads)) return;
    details[AsJsonText(url)] = absl::Base64Escape(std::string(bytes));
  });
  if (!details.empty()) fields["details"] = std::move(details);
  return absl::StrCat("{\"error\":", EscapedJson(boost::json::serialize(fields)), "}");
}

}  // namespace grid::internal
