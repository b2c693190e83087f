// SavedState: the state of one actor in its node's StateStore. Any thread.
#ifndef GRID_GRID_PYTHON_NATIVE_SAVED_STATE_H_
#define GRID_GRID_PYTHON_NATIVE_SAVED_STATE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "grid/directory/name.h"
#include "grid/directory/state_store.h"

namespace grid::python {

struct SavedState {
  SavedState(std::weak_ptr<StateStore> in, Name actor, uint64_t holder)
      : store(std::move(in)), name(std::move(actor)), epoch(holder) {}

  // Python's errors lack the library's payloads. With the fence, the actor starts again with a greater epoch.
  absl::Status WithFenceOfLoad(const absl::Status& started) const {
    return started.ok() || fence == 0 ? started : WithFence(started, fence);
  }

  const std::weak_ptr<StateStore> store;
  const Name name;
  const uint64_t epoch;
  std::atomic<uint64_t> fence{0};  // of a load that has failed
};

}  // namespace grid::python

#endif  // GRID_GRID_PYTHON_NATIVE_SAVED_STATE_H_
