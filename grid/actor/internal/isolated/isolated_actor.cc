#include "grid/actor/isolated_processes.h"

#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <functional>
#include <mutex>
#include <stdexcept>
#include <utility>

#include "grid/actor/internal/host/actor_cell.h"
#include "grid/actor/internal/isolated/process_runner.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/isolated_metrics.h"
#include "grid/base/totals.h"
#include "grid/loop/io_strand.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

using BeginFunction = absl::AnyInvocable<void(IsolatedProcess&, Completion<absl::Status>)>;

// A completion for whoever comes first.
class FirstOutcome {
 public:
  explicit FirstOutcome(Completion<absl::Status> completion) : completion_(std::move(completion)) {}

  // Null when it was taken.
  Completion<absl::Status> Take() {
    std::lock_guard lock(mutex_);
    return std::move(completion_);
  }

 private:
  std::mutex mutex_;
  Completion<absl::Status> completion_;
};

void StartWait(const std::shared_ptr<IsolatedProcess>& process, BeginFunction begin,
               std::function<void()> cancel, Completion<absl::Status> completion) {
  asio::cancellation_slot slot = completion.cancellation_slot();
  auto outcome = std::make_shared<FirstOutcome>(std::move(completion));
  if (slot.is_connected()) {
    slot.assign(
        [weak = std::weak_ptr(outcome), cancel = std::move(cancel)](asio::cancellation_type) {
          const auto still = weak.lock();
          auto waiting = still != nullptr ? still->Take() : Completion<absl::Status>();
          if (!waiting) return;
          cancel();
          // Not from inside the signal, which the coroutine takes with it when it ends.
          waiting.Post(
              WithDelivery(absl::CancelledError("the actor was killed"), Delivery::kMaybeExecuted));
        });
  }
  PostTo(process->io(), [process, begin = std::move(begin), outcome]() mutable {
    begin(*process, Completion<absl::Status>([&io = process->io(), outcome](absl::Status result) {
      if (auto waiting = outcome->Take()) waiting.Complete(&io, std::move(result));
    }));
  });
}

// Waits for what `begin` starts on the process's thread. Cancelled, it ends without that thread,
// which may be the one that waits for the actor's end: with kCancelled, after `cancel`.
asio::awaitable<absl::Status> WaitFor(std::shared_ptr<IsolatedProcess> process, BeginFunction begin,
                                      std::function<void()> cancel) {
  return Initiate<const asio::use_awaitable_t<>, absl::Status>(
      asio::use_awaitable, &StartWait, std::move(process), std::move(begin), std::move(cancel));
}

}  // namespace

// The host's part of an actor in a process of its own: hands letters on, one lane each. Its
// coroutine waits for the end of the process, and the actor for its coroutine: so the name is not
// given back before. If the actor there has a stop hook, a hook here ends the process and waits in
// place of that coroutine, so that the host's rules for hooks apply.
class IsolatedActor final : public Actor {
 public:
  IsolatedActor(const std::shared_ptr<ProcessRunner>& runner, StartArguments arguments)
      : arguments_(std::move(arguments)),
        process_(std::make_shared<IsolatedProcess>(runner, arguments_)) {
    OnOther(CoroutineBehaviour(
        [this](Letter& letter, ActorContext& context) { return HandOn(letter, context); }));
  }
  ~IsolatedActor() override {
    process_->Kill();
    // It goes on its own thread, where its timers are.
    asio::io_context& io = process_->io();
    PostTo(io, [process = std::move(process_)] {});
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    IsolatedFrame start{
        .what = IsolatedFrame::kStart,
        .start = ToMessage(arguments_.name, arguments_.parameters, arguments_.resources),
        .epoch = context.epoch()};
    SetCaller(arguments_.caller, start);
    // The actor there ends with this one, whose mailbox it has.
    auto stop = [weak = context.cell_.weak_from_this()](StopMode mode, const absl::Status& why) {
      const auto cell = std::static_pointer_cast<ActorCell>(weak.lock());
      if (cell == nullptr) return;
      // The process may be the first to notice.
      if (!cell->lease().valid()) cell->LoseLease(cell->lease().why());
      if (why.ok()) return cell->StopSelf(mode);
      cell->StopBecause(mode, why);
    };
    BeginFunction begin = [start = std::move(start), lease = context.lease(),
                           stop = std::move(stop)](IsolatedProcess& process,
                                                   Completion<absl::Status> completion) mutable {
      process.Start(std::move(start), std::move(lease), std::move(stop), std::move(completion));
    };
    absl::Status started =
        co_await WaitFor(process_, std::move(begin), [process = process_] { process->Kill(); });
    if (started.ok() && process_->has_stop_hook()) {
      BeforeStop([this](ActorContext&) { return EndProcess(); });
      ReportDeathTo(context.cell_.weak_from_this());
    } else if (started.ok()) {
      context.cell_.RunBody(WaitEnd());
    }
    co_return started;
  }

