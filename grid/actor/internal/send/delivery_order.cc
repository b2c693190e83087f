#include "grid/actor/internal/send/delivery_order.h"

#include <utility>

#include "absl/strings/cord.h"
#include "grid/actor/target.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

constexpr absl::string_view kOutOfOrderUrl = "grid/out-of-order";
constexpr absl::string_view kDroppedUrl = "grid/dropped";
constexpr absl::string_view kVanishedUrl = "grid/vanished";

}  // namespace

absl::Status OutOfOrderError() {
  absl::Status status = absl::AbortedError("the message has not arrived in its order");
  status.SetPayload(kOutOfOrderUrl, absl::Cord());
  return WithDelivery(std::move(status), Delivery::kRejected);
}

bool IsOutOfOrder(const absl::Status& status) {
  return status.GetPayload(kOutOfOrderUrl).has_value() && DeliveryOf(status) == Delivery::kRejected;
}

absl::Status AsDropped(absl::Status rejection) {
  rejection.SetPayload(kDroppedUrl, absl::Cord());
  return rejection;
}

bool IsDropped(const absl::Status& status) { return status.GetPayload(kDroppedUrl).has_value(); }

absl::Status AsVanished(absl::Status rejection) {
  rejection.SetPayload(kVanishedUrl, absl::Cord());
  return rejection;
}

bool IsRefusal(const absl::Status& status) {
  return DeliveryOf(status) == Delivery::kRejected && !absl::IsUnavailable(status) &&
         !absl::IsCancelled(status) && !IsNoSuchTarget(status) && !IsOutOfOrder(status);
}

bool IsVanished(const absl::Status& status) { return status.GetPayload(kVanishedUrl).has_value(); }

}  // namespace grid::internal
