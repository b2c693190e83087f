// TopicServer: serves the topic streams of publishers (topic_protocol.h), and brings their messages
// to the subscribers of this process.
//
// A frame is kept once, and each of its subscribers has a cursor in it. A cursor has one message at
// a time in its subscriber's mailbox. When the subscriber has handled that, the cursor hands it the
// next one on the subscriber's own thread, so a run of messages needs no wake-up and no round trip.
// For a handler that returns its status, the run also shares one Letter and one ReplyToken.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SERVER_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SERVER_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <set>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/host/residents.h"
#include "grid/base/creation_order.h"
#include "handlers/registrar.h"
#include "handlers/stream.h"
#include "serialization/buffer_pool.h"

namespace grid::internal {

class TopicServer final : public std::enable_shared_from_this<TopicServer> {
 public:
  TopicServer(std::shared_ptr<ActorRuntime> runtime, std::shared_ptr<Residents> residents,
              const ActorLimits& limits)
      : runtime_(std::move(runtime)), residents_(std::move(residents)), limits_(limits) {}

  // Registers the handler, which keeps this object. Errors: those of the registrar.
  absl::Status Register(Registrar& registrar);
  // Serves the handler's end of a stream from `caller`. `context` is null for a local stream.
  void Serve(Stream stream, const Caller& caller, RequestContext* context);
  // Ends all streams, and refuses later ones.
  void Close();

 private:
  struct Batch;
  class Cursor;
  class Session;

  const std::shared_ptr<ActorRuntime> runtime_;
  const std::shared_ptr<Residents> residents_;
  const ActorLimits limits_;
  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();  // for the subscribers' copies
  std::atomic<size_t> cursors_{0};
  std::atomic<size_t> bytes_{0};  // of the frames that cursors hold

  std::mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<std::shared_ptr<Session>, OldestFirst> sessions_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SERVER_H_