 private:
  void ReportDeathTo(std::weak_ptr<ResidentBox> box) {
    const auto ended = [box = std::move(box)](const absl::Status& death) {
      if (death.ok()) return;
      const auto cell = std::static_pointer_cast<ActorCell>(box.lock());
      if (cell == nullptr) return;
      asio::post(cell->executor(), [cell, text = std::string(death.message())] {
        cell->Fail(std::make_exception_ptr(std::runtime_error(text)));
      });
    };
    PostTo(process_->io(),
           [process = process_, ended] { process->WaitEnd(Completion<absl::Status>(ended)); });
  }
  asio::awaitable<absl::Status> EndProcess() {
    BeginFunction begin = [](IsolatedProcess& process, Completion<absl::Status> completion) {
      process.Stop();
      process.WaitEnd(std::move(completion));
    };
    const absl::Status ended =
        co_await WaitFor(process_, std::move(begin), [process = process_] { process->Kill(); });
    if (!ended.ok()) co_return ended;
    co_return process_->hook_error();
  }
  asio::awaitable<absl::Status> WaitEnd() {
    BeginFunction begin = [](IsolatedProcess& process, Completion<absl::Status> completion) {
      process.WaitEnd(std::move(completion));
    };
    const absl::Status death =
        co_await WaitFor(process_, std::move(begin), [process = process_] { process->Kill(); });
    // The actor's end or restart, as its Kind says.
    if (!death.ok()) throw std::runtime_error(std::string(death.message()));
    co_return absl::OkStatus();
  }
  // No letter is under way any more.
  void OnMailboxEnd(const absl::Status&) override {
    PostTo(process_->io(), [process = process_] { process->Stop(); });
  }

  // Until the actor there can take the next letter. The answer may come later.
  asio::awaitable<void> HandOn(Letter& letter, ActorContext&) {
    IsolatedFrame frame{.time = ToWire(letter.deadline),
                        .type_bytes = letter.type_bytes,
                        .excess_us = letter.sender->excess_us,
                        .nil = letter.nil_body};
    SetCaller(letter.sender->process, frame);
    if (letter.sender->actor.has_value()) frame.actor = letter.sender->actor->text();
    frame.published = WirePublication(letter.sender->publication);
    frame.topic = letter.sender->topic();
    frame.acknowledge = static_cast<uint8_t>(letter.acknowledge);
    SetMeta(letter.sender->meta.get(), frame);
    const uint64_t id = ++last_id_;
    // The sender may keep it for longer than the process is there, which goes on its own thread.
    std::function<void()> cancel = [weak = std::weak_ptr(process_), id] {
      auto process = weak.lock();
      if (process == nullptr) return;
      asio::io_context& io = process->io();
      PostTo(io, [process = std::move(process), id] { process->Cancel(id); });
    };
    // The letter may be gone before the other thread has come to it. Whoever cancels before it has
    // been delivered is heard behind that.
    BeginFunction begin = [id, cancel, frame = std::move(frame),
                           content = Buffer::CopyOf(letter.content()),
                           reply = std::move(letter.reply), cancellation = letter.cancellation](
                              IsolatedProcess& process, Completion<absl::Status> handled) mutable {
      process.Deliver(id, std::move(frame), content, std::move(reply), std::move(handled));
      if (cancellation != nullptr) cancellation->OnCancel(cancel);
    };
    (void)co_await WaitFor(process_, std::move(begin), std::move(cancel));
  }

  const StartArguments arguments_;
  std::shared_ptr<IsolatedProcess> process_;  // until the end of this
  uint64_t last_id_ = 0;
};

IsolatedProcesses::IsolatedProcesses(IsolatedProcessesOptions options)
    : runner_(std::make_shared<ProcessRunner>(std::move(options))) {}

IsolatedProcesses::~IsolatedProcesses() {
  IoStrand::Of(runner_->io()).RunNow([this] { runner_->Close(); });
}

std::function<ActorFactory(const StartArguments&)> IsolatedProcesses::isolate() {
  return [runner = runner_](const StartArguments& arguments) -> ActorFactory {
    return [runner, arguments]() -> absl::StatusOr<std::unique_ptr<Actor>> {
      return std::unique_ptr<Actor>(std::make_unique<IsolatedActor>(runner, arguments));
    };
  };
}

IsolatedProcessesStats IsolatedProcesses::Stats() const {
  IsolatedProcessesStats stats;
  runner_->counters().AddTo(IsolatedProcessesMetrics(), &stats);
  return stats;
}

}  // namespace grid::internal
