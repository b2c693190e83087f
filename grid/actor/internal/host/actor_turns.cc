// An actor's turns: letters, timers and coroutines, on its strand.
#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_cell.h"
#include "grid/actor/internal/host/subscription_box.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/base/timeouts.h"

namespace grid::internal {

using std::chrono::milliseconds;

namespace {

// Letters and timers of one actor that are handled before it is others' turn.
constexpr size_t kTurn = 64;
// A run of letters counts as one. If it takes this long, it ends, and so does the time slice.
constexpr std::chrono::microseconds kLongestRun{200};

}  // namespace

// ---- Turns

void ActorCell::Run() {
  if (launching_ || finished_) return;
  if (lanes_.empty() && !in_plain_handler_ && actor_ != nullptr) actor_->replaced_.clear();
  size_t budget = kTurn;
  while (lanes_.size() < static_cast<size_t>(options_.concurrency)) {
    NextLetter next = Advance(budget);
    switch (next.next) {
      case Next::kCoroutine:
        StartLane(RunLane(*std::move(next.letter), next.behaviour));
        break;
      case Next::kTimer:
        RunDueTimer(runtime_->clock->Now());
        break;
      case Next::kIdle:
        return;
      case Next::kYield:
        return Wake();
      case Next::kSettle:
        return Settle();
    }
  }
}

// Handles plain letters and timers until something else is to be done.
ActorCell::NextLetter ActorCell::Advance(size_t& budget) {
  std::optional<TurnClock> time;
  bool handled = false;  // the round before has ended with a plain handler, and a reading of `time`
  for (;;) {
    // The lease is checked against that reading only if nothing comes between that may wait or call
    // out: no alarm, and no Take from the mailbox.
    const bool alarm = alarm_due_.load(std::memory_order_acquire);
    const bool just_read = std::exchange(handled, false) && !alarm && !batch_.empty();
    if (stopping() >= Stopping::kAfterCurrent || !failure_.ok()) return {Next::kSettle};
    if (budget == 0) return {Next::kYield};
    --budget;
    if (alarm) {
      const TimePoint now = runtime_->clock->Now();
      // Only Run starts a lane: this may be one, which has to end first.
      if (timers_ != nullptr && timers_->CoroutineIsDue(now)) return {Next::kTimer};
      if (RunDueTimer(now)) continue;
      // In this order: an alarm that fires now is asked for again.
      alarm_due_.store(false, std::memory_order_release);
      StopIfIdle();
      AskTimers();
    }
    // Not where it lies in the batch: its answer may resume another lane of ours, which looks for
    // its next letter right there.
    std::optional<Letter> letter;
    const Next next = Take(letter);
    if (next != Next::kCoroutine) return {next};
    if (!letter.has_value()) continue;
    if (!just_read) time.emplace(*runtime_->clock);
    const Actor::Behaviour* const behaviour = Examine(*letter, *time);
    if (behaviour == nullptr) continue;
    if (const auto* coroutine = std::get_if<Actor::CoroutineBehaviour>(behaviour)) {
      return {Next::kCoroutine, std::move(letter), coroutine};
    }
    const TimePoint deadline = BeginCall(*letter);
    const bool nested = in_plain_handler_;
    in_plain_handler_ = true;
    RunPlain(*letter, std::get<Actor::PlainBehaviour>(*behaviour), *time, budget);
    in_plain_handler_ = nested;
    EndCall(deadline);
    handled = true;
  }
}

// kCoroutine stands for a letter of any kind, or for another look if there is none.
ActorCell::Next ActorCell::Take(std::optional<Letter>& letter) {
  if (batch_.empty()) {
    FlushCounts();
    std::vector<ReplyToken> delivered;
    {
      std::lock_guard lock(mutex_);
      if (options_.mailbox.overflow == Overflow::kReject) {
        const HeldLetters held = queue_.TakeAll(letter, batch_);
        SetHeld(held.letters, held.bytes);
      } else {
        // One by one: what waits and what is the oldest depends on it.
        letter = queue_.Take(delivered);
      }
      if (!letter.has_value()) {
        if (queue_.closed()) return Next::kSettle;
        if (alarm_due_.load(std::memory_order_relaxed)) return Next::kCoroutine;
        queue_.Reuse(batch_);
        looking_ = false;
        idle_since_ = lanes_.empty() ? used_ : TimePoint::max();
        return Next::kIdle;
      }
    }
    for (ReplyToken& token : delivered) token.Answer(Buffer());
  } else {
    letter.emplace(std::move(batch_.front()));
    batch_.DropFront();
    SetHeld(batch_.size(), held_bytes() - letter->content().size());
  }
  return Next::kCoroutine;
}

// How to handle it; null when it was answered, as it is not to be begun.
const Actor::Behaviour* ActorCell::Examine(Letter& letter, const TurnClock& time) {
  if (!Holds(time.lease_now())) {
    RefuseClosed(letter);
    return nullptr;
  }
  const TimePoint now = std::max(time.now(), letter.arrived);
  if (RefuseLate(letter, now)) return nullptr;
  used_ = now;
  begun_through_.store(letter.arrived, std::memory_order_relaxed);
  const Actor::Behaviour* const behaviour = actor_->Find(letter.type());
  if (behaviour == nullptr) {
    OnUnknownType(letter);
    return nullptr;
  }
  last_actor_.store(actor_.get(), std::memory_order_relaxed);
  last_behaviour_.store(behaviour, std::memory_order_relaxed);
  LetterCounters& counters = CountersOf(letter);
  counters.Begin(letter.body().size(), now - letter.arrived);
  runtime_->ends.Observe(name().text(), letter, answers_, counters);
  return behaviour;
}

void ActorCell::OnUnknownType(Letter& letter) {
  // A subscriber of Node::Subscribe has one type, and its topic may carry others. In a consumer group a
  // skip would lose the message. A pattern is never in a group.
  bool by_pattern = IsNameOfPattern(name().text());
  if (const auto own = subscriptions(); own != nullptr && letter.sender != nullptr) {
    ForEachMatch(own->by_topic, letter.sender->topic(),
                 [&](const auto& box) { by_pattern |= IsNameOfPattern(box->name().text()); });
  }
  const bool for_all = letter.sender != nullptr && letter.sender->for_all;
  if (!by_pattern && !(for_all && options_.attributes.contains(kSingleUseName))) {
    Count(runtime_->counters[&ActorStats::unknown_type]);
    return Refuse(letter, UnknownTypeError(name().text(), letter.type()));
  }
  Count(runtime_->counters[&ActorStats::skipped_type]);
  if (runtime_->skipped_types.IsNew(letter.type())) {
    runtime_->log->Log(
        LogLevel::kWarning,
        absl::StrCat("subscriber ", name().text(), " skips the publications of type \"",
                     absl::Utf8SafeCHexEscape(std::string(letter.type())),
                     "\", because it has subscribed to another type"));
  }
  if (letter.reply) letter.reply.Answer(Buffer());
}

TimePoint ActorCell::BeginCall(const Letter& letter) {
  // The handler of a mailbox loop lasts until the next Receive, which may be long after the response.
  const bool is_call = letter.reply && !letter.sender->publication.has_value() && body_ == nullptr;
  if (!is_call || letter.deadline == Letter::kNoDeadline) return Letter::kNoDeadline;
  if (deadline_.load(std::memory_order_relaxed) == Letter::kNoDeadline) {
    deadline_.store(letter.deadline, std::memory_order_relaxed);
  } else {
    std::lock_guard lock(mutex_);
    if (more_deadlines_ == nullptr) more_deadlines_ = std::make_unique<std::multiset<TimePoint>>();
    more_deadlines_->insert(more_deadlines_->end(), letter.deadline);
  }
  return letter.deadline;
}

void ActorCell::EndCall(TimePoint deadline) {
  if (deadline == deadline_.load(std::memory_order_relaxed)) {
    deadline_.store(Letter::kNoDeadline, std::memory_order_relaxed);
  } else if (deadline != Letter::kNoDeadline) {
    std::lock_guard lock(mutex_);
    more_deadlines_->erase(more_deadlines_->find(deadline));
  }
}

TimePoint ActorCell::EarliestDeadline() {
  std::lock_guard lock(mutex_);
  const bool more = more_deadlines_ != nullptr && !more_deadlines_->empty();
  return std::min(deadline_.load(), more ? *more_deadlines_->begin() : Letter::kNoDeadline);
}

void ActorCell::LogIfStuck(TimePoint now) {
  const TimePoint deadline = EarliestDeadline();
  const bool stuck = deadline <= now - kStuckPastDeadline;
  if (was_stuck_.exchange(stuck) || !stuck) return;
  answers_->Log(
      LogLevel::kWarning, "stuck in a call",
      absl::StrCat("its handler still runs ", (now - deadline) / std::chrono::seconds(1),
                   " s after the deadline; check the disk, lock or service that it waits for"));
}

void ActorCell::LogIfAwaiting(TimePoint now, LogLimit& limit) {
  const TimePoint since = awaits_since_.load(std::memory_order_relaxed);
  if (options_.warn_after.count() == 0 || since > now - options_.warn_after) return;
  const size_t queued = waiting();
  if (queued == 0 || !limit.Due(KindOfName(name().text()), now)) return;
  runtime_->log->Log(
      LogLevel::kWarning,
      absl::StrCat(
          "actor ", name().text(), " has awaited for ", (now - since) / std::chrono::seconds(1),
          " s while ", queued,
          " messages queue behind it; if actors wait for each other in a circle, send with "
          "Acknowledgement::kDelivered or raise ActorOptions::concurrency; for a slow handler, "
          "raise ActorOptions::warn_after"));
}

void ActorCell::RunPlain(Letter& letter, const Actor::PlainBehaviour& behaviour, TurnClock& time,
                         size_t& budget) {
  // The answer may resume another lane, which begins further letters.
  LetterCounters& counters = *counters_;
  for (const TimePoint run_ends = used_ + kLongestRun;;) {
    const TimePoint begun = used_;
    ActorContext context(*this, &letter);
    letter.reply.AllowPostponing();
    try {
      behaviour(letter, context);
    } catch (...) {
      OnHandlerException(letter, std::current_exception());
    }
    if (letter.reply && !letter.reply.postponed()) {
      letter.reply = {};  // "no reply" may run the sender's callback
    }
    ++handled_;
    time.Read();
    counters.End(time.now() - begun);
    if (!letter.reply) return;
    if (time.now() >= run_ends) budget = 0;
    if (budget == 0 || !MayContinue(time) || !letter.reply.Continue(letter, time.now())) break;
    used_ = time.now();
    counters.Begin(letter.body().size(), Duration(0));
  }
  letter.reply.Answer(Buffer());
  time.Read();
}

bool ActorCell::MayContinue(const TurnClock& time) {
  return stopping() == Stopping::kNo && !alarm_due_.load(std::memory_order_acquire) &&
         !closed_to_others() && actor_->replaced_.empty() && Holds(time.lease_now());
}

std::optional<TimePoint> ActorCell::IdleSince() {
  std::lock_guard lock(mutex_);
  if (looking_ || retiring_ || stopping() != Stopping::kNo || idle_since_ == TimePoint::max())
    return std::nullopt;
  return idle_since_;
}

bool ActorCell::IsBusyWith(TimePoint arrived) {
  std::lock_guard lock(mutex_);
  if (retiring_ || stopping() != Stopping::kNo) return !stopped_;
  return (looking_ || idle_since_ == TimePoint::max()) && begun_through_.load() <= arrived;
}

bool ActorCell::RunDueTimer(TimePoint now) {
  if (timers_ == nullptr) return false;
  std::optional<ActorTimers::Due> due = timers_->Take(now);
  if (!due.has_value()) return false;
  if (!Holds()) return true;
  Count(runtime_->counters[&ActorStats::timers_run]);
  if (due->function.coroutine != nullptr) {
    if (lanes_.empty() && waiting() == 0) begun_through_ = now;
    if (std::ssize(lanes_) + 1 >= options_.concurrency)
      awaits_since_.store(now, std::memory_order_relaxed);
    StartLane(RunTimerCoroutine(*std::move(due)));
    return true;
  }
  ActorContext context(*this, nullptr);
  try {
    due->function.plain(context);
  } catch (...) {
    OnException("a timer", std::current_exception());
  }
  timers_->Done(*std::move(due), runtime_->clock->Now());
  return true;
}

asio::awaitable<void> ActorCell::RunTimerCoroutine(ActorTimers::Due due) {
  ActorContext context(*this, nullptr);
  try {
    co_await due.function.coroutine(context);
  } catch (...) {
    // An operation that a kill has cancelled is no failure.
    if (stopping() != Stopping::kKill) OnException("a timer", std::current_exception());
  }
  awaits_since_.store(TimePoint::max(), std::memory_order_relaxed);
  interrupted_ |= stopping() == Stopping::kKill;
  timers_->Done(std::move(due), runtime_->clock->Now());
  AskTimers();
}

void ActorCell::LogFailure(const char* event, const absl::Status& error) {
  // An operation that a kill has cancelled is no failure.
  if (stopping() != Stopping::kKill) answers_->Log(LogLevel::kWarning, event, error.ToString());
}

void ActorCell::AskTimers() {
  if (options_.idle.count() > 0 && !wants_early_permit_) AskAlarm(used_ + options_.idle);
  if (timers_ == nullptr) return;
  if (const auto next = timers_->NextDue()) AskAlarm(*next);
}

void ActorCell::StopIfIdle(bool has_permit) {
  if (options_.idle.count() == 0) return;
  const TimePoint now = runtime_->clock->Now();
  // Messages may have queued behind a handler that took longer than the idle timeout.
  if (!lanes_.empty() || waiting() > 0) used_ = now;
  if (now < used_ + options_.idle || stopping() != Stopping::kNo) return;
  if (has_stop_hook() && !has_permit) return AskForEarlyPermit();
  Count(runtime_->counters[&ActorStats::idle_ended]);
  Stop(StopMode::kAfterQueue);
}

absl::StatusOr<ActorTimer> ActorCell::AddTimer(milliseconds step, ActorTimers::Repeat repeat,
                                               ActorTimers::Function function) {
  if (step < milliseconds(1) || step > milliseconds(UINT32_MAX)) {
    return absl::InvalidArgumentError("a timer's interval must be 1 ms to 49 days");
  }
  if (timers_ == nullptr) timers_ = std::make_unique<ActorTimers>();
  if (timers_->size() >= options_.max_timers) {
    Count(runtime_->counters[&ActorStats::timer_limit]);
    return absl::ResourceExhaustedError(absl::StrCat(name().text(), ": ", options_.max_timers,
                                                     " timers are set (ActorOptions::max_timers)"));
  }
  const ActorTimer timer = timers_->Add(runtime_->clock->Now(), step, repeat, std::move(function));
  AskTimers();
  return timer;
}

bool ActorCell::CancelTimer(ActorTimer timer) {
  return timers_ != nullptr && timers_->Cancel(timer);
}

// ---- Coroutines

asio::awaitable<void> ActorCell::RunLane(Letter letter,
                                         const Actor::CoroutineBehaviour* behaviour) {
  std::optional<Letter> current(std::move(letter));
  for (size_t budget = kTurn;;) {
    LetterCounters& counters = CountersOf(*current);
    const TimePoint begun = used_;
    const bool acknowledged = current->acknowledge != Acknowledgement::kProcessed;
    const TimePoint deadline = BeginCall(*current);
    if (std::ssize(lanes_) >= options_.concurrency)
      awaits_since_.store(begun, std::memory_order_relaxed);
    std::exception_ptr exception;
    {
      ActorContext context(*this, &*current);
      try {
        co_await (*behaviour)(*current, context);
      } catch (...) {
        exception = std::current_exception();
      }
    }
    awaits_since_.store(TimePoint::max(), std::memory_order_relaxed);
    EndCall(deadline);
    ++handled_;
    counters.End(runtime_->clock->Now() - begun);
    if (stopping() == Stopping::kKill) {
      // An operation that a kill has cancelled is no failure.
      interrupted_ = true;
      if (acknowledged) ++runtime_->lost;
      if (exception != nullptr) current->reply.Fail(absl::AbortedError("killed"));
    } else if (exception != nullptr) {
      OnHandlerException(*current, exception);
    }
    current.reset();
    if (lanes_.size() == 1 && !in_plain_handler_) actor_->replaced_.clear();
    NextLetter next = Advance(budget);
    while (next.next == Next::kYield) {
      co_await asio::post(strand_, asio::use_awaitable);
      budget = kTurn;
      next = Advance(budget);
    }
    if (next.next != Next::kCoroutine) break;
    current = std::move(next.letter);
    behaviour = next.behaviour;
  }
}

ActorCell::Lane ActorCell::NewLane() {
  return *lanes_.insert(std::make_shared<asio::cancellation_signal>()).first;
}

void ActorCell::StartLane(asio::awaitable<void> coroutine) {
  const Lane lane = NewLane();
  auto ended = [self = Self(), lane](const std::exception_ptr& thrown) {
    if (thrown != nullptr) self->OnException("a coroutine", thrown);
    self->lanes_.erase(lane);
    self->Run();
  };
  asio::co_spawn(strand_, std::move(coroutine),
                 asio::bind_cancellation_slot(lane->slot(), std::move(ended)));
}

void ActorCell::CancelLanes() {
  // Whatever ends at once changes lanes_.
  std::vector<Lane> lanes(lanes_.begin(), lanes_.end());
  if (body_ != nullptr) lanes.push_back(body_);
  for (const Lane& lane : lanes) lane->emit(asio::cancellation_type::terminal);
}

void ActorCell::FlushCounts() {
  if (handled_ > 0)
    Count(runtime_->counters.Part(&ActorStats::handled), std::exchange(handled_, 0));
}

}  // namespace grid::internal
