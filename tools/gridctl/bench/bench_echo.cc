#include <boost/asio/steady_timer.hpp>
#include <string>
#include <vector>

#include "handlers/delivery.h"
#include "handlers/requester.h"
#include "tools/gridctl/bench/bench_loop.h"

namespace grid::tools {
namespace {

constexpr std::chrono::seconds kTimeout{10};
constexpr uint32_t kAttempts = 5;
// After requests that could not even leave.
constexpr std::chrono::milliseconds kPause{10};

// With a rate the next request is due at a certain time, and its latency counts from then, also
// when it had to wait for one in flight to be answered. Without one it is always due.
class EchoLoop final : public BenchLoop {
 public:
  EchoLoop(boost::asio::io_context& io, std::unique_ptr<const Requester> peer,
           const BenchOptions& options)
      : peer_(std::move(peer)),
        options_(options),
        request_{.timeout = kTimeout,
                 .wait_for_ready = options.retry,
                 .retry = {.attempts = options.retry ? kAttempts : 1}},
        interval_(options.rate > 0 ? static_cast<int64_t>(1e9 / options.rate) : 0),
        slots_(static_cast<size_t>(options.inflight)),
        timer_(io) {
    free_.reserve(slots_.size());
    for (Slot& slot : slots_) slot.loop = this;
  }

  void Start(Window window, std::function<void()> done) override {
    window_ = window;
    done_ = std::move(done);
    active_ = slots_.size();
    if (HasRate()) due_ = Clock::now();
    for (Slot& slot : slots_) free_.push_back(&slot);
    Wake();
  }
  void EndAt(Clock::time_point end) override {
    BenchLoop::EndAt(end);
    timer_.cancel();  // wakes those that wait, to end them
  }

 private:
  // One request in flight at a time, with everything it needs.
  struct Slot {
    EchoLoop* loop = nullptr;
    Clock::time_point sent;
    size_t size = 0;
    std::string text;
  };

  struct Completion {
    void operator()(absl::StatusOr<Buffer> reply) const { slot->loop->OnReply(*slot, reply); }

    Slot* slot;
  };

  bool HasRate() const { return interval_.count() > 0; }

  void Issue(Slot& slot, Clock::time_point now) {
    slot.sent = HasRate() ? due_ : now;
    due_ += interval_;
    const std::string_view payload = options_.payload->Next(&slot.text);
    slot.size = payload.size();
    peer_->StartRequest(options_.handler, AsBytes(payload), request_,
                        ReplyHandler(Completion{&slot}));
  }

  void OnReply(Slot& slot, const absl::StatusOr<Buffer>& reply) {
    const Clock::time_point now = Clock::now();
    // A request that never left must not be tried again from inside: it would fail again, deeper.
    bool again = true;
    if (!reply.ok()) {
      CountError(reply.status());
      again = IsRemote(reply.status());
    } else if (options_.echoes && reply->size() != slot.size) {
      CountError(absl::DataLossError("the response differs in length from the request"));
    } else {
      CountAnswer(HasRate() ? slot.sent : now, now - slot.sent, slot.size + reply->size());
    }
    if (now >= window_.end) {
      End(1);
    } else if (again && due_ <= now) {
      Issue(slot, now);
    } else {
      free_.push_back(&slot);
      if (!waiting_) Wait(now);
    }
  }

  // Until the next request is due, or, if it is, for a pause.
  void Wait(Clock::time_point now) {
    waiting_ = true;
    timer_.expires_at(std::min(due_ > now ? due_ : now + kPause, window_.end));
    timer_.async_wait([this](boost::system::error_code) { Wake(); });
  }

  // Begins what is due with the slots that are free.
  void Wake() {
    const Clock::time_point now = Clock::now();
    if (now >= window_.end) {
      const size_t free = free_.size();
      free_.clear();
      End(free);
      return;
    }
    waiting_ = true;  // a request that can't leave is back at once
    for (size_t left = free_.size(); left > 0 && due_ <= now; --left) {
      Slot* slot = free_.back();
      free_.pop_back();
      Issue(*slot, now);
    }
    waiting_ = false;
    if (!free_.empty()) Wait(now);
  }

  void End(size_t slots) {
    active_ -= slots;
    if (active_ == 0) done_();
  }

  const std::unique_ptr<const Requester> peer_;
  const BenchOptions options_;
  const RequestOptions request_;
  const std::chrono::nanoseconds interval_;  // between requests; 0: no rate
  std::vector<Slot> slots_;
  std::vector<Slot*> free_;
  boost::asio::steady_timer timer_;
  bool waiting_ = false;   // for the timer
  Clock::time_point due_;  // the next request
  std::function<void()> done_;
  size_t active_ = 0;
};

}  // namespace

std::unique_ptr<BenchLoop> MakeEchoLoop(boost::asio::io_context& io,
                                        std::unique_ptr<const Requester> peer,
                                        const BenchOptions& options) {
  return std::make_unique<EchoLoop>(io, std::move(peer), options);
}

}  // namespace grid::tools
