// Session: draining, at both ends.
#include <utility>

#include "grid/mux/session.h"
#include "handlers/delivery.h"

namespace grid {

// --- We drain ---

void Session::DrainProgram() {
  if (draining_ || ended_ || std::exchange(program_draining_, true)) return;
  for (const uint64_t id : serving_.Ids()) {
    if (!serving_.Find(id)->entry->id.of_library()) program_calls_.insert(id);
  }
  if (config_.extensions.goaway != 0 && !config_.to_self) {
    Message notice{.seq = kProgramDrains, .op = Op::kDisconnect};
    Push(notice);
  }
  NotifyOfDrain();
}

void Session::Drain(TimePoint deadline, TimePoint now) {
  if (draining_ || ended_) return;
  now_ = now;
  draining_ = true;
  // Without the extension it is not known what is on its way, and Disconnect would end it all.
  drain_answered_ = config_.extensions.goaway == 0 || config_.to_self;
  if (!drain_answered_) {
    Message begins{
        .seq = kDrainBegins, .deadline_ms = RemainingMs(deadline, now), .op = Op::kDisconnect};
    Push(begins);
  }
  NotifyOfDrain();
}

void Session::NotifyOfDrain() {
  drain_notice_due_ = false;
  if (config_.to_self) NotifyCallersOfDrain(draining_ ? DrainScope::kAll : DrainScope::kProgram);
  // By id, because a handler that is notified may end, and others with it.
  for (const uint64_t id : serving_.Ids()) {
    ServerMux* mux = serving_.Find(id);
    if (mux == nullptr || mux->cancelled || (!draining_ && mux->entry->id.of_library())) continue;
    if (mux->stream == nullptr) {
      host_.OnRequestDraining(mux->running);
    } else if (!mux->stream->over && !mux->stream->finishing) {
      mux->stream->sink->OnDraining();
    }
  }
}

bool Session::AdmitWhileDraining(const Message& message) {
  // Running calls may need their own node. The Peer lets only their nested calls through.
  if (config_.to_self) {
    drain_notice_due_ = true;
    return true;
  }
  counters_.Count(Drop::kDraining);
  SendMuxConnectError(message, absl::UnavailableError("draining: this host takes no new calls"));
  return false;
}

// --- The peer drains ---

void Session::OnDisconnect(const Message& message) {
  if (config_.extensions.goaway == 0 || (message.flags & kFlagEof) != 0) {
    return Fail(SessionEnd::kPeerDisconnect, "the peer is going away");
  }
  if (message.seq == kDrainAnswered && draining_ && !drain_answered_) {
    drain_answered_ = true;
    return;
  }
  const DrainScope scope = message.seq == kDrainBegins     ? DrainScope::kAll
                           : message.seq == kProgramDrains ? DrainScope::kProgram
                                                           : DrainScope::kNone;
  if (scope <= peer_drain_) return counters_.Count(Drop::kUnexpectedOp);
  peer_drain_ = scope;
  counters_.peer_draining.Set(1);
  answer_due_ = scope == DrainScope::kAll;
  if (answer_due_) AnswerDrain();
  host_.OnPeerDraining(scope);
  NotifyCallersOfDrain(scope);
}

void Session::NotifyCallersOfDrain(DrainScope scope) {
  std::vector<uint64_t> ids;
  calls_.ForEach([&](const ClientMux& mux) {
    if (mux.stream != nullptr && (scope == DrainScope::kAll || !mux.stream->of_library))
      ids.push_back(mux.id);
  });
  for (const uint64_t id : ids) {
    StreamMux* mux = FindStream(id, StreamMux::Side::kCaller);
    if (mux != nullptr) mux->sink->OnDraining();
  }
}

// Once every call that we have made is on its way: where there are classes and fragments, it may
// leave later than what was pushed behind it.
void Session::AnswerDrain() {
  bool all_left = true;
  if (config_.extensions.fragments != 0) {
    calls_.ForEach([&](const ClientMux& mux) {
      all_left = all_left && output_.HasLeft(mux.opening, {mux.id, true});
    });
  }
  if (!all_left) return;
  answer_due_ = false;
  Message answered{.seq = kDrainAnswered, .op = Op::kDisconnect};
  Push(answered);
}

absl::Status Session::PeerDrainingError() {
  counters_.Count(Drop::kPeerDraining);
  return WithDelivery(absl::UnavailableError("the peer is draining and accepts no new calls"),
                      Delivery::kRejected);
}

}  // namespace grid
