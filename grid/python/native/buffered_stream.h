// BufferedStream: a Stream whose reader first waits, and then takes what has arrived. Waiting consumes
// nothing, so an interrupted wait loses no message. Its functions need the GIL.
#ifndef GRID_GRID_PYTHON_NATIVE_BUFFERED_STREAM_H_
#define GRID_GRID_PYTHON_NATIVE_BUFFERED_STREAM_H_

#include "grid/python/native/port.h"

#include "grid/runtime/link/stream_end.h"
#include "handlers/stream.h"

namespace grid::python {

class BufferedStream : public Stream {
 public:
  // `stream` must be that of a connection.
  explicit BufferedStream(Stream stream) : BufferedStream(StreamEnd::Take(std::move(stream))) {}

  // Queues a small message that has credit already. Otherwise it has no effect, and returns false.
  bool TryWrite(BytesView message) { return end_.TryWriteAtOnce(message); }

  // Replies with the number of messages for Take, which is 0 at the end, or with the stream's error.
  void Await(ReplyTo reply) {
    if (const std::lock_guard lock(inbox_->mutex); inbox_->reader.has_value()) {
      // Usually the earlier reader has been interrupted, and ignores this.
      const ReplyTo earlier = std::exchange(*inbox_->reader, std::move(reply));
      return earlier(NotSent(absl::FailedPreconditionError("a stream has one reader at a time")));
    }
    if (inbox_->messages.empty()) AddArrived();
    if (!inbox_->messages.empty()) return reply(std::ssize(inbox_->messages));
    inbox_->reader = std::move(reply);
    Read([inbox = inbox_](ReadResult read) {
      const std::lock_guard lock(inbox->mutex);
      if (read.ok() && read->has_value()) inbox->messages.push_back(std::move(**read));
      const ReplyTo reader = *std::exchange(inbox->reader, std::nullopt);
      read.ok() ? reader(std::ssize(inbox->messages)) : reader(read.status());
    });
  }
  std::vector<Buffer> Take() {
    if (const std::lock_guard lock(inbox_->mutex); inbox_->reader.has_value()) return {};
    if (inbox_->messages.size() == 1) AddArrived();
    return std::exchange(inbox_->messages, {});
  }

 private:
  // A batch has left the stream's window, so it is bounded here.
  static constexpr size_t kMaxBatch = 256, kMaxBatchBytes = 256 << 10;

  // A pending read holds only this, so that dropping the BufferedStream cancels the stream.
  struct Inbox {
    std::mutex mutex;
    std::optional<ReplyTo> reader;  // set while a read is pending, which then owns `messages`
    std::vector<Buffer> messages;
  };
  explicit BufferedStream(const std::shared_ptr<StreamBackend>& end) : Stream(end), end_(*end) {}

  void AddArrived() {
    for (size_t bytes = 0; inbox_->messages.size() < kMaxBatch && bytes < kMaxBatchBytes;) {
      ReadResult read = ReadBlocking(Period(0));
      if (!read.ok() || !read->has_value()) return;  // the next Read repeats an end or an error
      bytes += (*read)->size() + (*read)->attachment().size();
      inbox_->messages.push_back(**std::move(read));
    }
  }

  StreamBackend& end_;
  const std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();
};
using StreamHandle = std::shared_ptr<BufferedStream>;

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_BUFFERED_STREAM_H_
