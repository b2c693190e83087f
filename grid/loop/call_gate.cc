#include "grid/loop/call_gate.h"

#include <limits>
#include <utility>

#include "grid/base/totals.h"
#include "handlers/internal/futex.h"

namespace grid::internal {
namespace {

constinit thread_local CallGate::Pass* innermost_gate_pass = nullptr;

}  // namespace

CallGate::Pass::Pass(CallGate& gate) : outer_(std::exchange(innermost_gate_pass, this)) {
  std::atomic<uint32_t>& state = gate.OwnState();
  uint32_t seen = state.load();
  while (state_ == nullptr && (seen & kClosedBit) == 0) {
    if (state.compare_exchange_weak(seen, seen + kOnePass)) state_ = &state;
  }
  // Close still waits for an enclosing call, which must not fail halfway.
  for (const Pass* pass = outer_; state_ == nullptr && pass != nullptr; pass = pass->outer_) {
    if (pass->state_ != &state) continue;
    state.fetch_add(kOnePass);
    state_ = &state;
  }
}

CallGate::Pass::~Pass() {
  Leave();
  innermost_gate_pass = outer_;
}

void CallGate::Pass::Leave() {
  std::atomic<uint32_t>* const state = std::exchange(state_, nullptr);
  // The gate may be destroyed right after the subtraction. FutexWake needs only its address.
  if (state != nullptr && state->fetch_sub(kOnePass) == kClosedBit + kOnePass) {
    FutexWake(state, std::numeric_limits<int>::max());
  }
}

std::atomic<uint32_t>& CallGate::OwnState() {
  return shards_[ThreadNumber() % shards_.size()].state;
}

void CallGate::Close() {
  for (Shard& shard : shards_) shard.state.fetch_or(kClosedBit);
  for (Pass* pass = innermost_gate_pass; pass != nullptr; pass = pass->outer_) {
    if (pass->state_ == &OwnState()) pass->Leave();
  }
  for (const Shard& shard : shards_) {
    for (uint32_t seen = shard.state.load(); seen != kClosedBit; seen = shard.state.load()) {
      FutexWait(shard.state, seen);
    }
  }
}

}  // namespace grid::internal
