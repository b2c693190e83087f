#include "grid/actor/internal/topics/frame_interceptor.h"

#include <algorithm>

#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/topic_filter.h"
#include "handlers/delivery.h"

namespace grid::internal {

Buffer FrameInterceptor::OnFrame(Buffer frame) {
  TopicHeader header;
  std::vector<TopicMessage> messages;
  DecodeTopicFrame(frame, header, messages).IgnoreError();  // the publisher has just made it
  Outcomes outcomes;
  const absl::Status given_up = absl::CancelledError("the publisher has stopped waiting");
  {
    std::lock_guard lock(mutex_);
    for (const SlotTarget& added : header.added) slots_.emplace(added.slot, Slot{added.name});
    for (const auto& [slot, position] : header.skipped) {
      const auto found = slots_.find(slot);
      if (found == slots_.end()) continue;
      for (const auto& [at, report] : found->second.reports) {
        if (at == position) outcomes.emplace_back(report, given_up);
      }
    }
    for (const uint64_t slot : header.removed) Remove(slot, given_up, given_up, outcomes);
  }
  for (const auto& [report, outcome] : outcomes) report.Send(outcome);

  size_t admitted = 0;
  const std::vector<uint64_t> to = std::exchange(header.to, {});
  for (const uint64_t slot : to) admitted = std::max(admitted, Intercept(slot, messages, header));
  if (header.meta.empty() && header.to.size() == to.size()) return frame;
  // What no subscriber may get does not leave this process.
  if (admitted < messages.size()) {
    messages.resize(admitted + 1);
    messages.back() = {.sequence = messages.back().sequence,
                       .content = AsBytes("-"),
                       .type_bytes = 1,
                       .nil_body = true};
  }
  Buffer changed = EncodeTopicHeader(header, frame.size());
  for (const TopicMessage& message : messages) AppendTopicMessage(message, changed);
  return changed;
}

size_t FrameInterceptor::Intercept(uint64_t slot, const std::vector<TopicMessage>& messages,
                                   TopicHeader& header) {
  std::unique_lock lock(mutex_);
  auto found = slots_.find(slot);
  if (found == slots_.end() || !found->second.refusal.ok()) return 0;
  std::string literal;
  const std::string name(InterceptedName(found->second.name, topic_, literal));
  const uint64_t first = found->second.sent;
  lock.unlock();

  header.to.push_back(slot);
  std::vector<std::pair<uint64_t, OutcomeReport>> reports;
  absl::Status refusal;
  uint32_t index = 0;
  for (; index < messages.size(); ++index) {
    const TopicMessage& message = messages[index];
    InterceptedCall call(*interception_.remote,
                         {.kind = CallRoute::Kind::kActorMessage,
                          .handler = kTopicStream,
                          .action = CallAction::kPublish,
                          .target = name,
                          .message_type = AsText(message.content.first(message.type_bytes))});
    absl::StatusOr<OutcomeReport> report = interception_.chain->Run(call);
    if (!report.ok()) {
      refusal = NotSent(report.status());
      header.meta.push_back({.slot = slot, .message = index, .refused = true});
      break;
    }
    if (*report) reports.emplace_back(first + index, *std::move(report));
    if (const BytesView bytes = call.metadata().bytes(); !bytes.empty()) {
      header.meta.push_back({slot, index, Bytes(bytes.begin(), bytes.end())});
    }
  }

  lock.lock();
  found = slots_.find(slot);
  if (found != slots_.end()) {
    Slot& known = found->second;
    known.sent += index;
    known.refusal = std::move(refusal);
    known.reports.insert(known.reports.end(), reports.begin(), reports.end());
  }
  lock.unlock();  // before the observers of a slot that has gone are told so
  return index;
}

void FrameInterceptor::OnAck(TopicAck& ack) {
  Outcomes outcomes;
  {
    std::lock_guard lock(mutex_);
    for (const SlotProgress& done : ack.done) {
      const auto found = slots_.find(done.slot);
      if (found == slots_.end()) continue;
      Slot& slot = found->second;
      const uint64_t first = std::exchange(slot.acknowledged, slot.acknowledged + done.count);
      for (; !slot.reports.empty() && slot.reports.front().first < slot.acknowledged;
           slot.reports.pop_front()) {
        auto& [position, report] = slot.reports.front();
        outcomes.emplace_back(std::move(report), done.OutcomeOf(position - first));
      }
    }
    for (SlotFailure& failure : ack.failed) {
      const auto found = slots_.find(failure.slot);
      if (found == slots_.end()) continue;
      const Slot& slot = found->second;
      if (!slot.refusal.ok() && slot.acknowledged == slot.sent) failure.refusal = slot.refusal;
      Remove(failure.slot, DecodeOutcome(BytesView(failure.outcome)).status(),
             WithDelivery(absl::AbortedError("an earlier message of the publisher has failed"),
                          Delivery::kRejected),
             outcomes);
    }
  }
  for (const auto& [report, outcome] : outcomes) report.Send(outcome);
}

void FrameInterceptor::OnEnd(const absl::Status& why) {
  Outcomes outcomes;
  {
    std::lock_guard lock(mutex_);
    while (!slots_.empty()) Remove(slots_.begin()->first, why, why, outcomes);
  }
  for (const auto& [report, outcome] : outcomes) report.Send(outcome);
}

void FrameInterceptor::Remove(uint64_t slot, const absl::Status& first, const absl::Status& rest,
                              Outcomes& outcomes) {
  const auto removed = slots_.extract(slot);
  if (removed.empty()) return;
  for (auto& [position, report] : removed.mapped().reports) {
    outcomes.emplace_back(std::move(report),
                          position == removed.mapped().acknowledged ? first : rest);
  }
}

}  // namespace grid::internal
