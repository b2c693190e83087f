#include "grid/actor/recipients.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/call_operation.h"
#include "grid/actor/internal/send/gather_operation.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "handlers/internal/status_text.h"
#include "handlers/recycling_allocator.h"

namespace grid {
namespace internal {
namespace {

// `refusal`: the reason that the handle knows, or OK.
absl::Status NoSystemError(const absl::Status& refusal) {
  return NotSent(refusal.ok()
                     ? absl::FailedPreconditionError(
                           "there is no actor system; check that Node::Start succeeded before To")
                     : refusal);
}

template <typename T>
const T& DefaultOf() {
  static const T* const value = new T();
  return *value;
}

std::shared_ptr<CallOperation> MakeCall(const std::shared_ptr<RecipientsCore>& core,
                                        EncodedMessage&& message, CallCompletion completion,
                                        CandidatePtr first = nullptr) {
  return std::allocate_shared<CallOperation>(RecyclingAllocator<CallOperation>(), core,
                                             std::move(message), std::move(completion),
                                             std::move(first));
}

// What a Send to several comes to.
absl::Status StatusOfAll(bool needs_all_names, const RawResults& results) {
  if (!results.status.ok()) return results.status;
  const absl::Status* first = nullptr;
  size_t failed = 0;
  Delivery worst = Delivery::kNotSent;
  for (const RawResult& result : results.results) {
    if (result.answer.ok()) {
      worst = Delivery::kExecuted;
      continue;
    }
    if (failed++ == 0) first = &result.answer.status();
    worst = std::max(worst, DeliveryOf(result.answer.status()));
  }
  const size_t missing = needs_all_names ? results.missing.size() : 0;
  if (failed + missing == 0 || results.enough) return absl::OkStatus();
  absl::Status not_found;
  if (first == nullptr) {
    not_found =
        absl::NotFoundError(results.missing.front().text() + " has no holder, or it drains");
    first = &not_found;
  }
  const std::string text = absl::StrCat(failed + missing, " of ", results.results.size() + missing,
                                        " failed, the first: ", first->message());
  return WithDelivery(WithText(*first, text), worst, IsRemote(*first));
}

}  // namespace

absl::Status UndecodableError(const absl::Status& decoded, const Target& from) {
  return WithDelivery(absl::Status(decoded.code(), absl::StrCat("reply: ", decoded.message(), " (",
                                                                from.ToString(), ")")),
                      Delivery::kExecuted);
}

void FailureLogger::Log(const char* subject, const absl::Status& why) const {
  static auto* const without_system = new FailureLogLimit();
  FailureLogLimit& limit = to != nullptr ? to->context().log_limit() : *without_system;
  if (!limit.Due(type, subject, to != nullptr ? to->context().clock().Now() : RealClock()->Now()))
    return;
  const std::string line = absl::StrCat(subject, " of type \"", std::string(type), "\"",
                                        to != nullptr ? " to " + to->selector().ToString() : "",
                                        " has failed: ", why.message());
  (log != nullptr || to == nullptr ? *GuardedLog(log) : to->context().log())
      .Log(LogLevel::kWarning, line);
}

void StartCall(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
               CallCompletion completion) {
  if (core == nullptr) return completion({.answer = NoSystemError(message.encoded)});
  const auto slot = completion.cancellation_slot();
  MakeCall(core, std::move(message), std::move(completion))->Start(&ActorStats::calls, slot);
}

void StartForwardedCall(const Recipients& to, ForwardedClient client, BytesView body,
                        Inheritance parent, CallCompletion completion) {
  auto context = std::make_shared<MessageContext>(std::move(parent));
  context->client = std::make_unique<const ForwardedClient>(std::move(client));
  EncodedMessage encoded{.type = context->client->message_type, .answered = true, .meta = context};
  encoded.body.Assign(body);
  StartCall(to.core_, std::move(encoded), std::move(completion));
}

void StartSend(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
               SendCompletion completion) {
  if (core == nullptr) return completion(NoSystemError(message.encoded));
  const auto slot = completion.cancellation_slot();
  if (!core->routing().one()) {
    // A listed name is a receiver, unless attributes select among the names.
    const auto status = std::bind_front(&StatusOfAll, core->selector().where().empty());
    return std::make_shared<GatherOperation>(
               core, std::move(message),
               ResultsCompletion(Converting(std::move(completion), status)))
        ->Start(&ActorStats::sends, slot);
  }
  CandidatePtr picked;
  if (core->SendAtOnce(message, picked)) {
    return core->context().Complete(std::move(completion), absl::OkStatus());
  }
  const auto status = [](const RawResult& result) { return result.answer.status(); };
  MakeCall(core, std::move(message), CallCompletion(Converting(std::move(completion), status)),
           std::move(picked))
      ->Start(&ActorStats::sends, slot);
}

std::shared_ptr<GatherOperation> StartGather(const std::shared_ptr<RecipientsCore>& core,
                                             EncodedMessage&& message) {
  if (core == nullptr) return nullptr;
  auto gather = std::make_shared<GatherOperation>(core, std::move(message));
  gather->Start(&ActorStats::gathers);
  return gather;
}

void StartGatherAll(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
                    ResultsCompletion completion) {
  if (core == nullptr) return completion({.status = NoSystemError(message.encoded)});
  const auto slot = completion.cancellation_slot();
  std::make_shared<GatherOperation>(core, std::move(message), std::move(completion))
      ->Start(&ActorStats::gathers, slot);
}

void StartNext(const std::shared_ptr<GatherOperation>& gather, NextCompletion completion) {
  if (gather != nullptr) return gather->Next(std::move(completion));
  completion(NotSent(absl::FailedPreconditionError(
      "there is nothing to gather; check that Node::Start succeeded before To")));
}

void DropGather(const std::shared_ptr<GatherOperation>& gather) { gather->Drop(); }

}  // namespace internal

absl::Status Recipients::CheckMayBlock() const {
  // Without a carrier the operation fails at once.
  const auto carrier = core_ != nullptr ? core_->context().carrier() : nullptr;
  const absl::Status may = carrier != nullptr ? carrier->CheckMayBlock() : absl::OkStatus();
  return may.ok() ? may : NotSent(may);
}

const Selector& Recipients::selector() const {
  return core_ != nullptr ? core_->selector() : internal::DefaultOf<Selector>();
}
const Routing& Recipients::routing() const {
  return core_ != nullptr ? core_->routing() : internal::DefaultOf<Routing>();
}
const CallPolicy& Recipients::policy() const {
  return core_ != nullptr ? core_->policy() : internal::DefaultOf<CallPolicy>();
}

}  // namespace grid
