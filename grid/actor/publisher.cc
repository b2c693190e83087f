#include "grid/actor/publisher.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topics/publisher_core.h"
#include "handlers/delivery.h"

namespace grid {

absl::Status PublisherOptions::Check() const {
  const auto refused = [](const char* field, const char* range) {
    return absl::InvalidArgumentError(
        absl::StrCat("PublisherOptions::", field, " must be ", range));
  };
  if (max_under_way > 1'000) return refused("max_under_way", "0 to 1000");
  if (max_queue > 1'000'000) return refused("max_queue", "0 to 1000000");
  if (max_queue_bytes < 1) return refused("max_queue_bytes", "at least 1");
  if (max_behind < 1 || max_behind > 1'000'000) return refused("max_behind", "1 to 1000000");
  return absl::OkStatus();
}

absl::Status PublishReport::status() const {
  if (failed.empty()) return absl::OkStatus();
  Delivery worst = queued.empty() ? Delivery::kNotSent : Delivery::kMaybeExecuted;
  if (!reached.empty()) worst = Delivery::kExecuted;
  for (const Failure& failure : failed) worst = std::max(worst, DeliveryOf(failure.status));
  const absl::Status& first = failed.front().status;
  return WithDelivery(
      absl::Status(first.code(),
                   absl::StrCat(failed.size(), " of ", meant(),
                                " subscribers not reached, the first: ", first.message())),
      worst, IsRemote(first));
}

Publisher::Publisher(const Recipients& to, const PublisherOptions& options)
    : core_(internal::PublisherCore::Make(to.core_, options, to.refusal_)) {}

absl::Status Publisher::CheckMayBlock() const { return Recipients(core_->to()).CheckMayBlock(); }

const std::shared_ptr<internal::RecipientsCore>& Publisher::to() const { return core_->to(); }

PublisherStats Publisher::Stats() const { return core_->Stats(); }

void internal::StartPublish(const std::shared_ptr<PublisherCore>& core, EncodedMessage&& message,
                            std::optional<PublishReport> again, PublishCompletion completion) {
  core->Publish(std::move(message), std::move(completion), {}, std::move(again));
}

void internal::StartPublishBatch(const std::shared_ptr<PublisherCore>& core,
                                 EncodedMessage&& message, std::optional<PublishReport> again,
                                 AbsenceHandler on_absent, PublishCompletion completion) {
  core->Publish(std::move(message), std::move(completion), {}, std::move(again),
                std::make_unique<AbsenceHandler>(std::move(on_absent)));
}

void internal::StartPublishWithoutReport(const std::shared_ptr<PublisherCore>& core,
                                         EncodedMessage&& message, SendCompletion completion) {
  core->Publish(std::move(message), {}, std::move(completion));
}

}  // namespace grid
