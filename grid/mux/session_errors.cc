// Session: errors on the wire. Version 1 carries only their text. The extension `status` adds their
// code, their delivery class and their details.
#include <string>
#include <utility>

#include "grid/mux/session.h"
#include "handlers/delivery.h"
#include "serialization/error_details.h"

namespace grid {
namespace {

std::string ErrorText(const absl::Status& error) {
  return error.message().empty() ? absl::StatusCodeToString(error.code())
                                 : std::string(error.message());
}

// A code that the peer knows but this build does not is kUnknown.
absl::StatusCode CodeFrom(uint8_t value, absl::StatusCode otherwise) {
  if (value == 0) return otherwise;
  return value <= static_cast<uint8_t>(absl::StatusCode::kUnauthenticated)
             ? static_cast<absl::StatusCode>(value)
             : absl::StatusCode::kUnknown;
}

}  // namespace

// Sends the text of `error` as the payload. An error must always fit, so a long text is cut.
OutputQueue::Ticket Session::PushError(Message message, const absl::Status& error,
                                       Priority priority, MetadataView metadata) {
  const size_t block = config_.extensions.status != 0 ? kMaxExtensionOverhead : 0;
  const std::string text =
      ErrorText(error).substr(0, config_.max_message_bytes - kMaxMessageOverhead - block);
  message.payload = AsBytes(text);
  return PushWithStatus(message, error, priority, metadata);
}

OutputQueue::Ticket Session::PushWithStatus(Message message, const absl::Status& error,
                                            Priority priority, MetadataView metadata) {
  const uint32_t spoken = config_.extensions.status;
  ExtensionFields fields{.metadata = ResponseMetadata(metadata, message.payload.size())};
  const size_t room = RoomBeside(message.payload.size() + fields.metadata.size());
  const internal::EncodedDetails details =
      internal::EncodeDetails(error, spoken >= kStatusWithDetails ? room : 0);
  if (!details.complete) counters_.Count(Drop::kDetailsNotSent);
  if (spoken == 0 && fields.metadata.empty()) return Push(message, priority);
  if (spoken != 0) {
    fields.code = static_cast<uint8_t>(error.code());
    fields.delivery = static_cast<uint8_t>(1 + static_cast<int>(DeliveryOf(error)));
    fields.details = details.bytes;
  }
  return PushExtended(message, fields, priority);
}

// The error in the message being processed. `code` and `delivery` apply unless its block has them.
absl::Status Session::RemoteError(std::string_view text, absl::StatusCode code, Delivery delivery) {
  if (fields_.delivery > 0 && fields_.delivery <= 1 + static_cast<int>(Delivery::kExecuted)) {
    delivery = static_cast<Delivery>(fields_.delivery - 1);
  }
  absl::Status error(CodeFrom(fields_.code, code), {text.data(), text.size()});
  if (!fields_.details.empty() && !internal::DecodeDetails(fields_.details, error)) {
    counters_.Count(Drop::kBadMetadata);
  }
  return WithDelivery(std::move(error), delivery, /*remote=*/true);
}

}  // namespace grid
