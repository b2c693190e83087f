#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <vector>

#include <listing.pb.h>
#include "bench/common/listing.h"
#include "bench/common/load.h"
#include "bench/peers/grpc_client.h"
#include "bench/peers/grpc_threads.h"

namespace grid::bench {
namespace {

class UnaryClient final : public Client {
 public:
  UnaryClient(const std::shared_ptr<grpc::Channel>& channel, const Workload& workload, bool reused)
      : workload_(workload), reused_(reused), stub_(channel), calls_(workload.inflight) {
    const grpc::Slice slice(std::string(workload.size, 'x'));
    payload_ = grpc::ByteBuffer(&slice, 1);
    for (Call& call : calls_) {
      call.done = [this, &call](bool) { OnReply(call); };
      free_.push_back(&call);
    }
  }

  Tally Run(const Window& window) override {
    load_.emplace(workload_, window);
    const QueueThread replies(queue_);
    Pace(window, [this] {
      Fill();
      std::lock_guard lock(mutex_);
      return workload_.rate > 0 ? load_->due() : Clock::time_point::max();
    });
    std::unique_lock lock(mutex_);
    done_.wait(lock, [this] { return in_flight_ == 0; });
    return load_->tally();
  }

 private:
  // Room for one call in flight.
  struct Call {
    std::optional<grpc::ClientContext> context;
    std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
    grpc::ByteBuffer reply;
    grpc::Status status;
    Completion done;
    Clock::time_point sent;
  };

  void Fill() {
    for (;;) {
      Call* call = nullptr;
      {
        std::lock_guard lock(mutex_);
        call = Take(Clock::now());
      }
      if (call == nullptr) return;
      Start(*call);
    }
  }

  // The next to be started; null: none is due, or all are in flight. With the lock.
  Call* Take(Clock::time_point now) {
    if (free_.empty() || !load_->Due(now)) return nullptr;
    Call* const call = free_.back();
    free_.pop_back();
    call->sent = load_->Begin(now);
    ++in_flight_;
    return call;
  }

  const char* Method() const {
    if (workload_.mode == Mode::kPut) return kGrpcPut;
    if (workload_.mode != Mode::kList) return kGrpcEcho;
    return reused_ ? kGrpcListReused : kGrpcList;
  }

  void Start(Call& call) {
    call.reader.reset();  // it lives in the memory of its context's call
    call.context.emplace();
    call.reply.Clear();
    call.reader = stub_.PrepareUnaryCall(&*call.context, Method(), payload_, &queue_);
    call.reader->StartCall();
    call.reader->Finish(&call.reply, &call.status, &call.done);
  }

  bool IsWhole(grpc::ByteBuffer& reply) {
    if (grpc::Slice size; workload_.mode == Mode::kPut) {
      return reply.DumpToSingleSlice(&size).ok() &&
             std::string(size.begin(), size.end()) == std::to_string(workload_.size);
    }
    if (workload_.mode != Mode::kList) return reply.Length() == workload_.size;
    proto::Listing fresh;
    proto::Listing& listing = reused_ ? kept_ : fresh;
    return grpc::SerializationTraits<proto::Listing>::Deserialize(&reply, &listing).ok() &&
           listing.objects_size() == kListedObjects;
  }

  // On the queue's thread; the next call takes the place of this one. A call that failed is not
  // used again: it would fail again.
  void OnReply(Call& call) {
    const grpc::Status& status = call.status;
    const bool whole = status.ok() && IsWhole(call.reply);
    const Clock::time_point now = Clock::now();
    Call* next = nullptr;
    {
      std::lock_guard lock(mutex_);
      if (!status.ok()) {
        load_->Failed(absl::UnavailableError(status.error_message()));
      } else if (!whole) {
        load_->Failed(absl::DataLossError("an answer of another length"));
      } else {
        load_->Answered(call.sent, now);
        free_.push_back(&call);
      }
      next = Take(now);
      // Run may go on once nothing is in flight, and this object with it.
      if (--in_flight_ == 0) done_.notify_one();
    }
    if (next != nullptr) Start(*next);
  }

  const Workload workload_;
  const bool reused_;
  proto::Listing kept_;
  grpc::GenericStub stub_;
  grpc::CompletionQueue queue_;
  grpc::ByteBuffer payload_;
  std::deque<Call> calls_;

  std::mutex mutex_;
  std::condition_variable done_;
  // Guarded by mutex_.
  std::vector<Call*> free_;
  std::optional<Load> load_;
  size_t in_flight_ = 0;
};

}  // namespace

std::unique_ptr<Client> MakeGrpcUnaryClient(const std::shared_ptr<grpc::Channel>& channel,
                                            const Workload& workload, bool reused) {
  return std::make_unique<UnaryClient>(channel, workload, reused);
}

}  // namespace grid::bench
