// ServerTable: the requests and streams that the peer has opened, by the mux ids that it chose.
//
// A hash table whose chains go through its entries: each request that is not answered at once is
// looked up, added and removed, which costs a fifth of what it does in an absl::flat_hash_map. The
// hash multiplies by a number that the peer does not know, so it can't choose ids that collide.
// Entries keep their address and are reused; nothing is allocated once warm.
#ifndef GRID_GRID_MUX_SERVER_TABLE_H_
#define GRID_GRID_MUX_SERVER_TABLE_H_

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/hash/hash.h"
#include "grid/mux/counted_call.h"
#include "grid/mux/session_host.h"
#include "grid/mux/stream_mux.h"
#include "grid/mux/timer_wheel.h"

namespace grid {

// A request or stream of the peer's.
struct ServerMux {
  TimerNode timer;      // a request's deadline; once a call has ended, when its handler outlives it
  CountedCall counted;  // of a request
  const HandlerEntry* entry = nullptr;  // may be gone once a stream's handler has finished
  HeldBytes::Part payload;              // the bytes that came with it
  uint64_t id = 0;
  uint32_t seq = 0;
  bool cancelled = false;   // the caller no longer waits for the answer
  bool lingers = false;     // it was cancelled some time ago, and its handler still runs
  bool of_library = false;  // HandlerId::of_library
  RunningRequest* running = nullptr;
  std::unique_ptr<StreamMux> stream;
  ServerMux* next = nullptr;  // the table's: in its chain, or in the list of free ones
  uint64_t arrival = 0;       // counted by the table
};

class ServerTable {
 public:
  size_t size() const { return added_ - removed_; }
  bool empty() const { return added_ == removed_; }

  ServerMux* Find(uint64_t id) const {
    ServerMux* mux = chains_[ChainOf(id)];
    while (mux != nullptr && mux->id != id) mux = mux->next;
    return mux;
  }

  // `id` must not be in the table. The entry's other fields are as Remove found them.
  ServerMux* Add(uint64_t id) {
    if (free_ == nullptr) [[unlikely]] {
      Grow();
    }
    ServerMux* const mux = std::exchange(free_, free_->next);
    mux->id = id;
    Link(mux);
    mux->arrival = ++added_;
    return mux;
  }

  void Remove(ServerMux* mux) {
    ServerMux** link = &chains_[ChainOf(mux->id)];
    while (*link != mux) link = &(*link)->next;
    *link = mux->next;
    mux->next = std::exchange(free_, mux);
    ++removed_;
  }

  // In the order of their arrival.
  std::vector<uint64_t> Ids() const {
    return IdsOf([](const HandlerEntry*) { return true; });
  }
  // The same for the calls of some handlers.
  std::vector<uint64_t> IdsOf(absl::FunctionRef<bool(const HandlerEntry*)> chosen) const {
    std::vector<std::pair<uint64_t, uint64_t>> found;
    for (const ServerMux* mux : chains_) {
      for (; mux != nullptr; mux = mux->next) {
        if (chosen(mux->entry)) found.emplace_back(mux->arrival, mux->id);
      }
    }
    std::sort(found.begin(), found.end());
    std::vector<uint64_t> ids;
    ids.reserve(found.size());
    for (const auto& [arrival, id] : found) ids.push_back(id);
    return ids;
  }

 private:
  static constexpr size_t kChainsPerEntry = 4;  // at least: most chains are then empty

  size_t ChainOf(uint64_t id) const { return (id * multiplier_) >> shift_; }
  void Link(ServerMux* mux) { mux->next = std::exchange(chains_[ChainOf(mux->id)], mux); }

  // Makes one free entry; all others are in use.
  void Grow() {
    if (chains_.size() < kChainsPerEntry * (entries_.size() + 1)) {
      chains_ = std::vector<ServerMux*>(2 * chains_.size());
      --shift_;
      for (const auto& mux : entries_) Link(mux.get());
    }
    free_ = entries_.emplace_back(std::make_unique<ServerMux>()).get();
  }

  const uint64_t multiplier_ = absl::Hash<const void*>()(this) | 1;
  std::vector<ServerMux*> chains_ = std::vector<ServerMux*>(kChainsPerEntry);  // a power of two
  int shift_ = 64 - std::countr_zero(kChainsPerEntry);
  uint64_t added_ = 0, removed_ = 0;
  ServerMux* free_ = nullptr;
  std::vector<std::unique_ptr<ServerMux>> entries_;  // all of them
};

}  // namespace grid

#endif  // GRID_GRID_MUX_SERVER_TABLE_H_
