#include "grid/actor/internal/send/recipients_context.h"

#include <functional>
#include <random>

#include "grid/base/if_alive.h"

namespace grid::internal {
namespace {

uint64_t SeedOrRandom(uint64_t seed) {
  if (seed != 0) return seed;
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

struct OutboxMaker {
  template <typename Address>
  std::shared_ptr<Location> operator()(std::shared_ptr<LocationTable> table,
                                       Address address) const {
    return std::make_shared<Outbox>(context, std::move(table), std::move(address));
  }

  std::shared_ptr<OutboxContext> context;
};

}  // namespace

RecipientsContext::RecipientsContext(RecipientsContextOptions options)
    : io_(*options.io),
      clock_(options.clock != nullptr ? std::move(options.clock) : RealClock()),
      log_(std::move(options.log)),
      limits_(options.limits),
      letters_(options.post->letters()),
      alarms_(std::make_shared<Alarms>(io_, clock_)),
      outboxes_(
          std::make_shared<OutboxContext>(limits_.max_waiting_calls, SeedOrRandom(options.seed))),
      numbers_(outboxes_->Random()),
      locations_(std::make_shared<LocationTable>(LocationTableOptions{
          .directory = options.directory,
          .self = letters_->self(),
          .clock = clock_,
          .alarms = alarms_,
          .limits = limits_,
          .seed = outboxes_->Random(),
          .when_connected = std::bind_front(&MessageCarrier::WhenConnected, options.post),
          .make_for_name = OutboxMaker{outboxes_},
          .make_for_selector = OutboxMaker{outboxes_}})),
      in_flight_(std::make_shared<OperationsInFlight>(locations_, options.post)),
      carrier_(std::move(options.post)) {
  outboxes_->SetCounters(locations_->counters());
}

RecipientsContext::~RecipientsContext() { Close(); }

void RecipientsContext::Close() {
  std::shared_ptr<MessageCarrier> carrier;
  {
    std::lock_guard lock(mutex_);
    carrier = std::move(carrier_);
  }
  if (carrier == nullptr) return;
  outboxes_->SetCalleeStarter(nullptr);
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

void RecipientsContext::AddUnfinished(SentBy senders, UnfinishedWork& work) {
  in_flight_->AddUnfinished(senders, work);
  for (const auto& publisher : Publishers()) publisher->AddUnfinished(senders, work);
}

void RecipientsContext::AddPublisher(uint64_t incarnation,
                                     std::weak_ptr<StoppingPublisher> publisher) {
  std::lock_guard lock(mutex_);
  publishers_.emplace(incarnation, std::move(publisher));
}

void RecipientsContext::RemovePublisher(uint64_t incarnation) {
  std::lock_guard lock(mutex_);
  publishers_.erase(incarnation);
}

std::vector<std::shared_ptr<StoppingPublisher>> RecipientsContext::Publishers() {
  std::vector<std::shared_ptr<StoppingPublisher>> all;
  std::lock_guard lock(mutex_);
  for (const auto& [incarnation, weak] : publishers_) {
    if (auto publisher = weak.lock()) all.push_back(std::move(publisher));
  }
  return all;
}

std::shared_ptr<Outbox> RecipientsContext::Patterns() {
  std::call_once(sweep_set_, [this] {
    locations_->OnDepartedPatterns(IfAlive(this, &RecipientsContext::ForgetDepartedPatterns));
  });
  return std::static_pointer_cast<Outbox>(locations_->Patterns());
}

void RecipientsContext::ForgetDepartedPatterns() {
  for (const auto& publisher : Publishers()) publisher->ForgetDeparted();
}

uint64_t RecipientsContext::NextNumber() {
  const uint64_t number = numbers_.fetch_add(1);
  return number != 0 ? number : numbers_.fetch_add(1);
}

void RecipientsContext::SetCalleeStarter(CalleeStarter starter) {
  outboxes_->SetCalleeStarter(std::move(starter));
}

}  // namespace grid::internal
