#include "grid/actor/producer.h"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <optional>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topics/producer_core.h"
#include "grid/loop/io_strand.h"

namespace grid {

absl::Status ProducerOptions::Check() const {
  const auto refused = [](const char* field, const char* range) {
    return absl::InvalidArgumentError(absl::StrCat("ProducerOptions::", field, " must be ", range));
  };
  const auto within_a_day = [](std::chrono::milliseconds time) {
    return time >= std::chrono::milliseconds(0) && time <= std::chrono::hours(24);
  };
  if (io == nullptr) return refused("io", "set");
  if (max_batch < 1 || max_batch > 1'000'000) return refused("max_batch", "1 to 1000000");
  if (max_batch_bytes < 1) return refused("max_batch_bytes", "at least 1");
  if (!within_a_day(linger)) return refused("linger", "0 to a day");
  if (max_queue < 1 || max_queue > 100'000'000) return refused("max_queue", "1 to 100000000");
  if (max_queue_bytes < 1) return refused("max_queue_bytes", "at least 1");
  if (!within_a_day(drain)) return refused("drain", "0 to a day");
  return absl::OkStatus();
}

namespace internal {

BatchSink SinkTo(std::shared_ptr<RecipientsCore> to) {
  return [to = std::move(to)](EncodedMessage batch, bool, const AbsenceHandler&,
                              Completion<absl::Status> completion) {
    StartSend(to, std::move(batch), std::move(completion));
  };
}

BatchSink SinkTo(std::shared_ptr<PublisherCore> to) {
  // Of the last batch; nothing, where no subscriber was asked. The completion may come on another
  // thread, but always before the next batch.
  auto last = std::make_shared<std::optional<PublishReport>>();
  return [to = std::move(to), last](EncodedMessage batch, bool again, AbsenceHandler on_absent,
                                    Completion<absl::Status> completion) {
    auto status = [last](absl::StatusOr<PublishReport> report) {
      if (!report.ok()) return report.status();
      *last = *std::move(report);
      return (*last)->status();
    };
    if (!again) last->reset();
    const auto slot = completion.cancellation_slot();
    StartPublishBatch(to, std::move(batch), *last, std::move(on_absent),
                      PublishCompletion(asio::bind_cancellation_slot(
                          slot, Converting(std::move(completion), std::move(status)))));
  };
}

absl::StatusOr<std::shared_ptr<ProducerCore>> MakeProducer(BatchSink sink, std::string_view type,
                                                           const DecodeLimits& limits,
                                                           ProducerOptions options) {
  if (absl::Status status = options.Check(); !status.ok()) return status;
  if (options.max_batch > limits.max_elements) {
    return absl::InvalidArgumentError(
        absl::StrCat("ProducerOptions::max_batch is ", options.max_batch,
                     ", the message type decodes arrays of ", limits.max_elements));
  }
  if (options.clock == nullptr) options.clock = RealClock();
  options.log = internal::GuardedLog(options.log);
  return std::make_shared<ProducerCore>(std::move(sink), type, std::move(options));
}

void StartProduce(const std::shared_ptr<ProducerCore>& core, Buffer item, absl::Status encoded,
                  Completion<absl::Status> completion) {
  core->Produce(std::move(item), std::move(encoded), std::move(completion));
}

void StartStop(const std::shared_ptr<ProducerCore>& core, Completion<ProducerRest> completion) {
  PostTo(core->io(), [core, completion = std::move(completion)]() mutable {
    core->Stop(std::move(completion));
  });
}

ProducerStats StatsOf(const ProducerCore& core) { return core.Stats(); }
absl::Status StatusOf(const ProducerCore& core) { return core.status(); }
void Close(std::shared_ptr<ProducerCore> core, const FailureLogger& logger) {
  if (const uint64_t left = core->Stats().waiting; left > 0) {
    logger.Log("a producer",
               absl::CancelledError(absl::StrCat("it was destroyed with ", left,
                                                 " unfinished items; await Stop first")));
  }
  IoStrand::Of(core->io()).RunNow([&core] {
    core->Close();
    core.reset();  // its timers belong there
  });
}

}  // namespace internal
}  // namespace grid
