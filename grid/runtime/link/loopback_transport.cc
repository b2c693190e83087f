#include "grid/runtime/link/loopback_transport.h"

#include <utility>

namespace grid::internal {

// The write completes only after the message was handled, so its bytes are read where they are.
bool LoopbackTransport::Write(MutableBytes message) {
  ++writes_;
  loop_.Post([weak = std::weak_ptr(state_), message] {
    const std::shared_ptr<State> state = weak.lock();
    if (state == nullptr) return;
    // Each of these may close the transport.
    if (!state->closed) state->handler->OnMessage(message);
    if (!state->closed) state->handler->OnReadEnd();
    if (!state->closed) state->handler->OnWritten();
  });
  return false;
}

void LoopbackTransport::Close(CloseCode /*code*/, std::string_view /*reason*/) {
  if (std::exchange(state_->closed, true)) return;
  loop_.Post([weak = std::weak_ptr(state_)] {
    if (const auto state = weak.lock()) state->handler->OnClosed(CloseCause::kLocalClose, "closed");
  });
}

}  // namespace grid::internal
