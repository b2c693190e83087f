#include "grid/actor/internal/send/outbox.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "grid/base/if_alive.h"

namespace grid::internal {
namespace {

// After so many, the control thread does its other work.
constexpr int kMaxActionsInARow = 256;

}  // namespace

uint64_t OutboxContext::Random() {
  return RandomOf(random_.fetch_add(kRandomStep, std::memory_order_relaxed) + kRandomStep);
}

bool OutboxContext::StartCallee(const Name& name, const ForwardedClient* client,
                                std::chrono::milliseconds limit, CalleeStarted started) {
  std::lock_guard lock(mutex_);
  return callee_starter_ != nullptr && callee_starter_(name, client, limit, std::move(started));
}

void OutboxContext::SetCalleeStarter(CalleeStarter starter) {
  std::lock_guard lock(mutex_);
  callee_starter_ = std::move(starter);
}

// The wait of a gather or a publisher.
class Outbox::Waiter final : public QueuedMessage, public std::enable_shared_from_this<Waiter> {
 public:
  Waiter(Need what, const CallPolicy& its_policy, std::string address, Resume resume)
      : policy_(its_policy), address_(std::move(address)), resume_(std::move(resume)) {
    need = what;
    policy = &policy_;
  }

  std::shared_ptr<QueuedMessage> Share() override { return shared_from_this(); }
  std::string Address() const override { return address_; }
  // Its owner keeps the ticket, so what `resume_` holds is released here.
  void Go() override { std::exchange(resume_, nullptr)(absl::OkStatus()); }
  void Fail(const absl::Status& why) override { std::exchange(resume_, nullptr)(why); }

