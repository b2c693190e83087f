// ReplyReader: lets the thread of a blocking request read the response from the connection itself, which
// saves waking the I/O thread.
//
//   completion.set_reader(reader.ForThisThread());
//   target.StartRequest(handler, payload, options, std::move(completion));
//   reader.Run();  // then wait for the completion, which may have run already
//
// The completion must only pass its result to the waiting thread, have the system executor, and keep the
// reader alive. It then runs inside Run, or else as usual.
#ifndef GRID_HANDLERS_INTERNAL_REPLY_READER_H_
#define GRID_HANDLERS_INTERNAL_REPLY_READER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <thread>
#include <utility>

namespace grid::internal {

class ReplyReader {
 public:
  class Source {
   public:
    // Returns when it has completed that call, or has left it to the I/O thread.
    virtual void ReadResponse(uint64_t mux_id) = 0;

   protected:
    ~Source() = default;
  };

  ReplyReader* ForThisThread() {
    thread_.store(std::this_thread::get_id(), std::memory_order_relaxed);
    return this;
  }
  bool IsOfThisThread() const {
    return thread_.load(std::memory_order_relaxed) == std::this_thread::get_id();
  }

  // Both only on the reader's thread. Without an offer, Run does nothing.
  void Offer(std::shared_ptr<Source> source, uint64_t mux_id) {
    source_ = std::move(source);
    mux_id_ = mux_id;
  }
  void Run() {
    if (const std::shared_ptr<Source> source = std::move(source_)) source->ReadResponse(mux_id_);
  }

 private:
  std::atomic<std::thread::id> thread_;
  std::shared_ptr<Source> source_;
  uint64_t mux_id_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_REPLY_READER_H_
