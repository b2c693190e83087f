// Recipients: a handle for sending to actors, with three verbs. Its Selector says which targets are
// meant, its Routing how many of them are taken, and its CallPolicy what happens on failure.
//
//   Recipients workers = system.To(Selector::Under(*path), Routing::LeastOutstanding());
//   absl::StatusOr<Answer<int64_t>> sum = co_await workers.Call(kSum, numbers);   // one of them
//   absl::Status sent = co_await workers.Send(kLog, line);                        // no reply
//   GatherResults<int64_t> all = co_await everyone.GatherAll(kSum, numbers);      // all of them
//
// A handle caches the targets. On its first use it asks the directory, and from the second on it
// watches the directory for changes. While it watches, it asks again only if a member answers "no
// such target" or if there is no target at all, once in each call.
//
// A target that could not be reached is skipped until the directory has news of it, its member is
// connected again, or it answers another message. If that leaves no target, all are tried. Targets
// marked kDraining are skipped as well, but a selector of names takes them if it has no others.
//
// A message for one target that finds none waits for the next holder, if there was one just now
// (CallPolicy::hand_over) or in any case (wait_for_holder).
//
// Copies are the same handle, with one cache. They may outlive the system: calls then fail with
// kFailedPrecondition, not sent. Any thread. Completions run on their associated executor,
// otherwise on the thread that has the outcome (do not block there), perhaps before the verb
// returns. Terminal cancellation completes with kCancelled, and is passed on to the target. The
// policy's deadline is for all attempts together, and travels with the message. An error carries
// the worst delivery class of all attempts (DeliveryOf).
//
// With CallPolicy::deduplicate, a call that may have been executed is retried only with the member
// that remembers it, and cancellation does not reach the target.
//
// kInvalidArgument, not sent: a selector, routing or policy is out of range or does not fit the
// verb, or an answer is wanted with an acknowledgement of less than kProcessed.
#ifndef GRID_GRID_ACTOR_RECIPIENTS_H_
#define GRID_GRID_ACTOR_RECIPIENTS_H_

#include <boost/asio/use_awaitable.hpp>
#include <memory>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/gather.h"
#include "grid/actor/message_type.h"
#include "grid/actor/target.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/routing.h"
#include "grid/directory/selector.h"
#include "handlers/call_meta.h"
#include "handlers/completion.h"
#include "handlers/internal/given.h"
#include "handlers/typed.h"

namespace grid {

namespace asio = boost::asio;

// An answer, and the target that gave it.
template <typename T>
struct Answer {
  T value;
  Target from;
};

class Recipients {
 public:
  // For ActorSystem. If `core` is null, every verb fails with kFailedPrecondition, not sent.
  explicit Recipients(std::shared_ptr<internal::RecipientsCore> core) : core_(std::move(core)) {}

  // Must not be called if `core` was null.
  const Selector& selector() const;
  const Routing& routing() const;
  const CallPolicy& policy() const;

  // The same handle, whose verbs also send the trace and the metadata of `meta`, which is copied.
  // The receiver has them in ActorContext::meta.
  //
  //   co_await carts.With(context.meta()).Call(kAdd, item);    // in the trace of our caller
  //
  // Publishers and Producers ignore it: their letters belong to no single call.
  Recipients With(const CallMeta& meta) const {
    Recipients with(core_);
    with.meta_ = std::make_shared<const KeptCallMeta>(meta);
    return with;
  }

  // Sends to one target, and completes with its answer. The Routing must take one target
  // (Routing::one(); otherwise kInvalidArgument). Retries follow the policy, each with the next
  // target; with Routing::Hash they stay with the same one while it can be reached. kNotFound, not
  // sent: there is no target, and was none within CallPolicy::hand_over. Otherwise the error is
  // that of the last attempt, and its text names the target. An answer that can't be decoded is
  // kInvalidArgument, executed.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>,
            typename Token = asio::use_awaitable_t<>>
  auto Call(const MessageType<Req, Resp>& type, Given&& request, Token&& token = Token()) const {
    const internal::GivenValue<Req, Given, Token> given(request);
    return internal::InitiateDecoded<Token, internal::RawResult>(
        token,
        [limits = type.limits()](const internal::RawResult& raw) {
          return raw.answer.ok() ? Decoded<Resp>(raw, limits) : raw.answer.status();
        },
        &internal::StartCall, core_, Message<Resp>(type, *given));
  }