 private:
  const CallPolicy policy_;
  const std::string address_;
  Resume resume_;
};

Outbox::Outbox(std::shared_ptr<OutboxContext> context, std::shared_ptr<LocationTable> table,
               Name name)
    : Location(std::move(table), std::move(name)),
      context_(std::move(context)),
      queue_(*context_, /*by_name=*/true) {}

Outbox::Outbox(std::shared_ptr<OutboxContext> context, std::shared_ptr<LocationTable> table,
               Selector selector)
    : Location(std::move(table), std::move(selector)),
      context_(std::move(context)),
      queue_(*context_, /*by_name=*/false) {}

Outbox::~Outbox() {
  if (alarm_.has_value()) table().alarms().Cancel(*alarm_);
}

// --- A message to one target ---

void Outbox::Send(QueuedMessage& message) {
  const bool current = Current();
  {
    std::lock_guard lock(mutex_);
    if (message.withdrawn) return;
    CandidatePtr target = current && !draining_ ? message.Pick() : nullptr;
    if (target == nullptr || target->member_health() != MemberHealth::kUp ||
        !queue_.IsClear(*target, message.priority)) [[unlikely]] {
      queue_.Add(message);
      return Wake();
    }
    queue_.Depart(message, std::move(target));
    Publish();
  }
  message.Go();
}

bool Outbox::IsClear(const Candidate& target, Priority priority) {
  if (empty_.load(std::memory_order_acquire)) return true;
  std::lock_guard lock(mutex_);
  return !draining_ && queue_.IsClear(target, priority);
}

CandidatePtr Outbox::OnAnswer(QueuedMessage& message) {
  CandidatePtr target;
  {
    std::lock_guard lock(mutex_);
    queue_.OnAnswer(message) ? Wake() : Publish();
    target = std::move(message.target);
  }
  Answered(*target);
  return target;
}

absl::Status Outbox::OnFailure(QueuedMessage& message, const absl::Status& failure) {
  // Only the outcome resets the target, so it can be read without the lock.
  Failed(*message.target, failure);
  std::lock_guard lock(mutex_);
  absl::Status error = queue_.OnFailure(message, failure, facts(), table().clock().Now());
  queue_.is_idle() ? Publish() : Wake();
  return error;
}

Outbox::Withdrawal Outbox::Withdraw(QueuedMessage& message) {
  std::lock_guard lock(mutex_);
  absl::Status obstacle = queue_.Withdraw(message);
  queue_.is_idle() ? Publish() : Wake();
  return {.target = message.target, .obstacle = std::move(obstacle)};
}

absl::Status Outbox::ErrorOf(QueuedMessage& message, const absl::Status& last, Delivery delivery) {
  std::lock_guard lock(mutex_);
  message.attempts.Failed(delivery);
  const Candidate* target = message.target.get();
  if (target != nullptr) message.attempts.Failed(Delivery::kMaybeExecuted);
  if (target == nullptr && !message.tried.empty()) target = message.tried.back().get();
  return message.attempts.Error(last, target != nullptr ? &target->target : nullptr);
}

CandidatePtr Outbox::LastTarget(const QueuedMessage& message) {
  std::lock_guard lock(mutex_);
  return message.tried.empty() ? nullptr : message.tried.back();
}

// --- A message to several targets ---

Outbox::Ticket Outbox::WhenListed(const CallPolicy& policy, bool look_up, std::string address,
                                  Resume resume) {
  Ticket waiter = std::make_shared<Waiter>(QueuedMessage::Need::kList, policy, std::move(address),
                                           std::move(resume));
  waiter->must_look_up = look_up;
  std::lock_guard lock(mutex_);
  queue_.Add(*waiter);
  Wake();
  return waiter;
}

NextStep Outbox::Decide(const FailedAttempt& failed, Attempts& attempts) {
  return TargetQueue::Decide(failed, attempts, *context_, table().clock().Now());
}

Outbox::Ticket Outbox::WhenDue(NextStep step, Resume resume, uint32_t seen, std::string name) {
  Ticket waiter = std::make_shared<Waiter>(QueuedMessage::Need::kTurn, CallPolicy(),
                                           std::move(name), std::move(resume));
  std::lock_guard lock(mutex_);
  // Poll once instead of sleeping, because the awaited change may have happened meanwhile.
  if (step.kind == NextStep::kSleep && seen != changes_) step.kind = NextStep::kWait;
  queue_.Add(*waiter, step, facts(), table().clock().Now());
  Wake();
  return waiter;
}

// --- Events and actions ---

void Outbox::OnChanged() {
  std::unique_lock lock(mutex_);
  ++changes_;
  queue_.OnChanged();
  Drain(lock);
}

void Outbox::OnNameChanged(const Name& name) {
  std::unique_lock lock(mutex_);
  ++changes_;
  if (queue_.OnNameChanged(name.text())) Drain(lock);
}

void Outbox::OnMayHaveChanged() {
  std::lock_guard lock(mutex_);
  if (queue_.OnMayHaveChanged(table().clock().Now())) Wake();
}

void Outbox::OnLookedUp(const absl::Status& status) {
  std::unique_lock lock(mutex_);
  queue_.OnLookedUp(status);
  Drain(lock);
}

void Outbox::OnStarted(const CalleeStart& start) {
  // A holder that is known by now may be a later one.
  if (start.holder.has_value() && name().has_value() && !facts().known) Learn(*start.holder);
  std::unique_lock lock(mutex_);
  queue_.OnStarted(start, table().clock().Now());
  Drain(lock);
}

void Outbox::OnAlarm() {
  std::unique_lock lock(mutex_);
  alarm_.reset();
  Drain(lock);
}

void Outbox::Drain(std::unique_lock<LightMutex>& lock) {
  if (std::exchange(draining_, true)) return;
  for (int done = 0;; ++done) {
    const TimePoint now = table().clock().Now();
    TargetQueue::Action action =
        done < kMaxActionsInARow ? queue_.Next(facts(), now) : TargetQueue::Action{.until = now};
    if (action.kind == TargetQueue::Action::kWait) {
      draining_ = false;
      if (queue_.has_parked()) Follow();
      if (action.until != TimePoint::max()) WakeAt(action.until);
      return Publish();
    }
    lock.unlock();
    Perform(std::move(action));
    lock.lock();
  }
}

void Outbox::Perform(TargetQueue::Action action) {
  switch (action.kind) {
    case TargetQueue::Action::kGo:
      return action.message->Go();
    case TargetQueue::Action::kFail:
      return action.message->Fail(action.why);
    case TargetQueue::Action::kLookUp:
      return Refresh(IfAlive(this, &Outbox::OnLookedUp));
    case TargetQueue::Action::kStart: {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(action.message->deadline -
                                                                     table().clock().Now());
      const auto limit = std::clamp(left, std::chrono::milliseconds(1), kTimeToClaim);
      const Name* const callee = action.message->Callee();
      if (callee == nullptr || !context_->StartCallee(*callee, action.message->client, limit,
                                                      IfAlive(this, &Outbox::OnStarted))) {
        OnStarted({});
      }
      return;
    }
    case TargetQueue::Action::kWait:
      return;
  }
}

void Outbox::WakeAt(TimePoint at) {
  if (alarm_.has_value() && alarm_->first <= at) return;
  if (alarm_.has_value()) table().alarms().Cancel(*alarm_);
  alarm_ = table().alarms().At(at, IfAlive(this, &Outbox::OnAlarm));
}

void Outbox::Wake() {
  Publish();
  if (!draining_) WakeAt(table().clock().Now());
}

}  // namespace grid::internal
