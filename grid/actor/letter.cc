#include "grid/actor/letter.h"

#include <algorithm>
#include <exception>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/base/text.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

constexpr absl::string_view kClosedUrl = "grid/closed";

// Whether `status` says its delivery class: without one it counts as kMaybeExecuted, too.
bool IsClassified(const absl::Status& status) {
  return DeliveryOf(status) != Delivery::kMaybeExecuted ||
         status == WithDelivery(status, Delivery::kMaybeExecuted, IsRemote(status));
}

}  // namespace

Buffer OutcomeSink::NewBuffer(size_t bytes) {
  // Room for most answers: growing to it step by step costs more.
  constexpr size_t kUsualBytes = 1000;
  Buffer buffer = Buffer::Empty();
  buffer.Reserve(std::max(bytes, kUsualBytes));
  return buffer;
}

void ReplyToken::Drop() {
  // If no sender waits, only an exception makes this a failure.
  if (sink_ == nullptr && std::uncaught_exceptions() == 0) return;
  if (sink_ != nullptr && observer_ != nullptr) observer_->OnNoReply();
  Answer(NoReplyError());
}

void ReplyToken::Answer(LetterOutcome outcome) {
  if (!outcome.ok() && !IsClassified(outcome.status())) {
    outcome = WithDelivery(outcome.status(), Delivery::kExecuted);
  }
  const std::unique_ptr<OutcomeSink> sink = std::move(sink_);
  if (const auto observer = std::move(observer_)) {
    observer->OnAnswer(outcome, sink != nullptr);
    bool ends_here = true;
    if (sink != nullptr && (traced_ || !outcome.ok())) [[unlikely]] {
      ends_here = (outcome.ok() || !IsSafeToRetry(outcome.status())) && sink->ClaimFailure();
    }
    if (ends_here || outcome.ok()) counters_->Answered(outcome);
    if (!ends_here) observer->OnEndsElsewhere();
  }
  if (sink != nullptr) sink->Complete(std::move(outcome));
}

void ReplyToken::Fail(const absl::Status& error) {
  Answer(WithDelivery(error, Delivery::kExecuted));
}

void ReplyToken::Refuse(const absl::Status& why) { Answer(WithDelivery(why, Delivery::kRejected)); }

void ReplyToken::FailEncoding(std::string_view type, const absl::Status& why) {
  const absl::Status error = absl::InternalError(absl::StrCat(
      "the response to \"", internal::Piece(type), "\" can't be encoded: ", why.message()));
  if (observer_ != nullptr) observer_->OnUnencodable(error);
  Fail(error);
}

absl::Status NoReplyError() {
  return WithDelivery(absl::InternalError("no reply"), Delivery::kExecuted);
}

absl::Status ClosedError(std::string_view name) {
  absl::Status status =
      absl::UnavailableError(absl::StrCat(internal::Piece(name), ": closed, not executed"));
  status.SetPayload(kClosedUrl, absl::Cord());
  return WithDelivery(std::move(status), Delivery::kRejected);
}

bool IsClosed(const absl::Status& status) {
  return status.GetPayload(kClosedUrl).has_value() && DeliveryOf(status) == Delivery::kRejected;
}

namespace internal {

absl::Status ClosedBecause(std::string_view name, const absl::Status& cause) {
  absl::Status status = ClosedError(name);
  status.SetPayload(kClosedUrl, absl::Cord(cause.message()));
  return status;
}

std::string CauseOfClosing(const absl::Status& closed) {
  return IsClosed(closed) ? std::string(*closed.GetPayload(kClosedUrl)) : std::string();
}

absl::Status WrongTypeError(std::string_view type, std::string_view wanted) {
  return absl::InvalidArgumentError(
      absl::StrCat("message \"", Piece(type), "\" is not of type \"", Piece(wanted), "\""));
}

absl::Status UnknownTypeError(std::string_view name, std::string_view type) {
  return absl::UnimplementedError(
      absl::StrCat(Piece(name), ": does not know messages of type \"", Piece(type), "\""));
}

absl::Status UnreadableError(std::string_view type, const absl::Status& why) {
  // kInternal: the codec has thrown an exception.
  return absl::Status(absl::IsInternal(why) ? why.code() : absl::StatusCode::kInvalidArgument,
                      absl::StrCat("message \"", Piece(type), "\": ", why.message()));
}

}  // namespace internal
}  // namespace grid
