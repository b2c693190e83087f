#include "grid/actor/producer.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topics/producer_queue.h"
#include "grid/base/invariant.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "handlers/delivery.h"
#include "serialization/internal/messagepack_encoder.h"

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

// The implementation of Producer: its ProducerQueue, the batch that is under way, its
// timers.
//
//   Produce (any thread) --> queue_ --Run--> BatchSink --OnSent--> told, or on_failure decides
//
// Everything runs on the thread of ProducerOptions::io, unless a comment says otherwise.
class ProducerCore final : public std::enable_shared_from_this<ProducerCore> {
 public:
  // `options` were checked, and have a clock and a log. `type` lives for ever.
  ProducerCore(BatchSink sink, std::string_view type, ProducerOptions options);

  asio::io_context& io() { return *options_.io; }
  void Stop(Completion<ProducerRest> completion);
  // Fails all items that are left. Idempotent.
  void Close();

  // --- Any thread ---

  void Produce(Buffer bytes, absl::Status encoded, Completion<absl::Status> completion);
  absl::Status status() const;
  ProducerStats Stats() const;

 private:
  void Cancel(uint64_t number);
  void PostRun();
  void Run();
  void Send(EncodedMessage batch, bool again);
  void OnAbsent(uint64_t send, const absl::Status& why, const std::function<void()>& pass);
  void OnSent(uint64_t send, const absl::Status& sent);
  ProducerDecision Decide(const BatchFailure& failure);
  void Tell(std::vector<BatchItem> items, const absl::Status& status);
  // Fails all items: those of the batch with `failure`, or, where that is OK, with `why`; those
  // that wait with `why`, not sent.
  void GiveUp(const absl::Status& failure, const absl::Status& why);
  void OnDrainOver();
  void TellStopped();

  const ProducerOptions options_;
  const std::string_view type_;
  BatchSink sink_;

  LoopTimer timer_;        // lingering, pauses
  LoopTimer drain_timer_;  // of Stop
  bool ended_ = false;
  uint64_t send_ = 0;    // number of the last Send; results of earlier ones are ignored
  uint64_t passed_ = 0;  // the last Send for which `on_failure` has passed absent subscribers
  std::shared_ptr<asio::cancellation_signal> cancel_;  // of the one under way
  std::vector<Completion<ProducerRest>> stop_waiting_;
  ProducerRest rest_;

  mutable std::mutex mutex_;
  ProducerQueue queue_ ABSL_GUARDED_BY(mutex_);
  bool running_ ABSL_GUARDED_BY(mutex_) = false;  // a Run is on its way
  absl::Status refuse_ ABSL_GUARDED_BY(mutex_);   // not OK: no more items are taken
  ProducerStats stats_ ABSL_GUARDED_BY(mutex_);
};

// The batch of a queue, as it travels: the array of its items, each of which was encoded when it
// came.
struct BatchOf {
  const ProducerQueue* queue = nullptr;
};

}  // namespace internal

template <>
struct Codec<internal::BatchOf> {
  static absl::Status Encode(const internal::BatchOf& batch, Buffer& out) {
    const internal::ProducerQueue& queue = *batch.queue;
    size_t bytes = internal::kMaxHeader;
    for (size_t i = 0; i < queue.batch(); ++i) bytes += queue.at(i).bytes.size();
    out.Reserve(out.size() + bytes);
    internal::BufferSink header(out);
    internal::Packer(header).pack_array(static_cast<uint32_t>(queue.batch()));
    header.Finish();
    for (size_t i = 0; i < queue.batch(); ++i) out.Append(queue.at(i).bytes.view());
    return absl::OkStatus();
  }
  // It is read as what it is an array of.
  static absl::Status Decode(BytesView, internal::BatchOf&, const DecodeLimits&) {
    return absl::UnimplementedError("a batch is never read as such");
  }
};

