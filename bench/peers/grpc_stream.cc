#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <condition_variable>
#include <mutex>
#include <optional>

#include "absl/strings/str_cat.h"
#include "bench/common/load.h"
#include "bench/peers/grpc_client.h"
#include "bench/peers/grpc_threads.h"

namespace grid::bench {
namespace {

class StreamClient final : public Client {
 public:
  StreamClient(const std::shared_ptr<grpc::Channel>& channel, const Workload& workload)
      : workload_(workload), stub_(channel) {
    const grpc::Slice slice(std::string(workload.size, 'x'));
    payload_ = grpc::ByteBuffer(&slice, 1);
  }

  Tally Run(const Window& window) override {
    load_.emplace(workload_, window);
    const std::string method = workload_.mode == Mode::kUpload ? kGrpcUpload
                               : workload_.mode == Mode::kTwoWay
                                   ? kGrpcTwoWay
                                   : absl::StrCat(kGrpcOneWay, workload_.size);
    const QueueThread completions(queue_);
    stream_ = stub_.PrepareCall(&context_, method, &queue_);
    stream_->StartCall(&started_);
    Pace(window, [this] {
      std::lock_guard lock(mutex_);
      Fill(Clock::now());
      return load_->WakeAt();
    });
    context_.TryCancel();
    std::unique_lock lock(mutex_);
    done_.wait(lock, [this] { return over_; });
    return load_->load().tally();
  }

 private:
  void OnStarted() {
    stream_->Read(&message_, &read_);
    const std::lock_guard lock(mutex_);
    writing_ = false;
    Write();
  }

  void OnReadDone(bool ok) {
    if (!ok) return stream_->Finish(&status_, &finished_);
    const Clock::time_point now = Clock::now();
    {
      std::lock_guard lock(mutex_);
      if (message_.Length() == workload_.size) {
        load_->Answered(1, now);
      } else {
        load_->Failed(absl::DataLossError("a message of another length"));
      }
      Fill(now);
    }
    stream_->Read(&message_, &read_);
  }

  void OnWriteDone(bool ok) {
    std::lock_guard lock(mutex_);
    writing_ = false;
    if (!ok) return;
    if (workload_.mode != Mode::kUpload) return Write();
    const Clock::time_point now = Clock::now();
    load_->Answered(1, now);
    Fill(now);
  }

  void OnDone() {
    const Clock::time_point now = Clock::now();
    std::lock_guard lock(mutex_);
    if (!load_->Over(now)) load_->Failed(absl::UnavailableError(status_.error_message()));
    over_ = true;
    done_.notify_one();
  }

  // A stream takes one write at a time; those that are due wait here. With the lock.
  void Fill(Clock::time_point now) {
    unwritten_ += load_->Begin(now);
    if (!writing_) Write();
  }
  void Write() {
    if (unwritten_ == 0 || over_) return;
    --unwritten_;
    writing_ = true;
    // Let gRPC merge this message with the next one, if that follows at once.
    grpc::WriteOptions options;
    if (unwritten_ > 0 || (workload_.mode == Mode::kUpload && workload_.rate == 0))
      options.set_buffer_hint();
    stream_->Write(payload_, options, &written_);
  }

  const Workload workload_;
  grpc::GenericStub stub_;
  grpc::CompletionQueue queue_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
  grpc::ByteBuffer payload_;
  grpc::ByteBuffer message_;
  grpc::Status status_;
  Completion started_ = [this](bool) { OnStarted(); };
  Completion read_ = [this](bool ok) { OnReadDone(ok); };
  Completion written_ = [this](bool ok) { OnWriteDone(ok); };
  Completion finished_ = [this](bool) { OnDone(); };

  std::mutex mutex_;
  std::condition_variable done_;
  // Guarded by mutex_.
  std::optional<OrderedLoad> load_;
  size_t unwritten_ = 0;
  bool writing_ = true;  // the start of the call counts as a write
  bool over_ = false;
};

}  // namespace

std::unique_ptr<Client> MakeGrpcStreamClient(const std::shared_ptr<grpc::Channel>& channel,
                                             const Workload& workload) {
  return std::make_unique<StreamClient>(channel, workload);
}

}  // namespace grid::bench
