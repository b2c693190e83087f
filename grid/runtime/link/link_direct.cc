// Link: direct writes, by the thread that has made a call or run its handler.
//
// If no other call is in flight, the message would be alone in its batch, and waking the I/O thread
// for it only costs time. So the thread takes the loop's lock, if that is free, and queues the message
// in the session. It releases the lock before the system call, during which it is likely to be
// preempted. Meanwhile the link has a write in progress like any other. A caller that is slow with
// large responses does the same beside other calls, so that the peer need not wait (CallerPace).
//
// An attachment's `release` may start calls, or take a mutex that the caller holds. So the I/O thread
// runs that of a request after the write, and the handler's thread that of a response, without the lock.
#include <utility>

#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/link.h"
#include "handlers/recycling_new.h"

namespace grid {
namespace {

// Encoding takes a copy and a checksum, and the I/O thread may have to wait for those. A block of 128 KiB
// fits with its header.
constexpr size_t kLargestDirectPayload = size_t{132} << 10;

}  // namespace

std::unique_lock<LoopLock> Link::LockIfQuiet(PayloadRef payload) {
  // Tasks in the queue may be earlier calls of this thread.
  if (!writes_directly_ || !tasks_.empty()) return {};
  if (payload.size() + payload.attached_bytes() > kLargestDirectPayload) return {};
  std::unique_lock lock(loop_.lock(), std::try_to_lock);
  if (!lock || down_ || writing_ || session_end_.has_value() || !session_.IsQuiet()) return {};
  return lock;
}

bool Link::TryCallDirectly(const CallArgs& args, ReplyHandler& handler,
                           CallCancellation* cancellation) {
  const bool paced = pace_.has_large_responses();
  const bool slow = paced && pace_.OnCall(context_.clock->Now());
  if (counters_.outgoing_requests.Get() != 0 && !slow) return false;
  std::unique_lock<LoopLock> lock = LockIfQuiet(args.payload);
  if (!lock || (cancellation != nullptr && cancellation->cancelled())) return false;
  const TimePoint now = context_.clock->Now();
  const InputLoan::Step step = StepOfCall(args, handler, now);
  if (step == InputLoan::Step::kPost) return false;
  internal::ReplyReader* const reader = handler.reader();
  PendingCall* const call = handler.Release();
  const absl::StatusOr<uint64_t> started = session_.StartCall(args, call, now);
  if (!started.ok()) {
    lock.unlock();
    if (args.payload.attached_bytes() != 0)
      home().PostIfRunning([unsent = args.payload.Take(pool())] {});
    FailLater(home(), ReplyHandler::Of(call), started.status());
    return true;
  }
  if (cancellation != nullptr) cancellation->mux_id = *started;
  if (step == InputLoan::Step::kWriteAndRead) reader->Offer(borrower_, *started);
  WriteDirectly(std::move(lock));
  if (paced) pace_.OnWritten(context_.clock->Now());
  return true;
}

bool Link::TryAnswerDirectly(const InboundRequest& request, RunningRequest& running,
                             const Buffer& payload, const Compressed& compressed,
                             MetadataView metadata) {
  if (counters_.incoming_requests.Get() != 1) return false;
  std::unique_lock<LoopLock> lock = LockIfQuiet(payload);
  // The end of a watched call runs the watcher's callback.
  if (!lock || running.mux->counted.watched != nullptr) return false;
  // Only the running call keeps a link alive that goes down.
  const std::shared_ptr<Link> self = shared_from_this();
  session_.Answer(request, &running, payload, context_.clock->Now(), compressed, metadata);
  const Attachment copied = session_.TakeUnneededAttachment();  // outlives the lock
  WriteDirectly(std::move(lock));
  return true;
}

void Link::WriteDirectly(std::unique_lock<LoopLock> lock) {
  bool finished = true, written = false;
  if (session_.CanStartWrite() && (gathers_ || !session_.OnlyBulkWaits())) {
    writing_ = true;
    session_.StartWrite();
    if (gathers_) session_.Gather();
    written = transport_->WriteDirectly(session_.writing_parts(),
                                        [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS { lock.unlock(); });
    finished = written && lock.try_lock() && !down_;
    if (finished) {
      writing_ = false;
      session_.FinishDirectWrite();
    }
  }
  if (finished && !NeedsEvent()) return;
  if (lock) lock.unlock();
  AfterDirectWrite(written && !finished);
}

// Whether Settle has something to do.
bool Link::NeedsEvent() const {
  return !session_.IsQuiet() || session_end_.has_value() || session_.NextTimer() < timer_at_;
}

// Leaves the rest to the I/O thread. `written`: the write has ended, and the link does not know yet.
void Link::AfterDirectWrite(bool written) {
  class Rest final : public LinkTask, public RecyclingNew<Rest> {
   public:
    explicit Rest(bool written) : written_(written) {}
    void Run(Link& link) override {
      if (link.down_) return;
      if (written_) {
        link.writing_ = false;
        link.FinishWrite();
      } else if (link.writing_) {
        link.AwaitWritten();
      }
    }

   private:
    const bool written_;
  };
  std::unique_ptr<LinkTask> task = std::make_unique<Rest>(written);
  Post(task);  // down: the link ends the write when its transport has closed
}

}  // namespace grid
