// RunningCall: a request that may be served for longer than the I/O thread's event: by a worker, a
// coroutine or the holder of its SingleReply.
#ifndef GRID_GRID_RUNTIME_LINK_RUNNING_CALL_H_
#define GRID_GRID_RUNTIME_LINK_RUNNING_CALL_H_

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/mux/session_host.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/orphans.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "handlers/context.h"
#include "handlers/handler_table.h"
#include "handlers/recycling_new.h"
#include "handlers/single_reply.h"

namespace grid {

// Owned by the scheduler, then by the code that runs the handler, then, as a task, by the link's
// queue, until the answer is given. The session uses its pointer only until then.
class RunningCall final : public RunningRequest,
                          public LinkTask,
                          public WorkerTask,
                          public SingleReply::Call,
                          public RecyclingNew<RunningCall> {
 public:
  // `payload`: the request's, copied.
  RunningCall(Link& link, const HandlerEntry& entry, const InboundRequest& request,
              Buffer&& payload);
  ~RunningCall() override { EndCharge(); }
  // Copies the request's trace and metadata into the context. False: the pool has no room.
  bool KeepMeta(const CallMeta& meta, Overdraft overdraft);
  // Before the handler starts.
  void ReportTo(internal::OutcomeReport report) { report_ = std::move(report); }

  // Loop thread, inside OnRequest: starts a handler that runs there, or queues it behind its line.
  // Returns the call if the handler has responded already; Give must then follow.
  static std::unique_ptr<RunningCall> StartAtOnce(std::unique_ptr<RunningCall> call);
  // Loop thread, later: the same for a call that was held or deferred.
  static void StartHeld(std::unique_ptr<WorkerTask> call);
  // Gives the answer to the session; `running`: null for one that never became pending.
  void Give(RunningRequest* running);

  // Loop thread: the caller no longer waits for the answer.
  void Cancel(const absl::Status& why);
  // Loop thread: the server drains.
  void Drain();
  // Loop thread: the call's handler is being removed.
  void OnHandlerRemoved();
  // Loop thread: the link has gone down, and the handler has not ended. The last use of the call.
  void Orphan();
  // Loop thread: the handler has outlived its call. Idempotent.
  void JoinOrphans();
  // Loop thread.
  void ListIn(CallList& list, bool held) const;

  // SingleReply::Call
  void Reply(absl::StatusOr<Buffer> result) override;
  void Watch(std::shared_ptr<SingleReply::Watcher> watcher) override {
    watcher_ = std::move(watcher);
  }
  // WorkerTask
  void RunOnWorker(const Permit& permit) override;
  void PassOn(std::unique_ptr<WorkerTask> self) override;
  void Reject(std::unique_ptr<WorkerTask> self, Shed why) override;
  absl::Status cancellation() const override {
    return context_.cancelled() ? context_.cancellation() : absl::OkStatus();
  }
  // LinkTask
  void Run(Link&) override { Give(this); }

 private:
  class StartTask;

  static void StartOnLoop(std::unique_ptr<RunningCall> call);
  static asio::awaitable<void> RunCoroutine(std::unique_ptr<RunningCall> call);
  absl::StatusOr<Buffer> RunFunction();
  // Any thread: the handler has returned.
  static void Answer(std::unique_ptr<RunningCall> call, absl::StatusOr<Buffer>&& result);
  // The handler may keep the bytes of `payload`. They count against the budget until it has ended.
  Buffer HandOver(Buffer payload);
  void EndCharge();
  void End(absl::StatusOr<Buffer>&& result);
  bool TryAnswerDirectly();
  static void PostToLink(std::unique_ptr<RunningCall> call);
  void CompressResult();

  const HandlerEntry& entry() const { return *demand().entry; }

  // Until the link goes down it keeps itself alive, and a stop waits for it. Only orphans and the
  // calls of a removed handler have the four shares below, so an ordinary call counts no references.
  Link& link_;
  std::shared_ptr<Link> link_share_;
  Activity activity_;
  Activity use_;                  // HandlerEntry::use; released before activity_
  std::shared_ptr<void> orphan_;  // its place among the Orphans
  HeldPermit permit_;             // of a handler on the I/O thread that has a concurrency limit
  const InboundRequest request_;  // its views are not used
  Buffer payload_;
  size_t charged_ = 0;  // to the pool, for the bytes that were handed over
  KeptCallMeta meta_;
  RequestContext context_;
  internal::OutcomeReport report_;
  std::shared_ptr<SingleReply::Watcher> watcher_;       // may be null
  std::weak_ptr<asio::cancellation_signal> coroutine_;  // loop thread only
  std::unique_ptr<RunningCall>* answered_at_once_ = nullptr;
  absl::StatusOr<Buffer> result_ = Buffer();
  Compressed compressed_;                             // what result_ was before compression
  Overdraft overdraft_ = Overdraft::kRefused;         // for decompressing payload_
  CompressionFault fault_ = CompressionFault::kNone;  // of payload_
  std::optional<Shed> shed_;                          // the handler has not run
  bool handed_back_ = false;                          // see WorkerResponses
  // Loop thread only.
  bool in_callback_ = false;
  bool reply_given_out_ = false;
  // Set by the first of Reply and Orphan.
  std::atomic<bool> reply_settled_{false};
  std::atomic<bool> has_permit_{false};  // only for ListIn
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_RUNNING_CALL_H_
