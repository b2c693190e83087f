// Recipients: a handle for sending to actors with Call, Send and Gather. Its Selector defines the
// possible targets, its Routing chooses among them, and its CallPolicy handles failures.
//
//   Recipients workers = system.To(Selector::Under(*path), Routing::LeastOutstanding());
//   absl::StatusOr<Answer<int64_t>> sum = co_await workers.Call(kSum, numbers);   // one of them
//   absl::Status sent = co_await workers.Send(kLog, line);                        // no reply
//   GatherResults<int64_t> all = co_await everyone.GatherAll(kSum, numbers);      // all of them
//
// A handle is cheap, so a program may make one for each call. All handles of a system share what it
// knows about the targets. The exclusive holder of a name is looked up once, and again only when it
// can't be reached or its member responds "no such target". Any other selector is looked up for its
// first use, and watched from its second use on. A new handle for several targets asks the directory
// once, so that it reaches all targets that were registered before it was made.
//
// An unreachable target is skipped until the directory reports a change to it, its member
// reconnects, or it responds to another message. If that leaves no target, all are tried. Targets
// marked kDraining are skipped as well, but a selector of names uses them if it has no others.
// Otherwise a single target is chosen as in a PeerGroup.
//
// A message for a single target that was not sent waits, within its deadline, while a target can be
// expected; CallPolicy::hand_over has the cases. A message for several targets waits while the
// directory can't list them all, and is never sent to only a part of them for that reason.
// With a `hand_over` of 0 it fails with kUnavailable, not sent. An unreachable target among several uses up
// its attempts, and fails in the results.
//
// Copies are the same handle. They may outlive the system: calls then fail with
// kFailedPrecondition, not sent. Any thread. Completions run on their associated executor,
// otherwise on the thread that produces the result (do not block there), possibly before the
// initiating function returns. Terminal cancellation completes with kCancelled, and is passed on to
// the target. The policy's deadline covers all attempts together, and travels with the message. An
// error carries the worst delivery class of all attempts (DeliveryOf).
//
// With CallPolicy::deduplicate, a call that may have been executed is retried only with the member
// that remembers it, and never waits for a new holder. Cancellation does not reach the target.
//
// An operation fails with kInvalidArgument, not sent, if the selector, routing or policy is out of
// range or does not suit the operation, or if it needs a response while the acknowledgement level
// is below kProcessed.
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
#include "grid/base/abseil_compat.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/selector.h"
#include "grid/routing/routing.h"
#include "handlers/blocking_call.h"
#include "handlers/call_meta.h"
#include "handlers/completion.h"
#include "handlers/parent_call.h"
#include "handlers/typed.h"

namespace grid {

namespace asio = boost::asio;

// A response, and the target that gave it.
template <typename T>
struct Answer {
  T value;
  Target from;
};

class Recipients;

namespace internal {
// Recipients::Call for a client, with a body that is encoded already; see send/forwarding.h.
void StartForwardedCall(const Recipients& to, ForwardedClient client, BytesView body,
                        Inheritance parent, CallCompletion completion);
}  // namespace internal

class Recipients {
 public:
  // For ActorSystem. If `core` is null, every operation fails with kFailedPrecondition, not sent.
  explicit Recipients(std::shared_ptr<internal::RecipientsCore> core) : core_(std::move(core)) {}

  // For Node: the same without a core, with `why` as the error.
  static Recipients Refusing(absl::Status why) {
    Recipients none(nullptr);
    none.refusal_ = std::move(why);
    return none;
  }

  // The handle's settings. A handle from Refusing, or with a null `core`, returns default values.
  const Selector& selector() const;
  const Routing& routing() const;
  const CallPolicy& policy() const;

  // Returns the same handle, except that its operations are nested calls of the handler that has
  // this RequestContext or ActorContext (handlers/parent_call.h). The handle may outlive the
  // context.
  //
  //   co_await carts.With(context).Call(kAdd, item);
  //
  // Publishers and Producers ignore it: their messages belong to no single call.
  template <CallContext Context>
  Recipients With(const Context& context) const {
    return Inheriting(context.ForNestedCall());
  }
  // The same with only a trace and metadata, which are copied. The receiver finds them in
  // ActorContext::meta.
  Recipients With(const CallMeta& meta) const { return Inheriting({.meta = meta}); }

  // Sends to one target, and completes with its response. The Routing must choose a single target
  // (Routing::one(); otherwise kInvalidArgument). Retries follow the policy, and each goes to the
  // next target. With Routing::Hash they go to the same target as long as it is reachable.
  //
  // Fails with kNotFound, not sent, if there is no target and none can be expected
  // (CallPolicy::hand_over). Otherwise the error is that of the last attempt, and its text names the
  // target. A response that can't be decoded gives kInvalidArgument, executed.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Call(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& request,
            Token&& token = Token()) const {
    return internal::InitiateDecoded<Token, internal::RawResult>(
        token,
        [limits = type.limits()](const internal::RawResult& raw) {
          return raw.answer.ok() ? Decoded<Resp>(raw, limits) : raw.answer.status();
        },
        &internal::StartCall, core_, Message<Resp>(type, request));
  }

