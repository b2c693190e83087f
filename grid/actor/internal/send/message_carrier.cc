#include "grid/actor/internal/send/message_carrier.h"

#include <cstring>
#include <utility>

#include "grid/base/totals.h"

namespace grid::internal {

LocalLetters::LocalLetters(std::string self)
    : self_(std::move(self)),
      sender_(std::make_shared<const Sender>(
          Sender{.process = {.host = self_, .identity = {.role = CallerRole::kMember}}})) {
  for (auto& sender : sender_by_thread_) sender = WithOwnCount(sender_);
}

Letter LocalLetters::Make(const EncodedMessage& message) const {
  const BytesView body = message.bytes();
  Letter letter;
  letter.message = pool_->Take(message.type.size() + body.size());
  std::memcpy(letter.message.data(), message.type.data(), message.type.size());
  if (!body.empty()) {
    std::memcpy(letter.message.data() + message.type.size(), body.data(), body.size());
  }
  letter.type_bytes = static_cast<uint32_t>(message.type.size());
  letter.nil_body = IsNil(body);
  letter.acknowledge = message.acknowledge;
  letter.deadline = message.deadline;
  letter.sender = sender_by_thread_[ThreadNumber() % sender_by_thread_.size()];
  if (message.from != nullptr || message.publication.has_value() || message.meta != nullptr) {
    Sender sender{.process = sender_->process,
                  .publication = message.publication,
                  .meta = message.meta,
                  .priority = message.priority(),
                  .for_all = message.for_all};
    if (message.from != nullptr) sender.actor = *message.from;
    sender.set_topic(message.topic);
    letter.sender = std::make_shared<const Sender>(std::move(sender));
  }
  return letter;
}

}  // namespace grid::internal
