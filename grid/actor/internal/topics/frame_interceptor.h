// FrameInterceptor: runs a manager's client interceptors for the frames of one topic stream, once for
// each message and subscriber. It adds their metadata to the frames, and reports the outcomes that
// the acknowledgements bring.
//
// Any thread, but one frame at a time. The caller must hold no lock, because interceptors and their
// observers run inside these functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_FRAME_INTERCEPTOR_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_FRAME_INTERCEPTOR_H_

#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "serialization/buffer.h"

namespace grid::internal {

class FrameInterceptor {
 public:
  FrameInterceptor(ClientInterception interception, std::string_view topic)
      : interception_(std::move(interception)), topic_(topic) {}

  // Returns the frame to write in place of `frame`.
  Buffer OnFrame(Buffer frame);
  // Replaces the failure of a message that an interceptor has refused by that refusal.
  void OnAck(TopicAck& ack);
  // The messages in flight have this outcome.
  void OnEnd(const absl::Status& why);

 private:
  struct Slot {
    std::string name;
    uint64_t sent = 0, acknowledged = 0;
    // Of the messages in flight that have observers, by position.
    std::deque<std::pair<uint64_t, OutcomeReport>> reports = {};
    absl::Status refusal = {};  // of its last message; it gets no more
  };
  using Outcomes = std::vector<std::pair<OutcomeReport, absl::Status>>;

  // Ends the slot, whose next message has the outcome `first`, and all others `rest`.
  void Remove(uint64_t slot, const absl::Status& first, const absl::Status& rest,
              Outcomes& outcomes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Runs the interceptors for one slot. Returns how many of the messages they have admitted.
  size_t Intercept(uint64_t slot, const std::vector<TopicMessage>& messages, TopicHeader& header);

  const ClientInterception interception_;
  const std::string topic_;
  std::mutex mutex_;
  std::map<uint64_t, Slot> slots_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_FRAME_INTERCEPTOR_H_