  // Sends to one target, or to all if the Routing takes several, without an answer. Completes once
  // the policy's acknowledgement level is reached. With several targets: OK if each has reached it
  // (with Routing::First(k), if k have), otherwise the first error, with the number of failures.
  // Without any target: kNotFound, not sent, if the Routing takes one, otherwise OK.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>,
            typename Token = asio::use_awaitable_t<>>
  auto Send(const MessageType<Req, Resp>& type, Given&& request, Token&& token = Token()) const {
    const internal::GivenValue<Req, Given, Token> given(request);
    return internal::Initiate<Token, absl::Status>(token, &internal::StartSend, core_,
                                                   Message<NoPayload>(type, *given));
  }

  // Sends to all targets, and gives each result as it arrives: see Gathering. The Routing must take
  // several targets (otherwise kInvalidArgument). With Routing::First(k) the others are cancelled
  // once k have succeeded. No target at all is no error.
  //
  // Each target gets the message once, even if it is selected twice. Each member gets one message
  // for all its targets, at most ActorLimits::max_fan_out members at a time. With `deduplicate`,
  // holders of the same name get separate messages. Retries follow the policy. If the name has
  // moved, they go to its new holder; with Routing::OnePerNextSegment they go to another target of
  // the group, if there is one.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>>
  Gathering<Resp> Gather(const MessageType<Req, Resp>& type, Given&& request) const {
    const internal::GivenValue<Req, Given> given(request);
    return Gathering<Resp>(internal::StartGather(core_, Message<Resp>(type, *given)),
                           type.limits());
  }
  // The same, with all results together in a GatherResults<Resp>. If no target was asked, its
  // status() says why. Terminal cancellation completes it with the results so far.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>,
            typename Token = asio::use_awaitable_t<>>
  auto GatherAll(const MessageType<Req, Resp>& type, Given&& request,
                 Token&& token = Token()) const {
    const internal::GivenValue<Req, Given, Token> given(request);
    return internal::InitiateDecoded<Token, internal::RawResults>(
        token,
        [limits = type.limits()](internal::RawResults raw) {
          return GatherResults<Resp>(std::move(raw), limits);
        },
        &internal::StartGatherAll, core_, Message<Resp>(type, *given));
  }

 private:
  friend class Publisher;
  template <typename Item>
  friend class Producer;

  // Decodes into the result itself: each move of it would move three values.
  template <typename Resp>
  static absl::StatusOr<Answer<Resp>> Decoded(const internal::RawResult& raw,
                                              const DecodeLimits& limits) {
    struct Blank {
      explicit operator Answer<Resp>() const { return {.value = Resp{}, .from = from}; }
      const Target& from;
    };
    absl::StatusOr<Answer<Resp>> answer(absl::in_place, Blank{*raw.target});
    const absl::Status decoded = Decode(raw.bytes(), answer->value, limits);
    if (!decoded.ok()) answer = internal::UndecodableError(decoded, *raw.target);
    return answer;
  }
  template <typename Resp, typename Req, typename Any>
  internal::EncodedMessage Message(const MessageType<Req, Any>& type, const Req& request) const {
    internal::EncodedMessage message = Encoded<Resp>(type, request);
    message.meta = meta_;
    return message;
  }
  template <typename Resp, typename Req, typename Any>
  static internal::EncodedMessage Encoded(const MessageType<Req, Any>& type, const Req& request) {
    internal::EncodedMessage message;  // with braces g++ would clear it first, slowly
    message.type = type.name();
    message.encoded = message.body.Encode(request);
    message.answered = !std::is_same_v<Resp, NoPayload>;
    return message;
  }

  std::shared_ptr<internal::RecipientsCore> core_;
  std::shared_ptr<const KeptCallMeta> meta_;  // null: none
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_RECIPIENTS_H_
