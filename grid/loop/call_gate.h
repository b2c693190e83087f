// CallGate: lets other threads call into a part that may be destroyed at any moment.
//
//   const CallGate::Pass pass(gate_);
//   if (!pass) return completion.Post(StoppedError());
//   ...                // the part and its io_contexts exist until the end of this scope
//
//   gate_.Close();     // by the owner, before it destroys them
//
// All cluster layers end by one rule. A part closes its gate, and waits only for the calls that are
// inside it on other threads. Its pending operations then fail, and so do later ones. A part whose
// calls only post to its thread uses IoGate. CallGate is for calls that work on the caller's thread:
// they hold no lock, so they may nest and run completions.
//
// Any thread.
#ifndef GRID_GRID_LOOP_CALL_GATE_H_
#define GRID_GRID_LOOP_CALL_GATE_H_

#include <array>
#include <atomic>
#include <cstdint>

namespace grid::internal {

class CallGate {
 public:
  // One call inside the gate. It must be a local variable, and must not be held across a co_await.
  class Pass {
   public:
    explicit Pass(CallGate& gate);
    ~Pass();
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;

    // False if the gate was closed before this thread entered it, or if this thread has closed it.
    explicit operator bool() const { return state_ != nullptr; }

   private:
    friend class CallGate;
    void Leave();

    std::atomic<uint32_t>* state_ = nullptr;  // of the shard that counts this pass
    Pass* const outer_;                       // the enclosing pass of this thread, of any gate
  };

  // Refuses later calls, and waits for the passes of other threads. This thread's passes end at once,
  // so a completion may close the gate and destroy it. Idempotent.
  void Close();

 private:
  static constexpr uint32_t kClosedBit = 1, kOnePass = 2;

  // Mailboxes take a pass for each message, so threads count in separate cache lines.
  struct alignas(64) Shard {
    std::atomic<uint32_t> state{0};
  };

  std::atomic<uint32_t>& OwnState();

  std::array<Shard, 8> shards_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_CALL_GATE_H_
