#include "grid/actor/internal/topics/local_stream.h"

#include <array>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"

namespace grid::internal {
namespace {

class LocalPipe {
 public:
  static constexpr int kCaller = 0, kHandler = 1;

  explicit LocalPipe(Buffer initial) : initial_(std::move(initial)) {}
  BytesView initial() const { return initial_.view(); }

  void Read(int end, ReadHandler handler) {
    Change([&](Directions& to) { to[end].reader = std::move(handler); });
  }
  void Write(int end, Buffer message, WriteHandler handler) {
    Change([&](Directions& to) {
      to[1 - end].message = std::move(message);
      to[1 - end].writer = std::move(handler);
    });
  }
  void CloseSend() {
    Change(
        [](Directions& to) { to[kHandler].ended = to[kHandler].ended.value_or(absl::OkStatus()); });
  }
  void End(const absl::Status& why) {
    Change([&](Directions& to) {
      for (Direction& direction : to) direction.ended = direction.ended.value_or(why);
    });
  }

 private:
  struct Direction {
    ReadHandler reader;
    WriteHandler writer;
    Buffer message;  // the writer's
    std::optional<absl::Status> ended;
  };
  using Directions = std::array<Direction, 2>;  // by the end that reads

  // Calls `change` under the lock, and then completes what can be completed.
  template <typename Function>
  void Change(Function change) {
    std::vector<ReadyCompletion> ready;
    {
      std::lock_guard lock(mutex_);
      change(to_);
      for (Direction& direction : to_) Match(direction, ready);
    }
    for (ReadyCompletion& completion : ready) completion.Run(nullptr);
  }

  static void Match(Direction& direction, std::vector<ReadyCompletion>& ready) {
    if (direction.ended.has_value()) {
      const absl::Status& why = *direction.ended;
      if (direction.reader) {
        ready.push_back(direction.reader.With(why.ok() ? ReadResult(std::nullopt) : why));
      }
      if (direction.writer) {
        ready.push_back(
            direction.writer.With(absl::FailedPreconditionError("the stream has ended")));
      }
    } else if (direction.reader && direction.writer) {
      ready.push_back(direction.reader.With(std::move(direction.message)));
      ready.push_back(direction.writer.With(absl::OkStatus()));
    }
  }

  const Buffer initial_;
  std::mutex mutex_;
  Directions to_ ABSL_GUARDED_BY(mutex_);
};

// Each function keeps the pipe, because a completion may destroy this end.
class LocalEnd final : public StreamBackend {
 public:
  LocalEnd(std::shared_ptr<LocalPipe> pipe, int end) : pipe_(std::move(pipe)), end_(end) {}

  void StartRead(ReadHandler handler) override { Pipe()->Read(end_, std::move(handler)); }
  void StartWrite(PayloadRef payload, WriteHandler handler) override {
    Pipe()->Write(end_, Buffer::CopyOf(payload.view()), std::move(handler));
  }
  ReadResult ReadBlocking() override { return NotBlocking(); }
  absl::Status WriteBlocking(PayloadRef) override { return NotBlocking(); }
  void CloseSend() override { Pipe()->CloseSend(); }
  void Cancel() override { Pipe()->End(absl::CancelledError("cancelled")); }
  void Finish(absl::Status status) override { Pipe()->End(status); }
  void Abandon() override { Cancel(); }
  BytesView initial() const override { return pipe_->initial(); }

 private:
  static absl::Status NotBlocking() {
    return absl::UnimplementedError("a local stream can't block");
  }
  std::shared_ptr<LocalPipe> Pipe() const { return pipe_; }

  const std::shared_ptr<LocalPipe> pipe_;
  const int end_;
};

}  // namespace

std::pair<Stream, Stream> MakeLocalStream(Buffer initial) {
  const auto pipe = std::make_shared<LocalPipe>(std::move(initial));
  return {Stream(std::make_shared<LocalEnd>(pipe, LocalPipe::kCaller)),
          Stream(std::make_shared<LocalEnd>(pipe, LocalPipe::kHandler))};
}

}  // namespace grid::internal
