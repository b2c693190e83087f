#include "grid/actor/internal/send/recipients_context.h"

#include <functional>
#include <random>

namespace grid::internal {
namespace {

uint64_t SeedOrRandom(uint64_t seed) {
  if (seed != 0) return seed;
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

}  // namespace

RecipientsContext::RecipientsContext(RecipientsContextOptions options)
    : io_(*options.io),
      clock_(options.clock != nullptr ? std::move(options.clock) : RealClock()),
      limits_(options.limits),
      letters_(options.post->letters()),
      alarms_(std::make_shared<Alarms>(io_, clock_)),
      random_(SeedOrRandom(options.seed)),
      numbers_(Random()),
      locations_(std::make_shared<LocationTable>(LocationTableOptions{
          .directory = options.directory,
          .self = letters_->self(),
          .clock = clock_,
          .alarms = alarms_,
          .limits = limits_,
          .seed = Random(),
          .when_connected = std::bind_front(&MessageCarrier::WhenConnected, options.post)})),
      in_flight_(std::make_shared<OperationsInFlight>(locations_, options.post)),
      carrier_(std::move(options.post)) {}

RecipientsContext::~RecipientsContext() { Close(); }

void RecipientsContext::Close() {
  std::shared_ptr<MessageCarrier> carrier;
  {
    std::lock_guard lock(mutex_);
    carrier = std::move(carrier_);
  }
  if (carrier == nullptr) return;
  alarms_->Close();
  locations_->Close();
  const absl::Status why = absl::CancelledError("the actor system was stopped");
  in_flight_->Close(why);
  closing_.Cancel(why);
}

std::shared_ptr<MessageCarrier> RecipientsContext::carrier() {
  std::lock_guard lock(mutex_);
  return carrier_;
}

uint64_t RecipientsContext::Random() {
  return RandomOf(random_.fetch_add(kRandomStep) + kRandomStep);
}

uint64_t RecipientsContext::NextNumber() {
  const uint64_t number = numbers_.fetch_add(1);
  return number != 0 ? number : numbers_.fetch_add(1);
}

bool RecipientsContext::StartCallee(const Name& name, std::chrono::milliseconds limit,
                                    CalleeStarted started) {
  std::lock_guard lock(mutex_);
  return carrier_ != nullptr && callee_starter_ != nullptr &&
         callee_starter_(name, limit, std::move(started));
}

void RecipientsContext::SetCalleeStarter(CalleeStarter starter) {
  std::lock_guard lock(mutex_);
  callee_starter_ = std::move(starter);
}

}  // namespace grid::internal