namespace internal {
namespace {

constexpr std::chrono::milliseconds kDay = std::chrono::hours(24);

// Posts a call of `method` to the producer's thread, unless the producer has been destroyed.
template <typename Method, typename... Arguments>
void PostToProducer(const std::weak_ptr<ProducerCore>& weak, Method method,
                    Arguments... arguments) {
  std::shared_ptr<ProducerCore> self = weak.lock();
  if (self == nullptr) return;
  asio::io_context& io = self->io();
  PostTo(io, std::bind_front(method, std::move(self), std::move(arguments)...));
}

}  // namespace

ProducerCore::ProducerCore(BatchSink sink, std::string_view type, ProducerOptions options)
    : options_(std::move(options)),
      type_(type),
      sink_(std::move(sink)),
      // Posted, as whoever is told then may let go of the producer, timers included.
      timer_(*options_.io, *options_.clock, [this] { PostRun(); }),
      drain_timer_(*options_.io, *options_.clock,
                   [this] { PostTo(io(), [self = shared_from_this()] { self->OnDrainOver(); }); }),
      queue_({.max_queue = options_.max_queue,
              .max_queue_bytes = options_.max_queue_bytes,
              .max_batch = options_.max_batch,
              .max_batch_bytes = options_.max_batch_bytes,
              .linger = options_.linger}) {}

// --- Coming ---

void ProducerCore::Produce(Buffer bytes, absl::Status encoded,
                           Completion<absl::Status> completion) {
  absl::Status refused = std::move(encoded);
  if (!refused.ok()) refused = NotSent(PayloadError("item", refused));
  const TimePoint now = options_.linger.count() > 0 ? options_.clock->Now() : TimePoint();
  asio::cancellation_slot slot = completion.cancellation_slot();
  BatchItem item{.bytes = std::move(bytes), .completion = std::move(completion)};
  bool run = false;
  {
    std::lock_guard lock(mutex_);
    const uint64_t number = item.number = stats_.produced;
    if (refused.ok()) refused = refuse_;
    if (!refused.ok()) {
      ++stats_.refused;
    } else if (queue_.Add(item, now) == ProducerQueue::Added::kQueued) {
      ++stats_.produced;
      // Under the lock no other thread can complete the item, after which the slot may be gone.
      if (slot.is_connected()) {
        slot.assign([weak = weak_from_this(), number](asio::cancellation_type type) {
          if (type == asio::cancellation_type::none) return;
          PostToProducer(weak, &ProducerCore::Cancel, number);
        });
      }
      // What is under way looks again when it is done.
      run = !queue_.sending() && !std::exchange(running_, true);
    } else {
      ++stats_.queue_limit;
      refused = WithDelivery(absl::ResourceExhaustedError(absl::StrCat(
                                 queue_.size(), " items of ", queue_.bytes(),
                                 " bytes wait (ProducerOptions::max_queue ", options_.max_queue,
                                 ", max_queue_bytes ", options_.max_queue_bytes, ")")),
                             Delivery::kRejected);
    }
  }
  if (run) PostRun();
  if (refused.ok()) return;
  PostTo(io(), [self = shared_from_this(), completion = std::move(item.completion),
                refused = std::move(refused)]() mutable {
    completion.Complete(&self->io(), std::move(refused));
  });
}

void ProducerCore::Cancel(uint64_t number) {
  std::vector<BatchItem> removed;
  {
    std::lock_guard lock(mutex_);
    removed = queue_.Remove(number);
    stats_.failed += removed.size();
  }
  Tell(std::move(removed), NotSent(absl::CancelledError("cancelled while it waited for a batch")));
}

void ProducerCore::PostRun() {
  PostTo(io(), [self = shared_from_this()] { self->Run(); });
}

// --- Going out ---

void ProducerCore::Run() {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  if (ended_) return;
  std::unique_lock lock(mutex_);
  running_ = false;
  const ProducerQueue::Step step = queue_.Next(options_.clock->Now());
  if (step.what == ProducerQueue::Step::What::kSend) {
    const bool again = queue_.attempt() > 1;
    if (again) ++stats_.retries;
    EncodedMessage batch{.type = type_};
    batch.encoded = batch.body.Encode(BatchOf{&queue_});
    lock.unlock();
    return Send(std::move(batch), again);
  }
  const bool empty = queue_.empty();
  lock.unlock();
  if (step.what == ProducerQueue::Step::What::kWait) timer_.Set(step.until);
  if (empty && !stop_waiting_.empty()) TellStopped();
}

void ProducerCore::Send(EncodedMessage batch, bool again) {
  cancel_ = std::make_shared<asio::cancellation_signal>();
  // The signal goes with the handler: it is what the slot belongs to.
  auto sent = [weak = weak_from_this(), cancel = cancel_, send = ++send_](absl::Status status) {
    // Neither on another thread nor inside Send.
    PostToProducer(weak, &ProducerCore::OnSent, send, std::move(status));
  };
  auto absent = [weak = weak_from_this(), send = send_](const absl::Status& why,
                                                        const std::function<void()>& pass) {
    PostToProducer(weak, &ProducerCore::OnAbsent, send, why, pass);
  };
  sink_(std::move(batch), again, std::move(absent),
        Completion<absl::Status>(asio::bind_cancellation_slot(cancel_->slot(), std::move(sent))));
}

void ProducerCore::OnAbsent(uint64_t send, const absl::Status& why,
                            const std::function<void()>& pass) {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  if (ended_ || send != send_ || cancel_ == nullptr) return;
  BatchFailure failure;
  {
    std::lock_guard lock(mutex_);
    failure = {.status = why, .attempt = queue_.attempt(), .items = queue_.batch()};
  }
  if (Decide(failure).what != ProducerDecision::What::kFailAndContinue) return;
  passed_ = send;
  pass();
}

void ProducerCore::OnSent(uint64_t send, const absl::Status& sent) {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  if (ended_ || send != send_) return;
  cancel_ = nullptr;
  std::vector<BatchItem> done;
  BatchFailure failure;
  {
    std::lock_guard lock(mutex_);
    if (sent.ok()) {
      done = queue_.Succeeded();
      ++stats_.batches;
      stats_.sent += done.size();
    } else {
      queue_.Failed(DeliveryOf(sent));
      ++stats_.failures;
      failure = {.status = WithDelivery(sent, queue_.worst(), IsRemote(sent)),
                 .attempt = queue_.attempt(),
                 .items = queue_.batch()};
    }
  }
  if (sent.ok()) {
    Tell(std::move(done), sent);
    return Run();
  }
  const ProducerDecision decision =
      send == passed_ ? ProducerDecision::FailAndContinue() : Decide(failure);
  if (ended_) return;
  if (decision.what == ProducerDecision::What::kFailAndStop) {
    const absl::Status stopped = absl::FailedPreconditionError(
        absl::StrCat("the producer has stopped: ", failure.status.message()));
    options_.log->Log(LogLevel::kError, absl::StrCat("producer of \"", std::string(type_),
                                                     "\": ", stopped.message()));
    rest_.status = failure.status;
    return GiveUp(failure.status, stopped);
  }
  {
    std::lock_guard lock(mutex_);
    if (decision.what == ProducerDecision::What::kFailAndContinue) {
      done = queue_.GiveUp();
      stats_.failed += done.size();
    } else {
      const bool now = decision.what == ProducerDecision::What::kRetryNow;
      const auto pause = std::clamp(decision.after, std::chrono::milliseconds(0), kDay);
      queue_.RetryAt(options_.clock->Now() + (now ? Duration::zero() : Duration(pause)));
    }
  }
  Tell(std::move(done), failure.status);
  Run();
}

ProducerDecision ProducerCore::Decide(const BatchFailure& failure) {
  if (options_.on_failure == nullptr) return ProducerDecision::FailAndStop();
  std::string thrown = "an exception";
  try {
    return options_.on_failure(failure);
  } catch (const std::exception& exception) {
    thrown = exception.what();
  } catch (...) {
  }
  options_.log->Log(LogLevel::kError, absl::StrCat("producer of \"", std::string(type_),
                                                   "\": on_failure has thrown: ", thrown));
  std::lock_guard lock(mutex_);
  ++stats_.decision_errors;
  return ProducerDecision::FailAndStop();
}

void ProducerCore::Tell(std::vector<BatchItem> items, const absl::Status& status) {
  for (BatchItem& item : items) item.completion.Complete(&io(), status);
}

// --- The end ---

void ProducerCore::GiveUp(const absl::Status& failure, const absl::Status& why) {
  ended_ = true;
  timer_.Clear();
  drain_timer_.Clear();
  std::vector<BatchItem> batch;
  std::vector<BatchItem> waiting;
  Delivery worst = Delivery::kNotSent;
  {
    std::lock_guard lock(mutex_);
    refuse_ = NotSent(why);
    worst = queue_.worst();
    // It may still be executed.
    if (cancel_ != nullptr) worst = std::max(worst, Delivery::kMaybeExecuted);
    batch = queue_.GiveUp();
    waiting = queue_.GiveUpAll();
    stats_.failed += batch.size() + waiting.size();
  }
  const bool not_executed = worst == Delivery::kNotSent || worst == Delivery::kRejected;
  (not_executed ? rest_.not_executed : rest_.maybe_executed) += batch.size();
  rest_.not_executed += waiting.size();
  if (const auto cancel = std::move(cancel_)) cancel->emit(asio::cancellation_type::terminal);
  Tell(std::move(batch), failure.ok() ? WithDelivery(why, worst) : failure);
  Tell(std::move(waiting), NotSent(why));
  TellStopped();
}

void ProducerCore::Stop(Completion<ProducerRest> completion) {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  stop_waiting_.push_back(std::move(completion));
  if (ended_) return TellStopped();
  if (stop_waiting_.size() > 1) return;
  {
    std::lock_guard lock(mutex_);
    if (refuse_.ok()) {
      refuse_ = NotSent(absl::FailedPreconditionError("the producer was stopped"));
    }
    queue_.Close();
  }
  drain_timer_.Set(options_.clock->Now() + options_.drain);
  Run();
}

void ProducerCore::OnDrainOver() {
  if (ended_) return;
  const absl::Status why = absl::DeadlineExceededError(
      absl::StrCat("the producer was stopped, and had not finished within ", options_.drain.count(),
                   " ms (ProducerOptions::drain)"));
  rest_.status = why;
  GiveUp(absl::OkStatus(), why);
}

void ProducerCore::TellStopped() {
  ended_ = true;
  timer_.Clear();
  drain_timer_.Clear();
  std::vector<Completion<ProducerRest>> waiting;
  waiting.swap(stop_waiting_);
  for (Completion<ProducerRest>& completion : waiting) completion.Complete(&io(), rest_);
}

void ProducerCore::Close() {
  GRID_INVARIANT(IoStrand::Of(io()).IsHeldByCaller());
  if (ended_) return;
  rest_.status = absl::CancelledError("the producer was destroyed");
  GiveUp(absl::OkStatus(), rest_.status);
}

// --- Any thread ---

absl::Status ProducerCore::status() const {
  std::lock_guard lock(mutex_);
  return refuse_;
}

ProducerStats ProducerCore::Stats() const {
  std::lock_guard lock(mutex_);
  ProducerStats stats = stats_;
  stats.waiting = queue_.size();
  stats.waiting_bytes = queue_.bytes();
  stats.under_way = queue_.sending() ? queue_.batch() : 0;
  return stats;
}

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