  // Sends a message without a response to one target, or to all if the Routing chooses several.
  // Completes once the policy's acknowledgement level is reached. With several targets, the result
  // is OK if each has reached that level (with Routing::First(k), if k have), and otherwise the
  // first error with the number of failures. A listed name without a holder fails with kNotFound,
  // unless the selector requires attributes. If there is no target, the result is kNotFound, not
  // sent, for a Routing that chooses one target, and otherwise OK.
  //
  // With asio::detached, a failure is logged at a limited rate. An empty callback ignores it.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Send(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& request,
            Token&& token = Token()) const {
    if constexpr (internal::kIsDetached<Token>) {
      Send(type, request, internal::FailureLogger{core_, type.name()});
    } else {
      return internal::Initiate<Token, absl::Status>(token, &internal::StartSend, core_,
                                                     Message<NoPayload>(type, request));
    }
  }

  // Call and Send for threads that may block. On an I/O thread or an actor's thread they fail with
  // kFailedPrecondition, not sent, because the message may need that thread.
  template <typename Req, typename Resp>
  absl::StatusOr<Answer<Resp>> CallBlocking(const MessageType<Req, Resp>& type,
                                            const std::type_identity_t<Req>& request) const {
    if (absl::Status may = CheckMayBlock(); !may.ok()) return may;
    return BlockingCall<absl::StatusOr<Answer<Resp>>>(
        [&](auto handler) { Call(type, request, std::move(handler)); });
  }
  template <typename Req, typename Resp>
  absl::Status SendBlocking(const MessageType<Req, Resp>& type,
                            const std::type_identity_t<Req>& request) const {
    if (absl::Status may = CheckMayBlock(); !may.ok()) return may;
    return BlockingCall<absl::Status>(
        [&](auto handler) { Send(type, request, std::move(handler)); });
  }

  // Sends to all targets, and delivers each result as it arrives; see Gathering. The Routing must
  // choose several targets (otherwise kInvalidArgument). With Routing::First(k) the remaining calls
  // are cancelled once k have succeeded. It is not an error if there is no target.
  //
  // Each target gets the message once, even if it is selected twice. Each member gets one message
  // for all its targets, at most ActorLimits::max_fan_out members at a time. With `deduplicate`,
  // holders of the same name get separate messages. Retries follow the policy. If the name has
  // moved, they go to its new holder; with Routing::OnePerNextSegment they go to another target of
  // the group, if there is one.
  template <typename Req, typename Resp>
  Gathering<Resp> Gather(const MessageType<Req, Resp>& type,
                         const std::type_identity_t<Req>& request) const {
    return Gathering<Resp>(internal::StartGather(core_, Message<Resp>(type, request)),
                           type.limits());
  }
  // The same, with all results together in a GatherResults<Resp>. If no target was asked, its
  // status() says why. Terminal cancellation completes it with the results so far.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto GatherAll(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& request,
                 Token&& token = Token()) const {
    return internal::InitiateDecoded<Token, internal::RawResults>(
        token,
        [limits = type.limits()](internal::RawResults raw) {
          return GatherResults<Resp>(std::move(raw), limits);
        },
        &internal::StartGatherAll, core_, Message<Resp>(type, request));
  }

 private:
  friend void internal::StartForwardedCall(const Recipients&, internal::ForwardedClient, BytesView,
                                           Inheritance, internal::CallCompletion);
  friend class Publisher;
  template <typename Item>
  friend class Producer;

  absl::Status CheckMayBlock() const;
  Recipients Inheriting(Inheritance from) const {
    Recipients with(*this);
    with.meta_ = std::make_shared<const internal::MessageContext>(std::move(from));
    return with;
  }
  // Decodes into the result itself: each move of it would move three values.
  template <typename Resp>
  static absl::StatusOr<Answer<Resp>> Decoded(const internal::RawResult& raw,
                                              const DecodeLimits& limits) {
    struct Blank {
      explicit operator Answer<Resp>() const { return {.value = Resp{}, .from = from}; }
      const Target& from;
    };
    absl::StatusOr<Answer<Resp>> answer(internal::kInPlace, Blank{*raw.target});
    const absl::Status decoded = Decode(raw.bytes(), answer->value, limits);
    if (!decoded.ok()) answer = internal::UndecodableError(decoded, *raw.target);
    return answer;
  }
  template <typename Resp, typename Req, typename Any>
  internal::EncodedMessage Message(const MessageType<Req, Any>& type, const Req& request) const {
    internal::EncodedMessage message = Encoded<Resp>(type, request);
    message.meta = meta_;
    if (core_ == nullptr) message.encoded = refusal_;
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
  std::shared_ptr<const internal::MessageContext> meta_;  // null: none
  absl::Status refusal_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_RECIPIENTS_H_
